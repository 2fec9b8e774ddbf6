// Checks that a Raft confirms a linearizable read only with messages that it sent after the read
// arrived. An earlier confirmation gives a stale read only by a rare coincidence.

import type { MemberId } from "../../../src/core/base/ids.ts";
import type { RaftEvent, RaftOutput, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import { demand } from "../expectations.ts";
import { isQuorum } from "./oracle.ts";

export class ReadWatch {
  readonly #raft: Raft;
  /** The reads are numbered in the order of their arrival. */
  readonly #numbers = new Map<number, number>();
  /** How many reads had arrived when each round of this term, or each request, was first sent. */
  readonly #rounds = new Map<number, number>();
  readonly #requests = new Map<number, number>();
  /** How many reads each peer has confirmed in this term, and how many a leader has. */
  readonly #byPeer = new Map<MemberId, number>();
  #byLeader = 0;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  afterStep(event: RaftEvent, before: RaftStatus): void {
    if (this.#raft.term !== before.term) {
      this.#rounds.clear();
      this.#byPeer.clear();
    }
    if (event.kind === "read-requested") this.#numbers.set(event.readId, this.#numbers.size + 1);
    if (event.kind !== "received") return;
    const { from, message } = event;
    if (message.kind === "read-reply" && message.readIndex !== null) {
      this.#byLeader = Math.max(this.#byLeader, this.#requests.get(message.sequence) ?? 0);
    } else if (message.kind === "append-reply" && message.term === this.#raft.term) {
      const confirmed = this.#rounds.get(message.round) ?? 0;
      this.#byPeer.set(from, Math.max(confirmed, this.#byPeer.get(from) ?? 0));
    }
  }

  afterOutput({ sends, reads }: RaftOutput): void {
    const { self, membership, role, term } = this.#raft.status();
    for (const send of sends) {
      if (send.kind !== "message") continue;
      const { message } = send;
      if (message.kind === "read-request") this.#noteFirst(this.#requests, message.sequence);
      else if (message.kind === "append-request" && message.term === term) {
        this.#noteFirst(this.#rounds, message.round);
      }
    }
    for (const { kind, readId } of reads) {
      if (kind !== "ready") continue;
      const number = this.#numbers.get(readId) ?? 0;
      const hasConfirmed = (id: MemberId): boolean =>
        id === self || (this.#byPeer.get(id) ?? 0) >= number;
      const isConfirmed =
        role === "leader" ? isQuorum(membership, hasConfirmed) : this.#byLeader >= number;
      demand(isConfirmed, "a read is confirmed by messages that were sent after it arrived");
    }
  }

  #noteFirst(sent: Map<number, number>, key: number): void {
    if (!sent.has(key)) sent.set(key, this.#numbers.size);
  }
}
