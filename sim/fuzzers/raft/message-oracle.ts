// Checks the messages between servers: a server may only rely on what another one has really sent
// in that term. oracle.ts checks disks and logs; most errors that are found here would do harm only
// by a rare coincidence.

import type { MemberId, Term } from "../../../src/core/base/ids.ts";
import { describeMessage } from "../../../src/core/raft/describe.ts";
import type { RaftEvent, RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { Raft } from "../../../src/core/raft/raft.ts";
import { isQuorum } from "./oracle.ts";

type Demand = (holds: boolean, what: string) => void;

export class MessageOracle {
  readonly #demand: Demand;
  /** The rounds that have reached each server, by term. */
  readonly #rounds = new Set<string>();
  /** The highest index that a peer has acknowledged to a leader in its term. */
  readonly #confirmed = new Map<string, number>();
  /** The servers that granted a pre-vote, by candidate and term. */
  readonly #supporters = new Map<string, Set<MemberId>>();

  constructor(demand: Demand) {
    this.#demand = demand;
  }

  /** Called before each step of a server. */
  beforeStep(name: MemberId, event: RaftEvent): void {
    if (event.kind === "snapshot-received") this.#rounds.add(key(name, event.term, event.round));
    if (event.kind !== "received") return;
    const { from, message } = event;
    if (message.kind === "append-request") {
      this.#rounds.add(key(name, message.term, message.round));
    } else if (message.kind === "vote-reply" && message.preVote && message.granted) {
      const standing = key(name, message.term);
      const known = this.#supporters.get(standing) ?? new Set();
      this.#supporters.set(standing, known.add(from));
    }
  }

  /** A reply must repeat a round that has reached its sender in that term. */
  replySent(
    name: MemberId,
    to: MemberId,
    reply: Extract<RaftMessage, { kind: "append-reply" }>,
  ): void {
    const { term, round, matchIndex, conflict } = reply;
    const hasArrived = round === 0 || this.#rounds.has(key(name, term, round));
    this.#demand(hasArrived, `the round has arrived: ${name} to ${to}: ${describeMessage(reply)}`);
    const link = key(name, to, term);
    if (conflict !== null) return;
    this.#confirmed.set(link, Math.max(matchIndex, this.#confirmed.get(link) ?? 0));
  }

  /** Called after a step that began in the term `before`. */
  afterStep(name: MemberId, raft: Raft, before: Term, event: RaftEvent): void {
    if (raft.role === "leader") {
      for (const { peer, matchIndex } of raft.status().peers) {
        const confirmed = this.#confirmed.get(key(peer, name, raft.term)) ?? 0;
        const what = `${name} leads term ${raft.term} and counts ${peer} up to ${matchIndex}`;
        this.#demand(matchIndex <= confirmed, `${what}, which has confirmed ${confirmed}`);
      }
    }
    if (raft.term === before || raft.role === "follower" || raft.role === "pre-candidate") return;
    const wasAsked = "message" in event && event.message.kind === "timeout-now";
    const supporters = this.#supporters.get(key(name, raft.term));
    const couldWin = isQuorum(raft.status().membership, (id) => {
      return id === name || supporters?.has(id) === true;
    });
    // Thesis, 9.6 and 3.10.
    this.#demand(
      wasAsked || couldWin,
      `${name} stands in term ${raft.term}: a majority would vote for it`,
    );
  }
}

function key(...parts: readonly (string | number)[]): string {
  return parts.join(" ");
}
