// Linearizable reads at a server that does not lead: one request to the leader at a time serves all
// reads that came before it.

import { NEVER } from "../../../../src/core/base/ids.ts";
import type { RaftMessage } from "../../../../src/core/raft/protocol.ts";
import { demand } from "../../expectations.ts";
import type { VoterState } from "./voter-state.ts";

interface Read {
  readonly readId: number;
  readonly deadline: number;
  /** The term in which the last request has covered it; 0 if none has. */
  askedIn: number;
}

export class ReadModel {
  /** For the next output. */
  verdicts: object[] = [];
  /** Of the last request. */
  sequence = 0;
  readonly #state: VoterState;
  readonly #sequences = new Set<number>();
  #reads: Read[] = [];
  #repeatAt: number = NEVER;
  #isRepeatDue = false;

  constructor(state: VoterState) {
    this.#state = state;
  }

  /** Null if no read waits. */
  get deadline(): number | null {
    if (this.#reads.length === 0) return null;
    const isAsked = !this.#isRepeatDue && this.#reads.some(({ askedIn }) => askedIn > 0);
    return Math.min(isAsked ? this.#repeatAt : NEVER, ...this.#reads.map((read) => read.deadline));
  }

  requested(readId: number, deadline: number | undefined): void {
    if (deadline === undefined || this.#reads.length === this.#state.options.readsWaitingMax)
      this.#refuse(readId);
    else this.#reads.push({ readId, deadline, askedIn: 0 });
  }

  timePassed(): void {
    const { now } = this.#state;
    this.#isRepeatDue ||= now >= this.#repeatAt;
    for (const { readId, deadline } of this.#reads) if (deadline <= now) this.#refuse(readId);
    this.#reads = this.#reads.filter(({ deadline }) => deadline > now);
  }

  replied({ term, sequence, readIndex }: Extract<RaftMessage, { kind: "read-reply" }>): void {
    if (term !== this.#state.term || sequence !== this.sequence || readIndex === null) return;
    for (const { readId, askedIn } of this.#reads)
      if (askedIn === term && term > 0) this.verdicts.push({ kind: "ready", readId, readIndex });
    this.#reads = this.#reads.filter(({ askedIn }) => askedIn !== term || term === 0);
  }

  /** A leader serves them itself. If it steps down, they are asked anew. */
  elected(): void {
    for (const read of this.#reads) read.askedIn = 0;
  }

  /** `sent` is the number of the request that the server has sent, if any. */
  maybeAsk(sent: number | undefined): void {
    const { following, term, isHardStateDurable, now, options, due } = this.#state;
    if (following.leader === null || !isHardStateDurable || this.#reads.length === 0) return;
    if (!this.#reads.some(({ askedIn }) => askedIn === term)) {
      for (const read of this.#reads) read.askedIn = term;
      this.sequence = sent ?? -1;
      demand(!this.#sequences.has(this.sequence), "a request for other reads has another number");
      this.#sequences.add(this.sequence);
    } else if (!this.#isRepeatDue) return;
    [this.#isRepeatDue, this.#repeatAt] = [false, now + options.heartbeatInterval];
    due.push({ to: following.leader, kind: "read-request", term, sequence: this.sequence });
  }

  #refuse(readId: number): void {
    this.verdicts.push({ kind: "refused", readId, leader: this.#state.following.leader });
  }
}
