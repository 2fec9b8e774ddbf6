// What a broker remembers of its node's earlier statuses: the addresses of members that were removed
// a moment ago, and how long it has known no leader.

import { after, type Instant, millis } from "../../../core/base/ids.ts";
import type { NodeStatus } from "../../../core/ports/client-requests.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import type { LogService } from "../../service/log-service.ts";

/** As long as the node's status keeps the address of a member that is down. */
const REMOVED_GRACE = millis(30_000);

interface Sources {
  readonly service: Pick<LogService, "status">;
  readonly clock: Pick<Clock, "now">;
}

export class StatusHistory {
  readonly #sources: Sources;
  #last: NodeStatus | null = null;
  #earlier: { readonly status: NodeStatus; readonly until: Instant }[] = [];
  #leaderlessSince: Instant | null = null;
  #lastWithLeader: NodeStatus | null = null;

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  /** Call it about once a second. */
  update(): void {
    const [status, now] = [this.#sources.service.status(), this.#sources.clock.now()];
    if (this.#last !== null && this.#last.membershipIndex !== status?.membershipIndex)
      this.#earlier.push({ status: this.#last, until: after(now, REMOVED_GRACE) });
    this.#last = status;
    if (status?.leader != null) this.#lastWithLeader = status;
    this.#earlier = this.#earlier.filter(({ until }) => until > now);
    const isLeaderless = status?.state === "serving" && status.leader === null;
    this.#leaderlessSince = isLeaderless ? (this.#leaderlessSince ?? now) : null;
  }

  /** The statuses from before recent changes of members; the oldest first. */
  beforeChanges(): readonly NodeStatus[] {
    this.update();
    return this.#earlier.map(({ status }) => status);
  }

  /** Null if the node has known no leader since its start. */
  get lastWithLeader(): NodeStatus | null {
    return this.#lastWithLeader;
  }

  /** Null while the node knows a leader. */
  leaderlessSince(): Instant | null {
    if (this.#leaderlessSince !== null) this.update();
    return this.#leaderlessSince;
  }
}
