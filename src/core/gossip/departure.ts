// Leaves the cluster in steps: broadcasts the leave intent, then the departure, each until it was
// sent often enough or a timeout ends it; then answers for a while, then stops. A member that has
// lost its name stops at once.

import { assertAtMost } from "../base/assert.ts";
import { after, type Instant, type Micros, NEVER } from "../base/ids.ts";
import type { Uses } from "./parts.ts";
import type { GossipRequestId } from "./protocol.ts";

/** Leave requests that can wait at once. */
export const LEAVE_REQUESTS_MAX = 16;

type Phase = "running" | "broadcasting-intent" | "broadcasting-departure" | "lingering" | "left";

type DepartureParts = Uses<"profile" | "self" | "roster" | "rumors" | "swim" | "serf" | "outbox">;

export class Departure {
  readonly #parts: DepartureParts;
  #phase: Phase = "running";
  #deadline: Instant = NEVER;
  #waiting: GossipRequestId[] = [];

  constructor(parts: DepartureParts) {
    this.#parts = parts;
  }

  get state(): "running" | "leaving" | "left" {
    if (this.#phase === "running") return "running";
    return this.#phase === "left" ? "left" : "leaving";
  }

  get deadline(): Instant {
    return this.#deadline;
  }

  /** Starts leaving, or waits for the departure that is under way. */
  request(now: Instant, requestId: GossipRequestId): void {
    if (this.#phase === "left") {
      this.#parts.outbox.answer({ kind: "done", requestId });
      return;
    }
    if (this.#waiting.length >= LEAVE_REQUESTS_MAX) {
      this.#parts.outbox.answer({ kind: "refused", requestId, why: "overloaded" });
      return;
    }
    this.#waiting.push(requestId);
    if (this.#phase !== "running") return;
    this.#parts.serf.announceLeave();
    this.#enter(now, "broadcasting-intent", this.#parts.profile.broadcastTimeout);
  }

  /**
   * Moves on as soon as the broadcast is done or no member is left to receive it. True at the end.
   */
  maybeEnd(now: Instant): boolean {
    const { profile, self, roster, rumors, swim, serf } = this.#parts;
    const mustWait = (isBroadcasting: boolean) =>
      isBroadcasting && now < this.#deadline && roster.presentCount > 0;
    if (
      this.#phase === "broadcasting-intent" &&
      !mustWait(rumors.isBroadcastingIntent(self.node))
    ) {
      swim.announceDeparture();
      this.#enter(now, "broadcasting-departure", profile.broadcastTimeout);
    }
    if (this.#phase === "broadcasting-departure" && !mustWait(rumors.isBroadcasting(self.node))) {
      serf.markLeft();
      const isAlone = roster.presentCount === 0;
      this.#enter(now, "lingering", isAlone ? (0 as Micros) : profile.leavePropagateDelay);
    }
    if (this.#phase !== "lingering" || now < this.#deadline) return false;
    this.#end();
    return true;
  }

  /** Stops without a broadcast: our name belongs to another member, which would refute it. */
  stopAtOnce(): void {
    this.#parts.serf.markLeft();
    this.#end();
  }

  #enter(now: Instant, phase: Phase, timeout: Micros): void {
    this.#phase = phase;
    this.#deadline = after(now, timeout);
  }

  #end(): void {
    this.#phase = "left";
    this.#deadline = NEVER;
    for (const requestId of this.#waiting) this.#parts.outbox.answer({ kind: "done", requestId });
    this.#waiting = [];
  }

  checkBounds(): void {
    assertAtMost(
      "requests to leave",
      this.#waiting,
      this.state === "leaving" ? LEAVE_REQUESTS_MAX : 0,
    );
  }
}
