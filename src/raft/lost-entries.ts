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
//   4. A remembers the end of its own log at that moment. Once a majority without B has everything
//      up to there, A tells B so (RecoveryTarget). When B has that much on disk, it has recovered,
//      and its votes and acknowledgements count again.
//
// This covers everything B ever acknowledged: what it acknowledged to A is in A's log at step 3,
// and what it acknowledged to earlier leaders and was committed is there too, because A was elected
// without B or before the loss. Losses are numbered so that neither side mistakes a message about
// an earlier loss for one about this loss. Protocol-Aware Recovery (FAST 2018, 3.3.3) describes
// this method for logs that cannot tell what they lost.
//
// What the recovering server itself does is in follower.ts and server.ts.

import { type LogIndex, NO_INDEX } from "../base/ids.ts";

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
  /** The last loss that it has recovered from. */
  #recoveredLoss = 0;
  /** The leader's round when the latest loss was reported. */
  #reportedInRound = 0;
  /** The leader's last index at that time. */
  #index: LogIndex = NO_INDEX;
  /** The leader's round when it last heard of a loss or a recovery. */
  #changedInRound = 0;

  get isRecovering(): boolean {
    return this.#loss !== 0;
  }

  get target(): RecoveryTarget {
    return { loss: this.#loss, index: this.#index };
  }

  /**
   * The peer has sent a reply to the leader's round `repliedRound` that reports `loss` (0: none).
   * The leader is in `round`, and its log ends at `lastIndex`.
   */
  replied(loss: number, repliedRound: number, round: number, lastIndex: LogIndex): LossState {
    if (loss === 0) return this.#repliedWithoutLoss(repliedRound, round);
    if (loss === this.#loss) return "recovering";
    // An earlier number in answer to a later round is no late reply: the disk was rolled back.
    const isEarlier = loss < this.#loss || loss <= this.#recoveredLoss;
    if (isEarlier && repliedRound <= this.#changedInRound) return "outdated";
    this.#changedInRound = round;
    this.#loss = loss;
    this.#reportedInRound = round;
    this.#index = lastIndex;
    return "lost";
  }

  #repliedWithoutLoss(repliedRound: number, round: number): LossState {
    if (this.#reportedInRound > 0 && repliedRound <= this.#reportedInRound) return "outdated";
    if (this.#loss === 0) return "none";
    this.#recoveredLoss = this.#loss;
    this.#loss = 0;
    this.#changedInRound = round;
    return "recovered";
  }
}
