// How a server recovers after its log lost entries that were durable, as its leader sees it.
//
// An acknowledgement promises that the entry will still be there at the next election. A server
// that lost acknowledged entries has broken that promise, and some of its acknowledgements may
// still be on their way to a leader. So it must not vote, and nobody may count it, until it has
// everything again that it ever acknowledged:
//
//   1. B acknowledges entry 9. The leader A commits it with the copies of A and B, out of A, B, C.
//   2. B loses entry 9 and restarts. If it now voted for C, which never had the entry, a committed
//      entry would be gone. Therefore B neither votes nor stands for election.
//   3. B's replies carry the number of the loss. Once A has seen one, it ignores B's older replies:
//      a reply without the number counts only if it answers a round that began after the report.
//   4. A appends a no-op. Once a majority without B has it, A tells B so (RecoveryTarget). When B
//      has it on disk, B has recovered, and its votes and acknowledgements count again.
//
// The no-op proves that A still led after the loss. Acknowledgements of older entries do not: A may
// have been deposed since, with a vote that B has forgotten. So A's log has every committed entry
// that B ever acknowledged, and no candidate that B voted for can still win. Losses are numbered so
// that neither side mistakes a message about an earlier loss for one about this loss.
// Protocol-Aware Recovery (FAST 2018, 3.3.3) describes logs that cannot tell what they lost.
//
// What the recovering server itself does is in follower.ts and server.ts.

import type { LogIndex } from "../base/ids.ts";

/** What a server needs to have recovered from a loss. */
export interface RecoveryTarget {
  /** The number of the loss. */
  readonly loss: number;
  /** The server has recovered once its log is durable up to here. */
  readonly index: LogIndex;
}

/** What a reply says about the losses of its sender. */
export type LossState =
  /** The sender's log is complete: the reply counts. */
  | "none"
  /** The sender is still recovering from a known loss: it does not count in any majority. */
  | "recovering"
  /** The sender reports a new loss: what it acknowledged before no longer holds. */
  | "lost"
  /** The sender has just recovered: it counts again. */
  | "recovered"
  /** The reply was sent before the latest loss, or is about an earlier one: ignore it. */
  | "outdated";

/** The losses of one peer, as far as the leader of one term knows them. */
export class LossTracker {
  /** The loss that the peer is recovering from; 0 if there is none. */
  #loss = 0;
  /** The leader's round when the latest loss was reported. */
  #reportedInRound = 0;
  /** The no-op that the leader has appended for that loss; null before. */
  #index: LogIndex | null = null;
  /** The leader's round when it last heard of a loss or a recovery. */
  #changedInRound = 0;

  get isRecovering(): boolean {
    return this.#loss !== 0;
  }

  get target(): RecoveryTarget | null {
    return this.#loss === 0 || this.#index === null
      ? null
      : { loss: this.#loss, index: this.#index };
  }

  setTarget(index: LogIndex): void {
    this.#index = index;
  }

  /**
   * The peer has sent a reply to the leader's round `repliedRound` that reports `loss` (0: none).
   * The leader is in `round`.
   */
  replied(loss: number, repliedRound: number, round: number): LossState {
    if (loss === 0) return this.#repliedWithoutLoss(repliedRound, round);
    if (loss === this.#loss) return "recovering";
    // Numbers have no order, because a copy draws its own. The round shows which one is newer.
    if (this.#changedInRound > 0 && repliedRound <= this.#changedInRound) return "outdated";
    this.#changedInRound = round;
    this.#loss = loss;
    this.#reportedInRound = round;
    this.#index = null;
    return "lost";
  }

  #repliedWithoutLoss(repliedRound: number, round: number): LossState {
    if (this.#reportedInRound > 0 && repliedRound <= this.#reportedInRound) return "outdated";
    if (this.#loss === 0) return "none";
    this.#loss = 0;
    this.#changedInRound = round;
    return "recovered";
  }
}
