// The followers of a leader that runs alone. They answer at once, and have only the numbers of
// their entries. The leader's whole log is of one term.

import type { LogIndex, MemberId, Term } from "../../../../src/core/base/ids.ts";
import type { RaftMessage, Send } from "../../../../src/core/raft/protocol.ts";

/** A follower with a hung disk answers heartbeats. One with a full disk answers entries, too. */
export type FollowerCondition = "well" | "silent" | "full" | "hung";

export class SoloFollower {
  readonly id: MemberId;
  condition: FollowerCondition = "well";
  isUnread = false;
  #arrived = 0 as LogIndex;
  #durable = 0 as LogIndex;

  constructor(id: MemberId) {
    this.id = id;
  }

  /** Null if it does not answer, or if the run decides the answer. */
  answer(send: Send): RaftMessage | null {
    if (this.condition === "silent" || send.kind === "snapshot") return null;
    if (send.kind === "entries") {
      const reply = this.#appended(send, send.lastIndex);
      return this.condition === "hung" && reply.conflict === null ? null : reply;
    }
    const { message } = send;
    return message.kind === "append-request" ? this.#appended(message, message.prevIndex) : null;
  }

  #appended(
    { term, round, prevIndex }: { term: Term; round: number; prevIndex: LogIndex },
    lastIndex: LogIndex,
  ): Extract<RaftMessage, { kind: "append-reply" }> {
    const reply = { kind: "append-reply", term, round } as const;
    if (prevIndex > this.#arrived) {
      const hintTerm = (this.#arrived === 0 ? 0 : term) as Term;
      const conflict = { prevIndex, hintIndex: this.#arrived, hintTerm };
      return { ...reply, matchIndex: 0 as LogIndex, conflict };
    }
    if (lastIndex > this.#arrived) this.#arrived = lastIndex;
    if (this.condition === "well") this.#durable = this.#arrived;
    const waiting = this.condition === "full" ? { waitingIndex: this.#arrived } : {};
    const { isUnread } = this;
    return { ...reply, matchIndex: this.#durable, conflict: null, isUnread, ...waiting };
  }
}
