// What a broker and its connections remember between the fetches of consumers that name a rack.
// read-routes.ts has the rules.

import { isFault } from "../../../../core/base/faults.ts";
import { type Instant, millis, type PartitionId } from "../../../../core/base/ids.ts";
import type { Clock } from "../../../../core/ports/clock.ts";
import type { LogService } from "../../../service/log-service.ts";

/** How long a follower tries to catch up with the leader. */
const CATCH_UP = millis(2000);
/**
 * The leader serves a consumer that returns within this time, because it cannot use the follower or
 * ignores redirects. The time is longer than clients' request timeouts, and shorter than the five
 * minutes that they stay with a follower.
 */
const STAYS = millis(90_000);

/** When this member last had everything that was committed. All connections share its requests. */
export class CatchUps {
  readonly #service: LogService;
  readonly #clock: Pick<Clock, "now">;
  #provedAt = Number.NEGATIVE_INFINITY;
  #pending: { readonly at: Instant; readonly result: Promise<boolean> } | null = null;

  constructor({ service, clock }: { service: LogService; clock: Pick<Clock, "now"> }) {
    this.#service = service;
    this.#clock = clock;
  }

  /** Whether this member has, or soon gets, everything that was committed until `since`. */
  async covers(since: number): Promise<boolean> {
    if (this.#provedAt > since) return true;
    if (this.#pending !== null && this.#pending.at > since) return this.#pending.result;
    const at = this.#clock.now();
    const request = { kind: "check-tail", within: CATCH_UP } as const;
    const result = this.#service.node.ask(null, request, CATCH_UP).then((answer) => {
      if (this.#pending?.result === result) this.#pending = null;
      if (!isFault(answer)) this.#provedAt = Math.max(this.#provedAt, at);
      return !isFault(answer);
    });
    this.#pending = { at, result };
    return result;
  }
}

/** What one connection remembers. */
export class RackReads {
  readonly catchUps: CatchUps;
  /** When the first such fetch came while this member was a follower. */
  firstAt: Instant | null = null;
  /** The broker id of the last other member that was seen to lead. */
  lastLeader: number | null = null;
  /** When each partition was last sent to a follower. The oldest first. */
  readonly #sentAt = new Map<PartitionId, Instant>();

  constructor(catchUps: CatchUps) {
    this.catchUps = catchUps;
  }

  /** Notes that a partition is sent to a follower. False if it was sent a short time ago. */
  maybeSend(partition: PartitionId, now: Instant): boolean {
    for (const [oldest, at] of this.#sentAt) {
      if (now - at < STAYS) break;
      this.#sentAt.delete(oldest);
    }
    if (this.#sentAt.has(partition)) return false;
    this.#sentAt.set(partition, now);
    return true;
  }
}
