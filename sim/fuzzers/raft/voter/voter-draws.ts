// Draws well-formed inputs for a server, near its own term and the end of its log. They need not
// fit together: no message may make a server fail, and each has one correct effect.

import { EMPTY_BYTES } from "../../../../src/core/base/encoding/bytes.ts";
import type { MemberId, NodeId } from "../../../../src/core/base/ids.ts";
import type { Prng } from "../../../../src/core/base/prng.ts";
import {
  type Membership,
  memberId,
  membershipOf,
} from "../../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import type { RaftEvent, RaftMessage } from "../../../../src/core/raft/protocol.ts";
import { at, entriesAfter, memberOf, membershipEntry, term } from "../samples.ts";
import type { VoterModel } from "./voter-model.ts";

/** The last replaces the one before it. */
export const IDS: readonly MemberId[] = ["a1", "b1", "c1", "d1", "d2"].map(([name, instance]) =>
  memberId(name as NodeId, instance as string),
);
export const SELF = IDS[0] as MemberId;

export function drawMembership(prng: Prng): Membership {
  const drawVoters = (): MemberId[] => {
    const others = prng.shuffled(IDS.slice(1)).slice(0, prng.pick([0, 1, 2, 2, 2, 3]));
    return (others.length === 0 || prng.chance(3, 4) ? [SELF, ...others] : others).sort();
  };
  const [voters, outgoing] = [drawVoters(), prng.chance(1, 5) ? drawVoters() : []];
  const both = [...new Set([...voters, ...outgoing])];
  const learners = IDS.filter((id) => !both.includes(id) && prng.chance(1, 3));
  return { ...membershipOf(both.map(memberOf), learners.map(memberOf)), voters, outgoing };
}

/** Up to three entries after `before`, of terms up to `termMax`. */
export function drawEntries(prng: Prng, before: LogPoint, termMax: number): Entry[] {
  const entries: Entry[] = [];
  for (let end = before, left = prng.below(4); left > 0; left--) {
    const own = prng.chance(1, 2) ? termMax : prng.between(Math.max(end.term, 1), termMax);
    const entry = prng.chance(1, 6)
      ? membershipEntry(end, own, drawMembership(prng))
      : (entriesAfter(end, [own])[0] as Entry);
    entries.push(entry);
    end = pointAfter(entry);
  }
  return entries;
}

export class VoterDraws {
  readonly #prng: Prng;
  readonly #model: VoterModel;

  constructor(prng: Prng, model: VoterModel) {
    this.#prng = prng;
    this.#model = model;
  }

  /** Half of the time, the sender is the one that the server waits for. */
  sender(): MemberId {
    const { state, copy } = this.#model;
    const awaited = state.following.leader ?? (state.isCopy ? copy.missing[0] : undefined);
    if (awaited !== undefined && this.#prng.chance(2, 3)) return awaited;
    return this.#prng.chance(1, 30) ? SELF : this.#prng.pick(IDS.slice(1));
  }

  message(kind: RaftMessage["kind"]): RaftMessage {
    const prng = this.#prng;
    const { state, reads } = this.#model;
    const near = this.#term();
    if (kind === "append-request") return this.#append(Math.max(near, 1));
    if (kind === "append-reply") {
      const conflict = prng.chance(1, 2)
        ? null
        : { prevIndex: at(2), hintIndex: at(prng.below(3)), hintTerm: term(1) };
      return {
        kind,
        term: term(near),
        round: 1,
        matchIndex: at(1),
        conflict,
        loss: 0,
        waitingIndex: at(1),
      };
    }
    if (kind === "vote-request") {
      const asked = term(near + prng.pick([0, 1, 1]) || 1);
      return {
        kind,
        term: asked,
        ...this.#end(asked - 1),
        preVote: prng.chance(1, 2),
        transfer: prng.chance(1, 5),
      };
    }
    if (kind === "vote-reply") {
      const [granted, preVote] = [
        prng.chance(3, 5),
        (state.role === "pre-candidate") === prng.chance(5, 6),
      ];
      return { kind, term: term(near + Number(granted && preVote)), granted, preVote };
    }
    if (kind === "timeout-now") return { kind, term: term(near), lastIndex: at(this.#index()) };
    const sequence = Math.max(reads.sequence - prng.pick([0, 0, 0, 1]), 0);
    if (kind === "read-request") return { kind, term: term(near), sequence };
    if (kind === "read-reply")
      return { kind, term: term(near), sequence, readIndex: prng.pick([null, at(1), at(7)]) };
    const fields = { term: term(near), ...this.#end(near) };
    if (kind === "copy-request") return { kind, loss: 7, ...fields };
    return {
      kind,
      loss: this.#loss(),
      ...fields,
      voters: prng.chance(2, 3) ? state.voters : drawMembership(prng).voters,
    };
  }

  snapshot(): Extract<RaftEvent, { kind: "snapshot-received" }> {
    const own = Math.max(this.#term(), 1);
    const point = this.#point(Math.max(this.#index(), 1), own);
    const snapshot = { at: point, membership: drawMembership(this.#prng), state: EMPTY_BYTES };
    return {
      kind: "snapshot-received",
      from: this.sender(),
      term: term(own),
      round: this.#prng.below(9),
      snapshot,
    };
  }

  report(): RaftEvent {
    const end = this.#end(this.#model.state.term + 1);
    const commitIndex = at(Math.max(end.lastIndex - this.#prng.below(4), 0));
    return { kind: "peer-log", peer: this.#prng.pick(IDS.slice(1)), commitIndex, ...end };
  }

  #append(own: number): RaftMessage {
    const prng = this.#prng;
    const { log } = this.#model.state;
    const prev = this.#point(this.#index(), own);
    const isKept = prev.index >= log.start.index && log.termAt(prev.index) === prev.term;
    const known = isKept
      ? log.between(prev.index, prev.index + prng.below(3)).filter((entry) => entry.term <= own)
      : [];
    const last = known.at(-1);
    const entries = prng.chance(1, 3)
      ? []
      : [...known, ...drawEntries(prng, last ? pointAfter(last) : prev, own)];
    const mend = prng.chance(1, 4) && { mend: { loss: this.#loss(), index: at(this.#index()) } };
    const numbers = {
      commitIndex: at(prng.chance(1, 2) ? 0 : this.#index()),
      round: prng.below(9),
    };
    return {
      kind: "append-request",
      term: term(own),
      prevIndex: prev.index,
      prevTerm: prev.term,
      entries,
      ...numbers,
      ...mend,
    };
  }

  #term(): number {
    return Math.max(this.#model.state.term + this.#prng.pick([-1, 0, 0, 0, 0, 0, 0, 0, 1, 2]), 0);
  }

  #index(): number {
    return Math.max(
      this.#model.state.log.lastIndex + this.#prng.pick([-5, -3, -2, -1, 0, 0, 0, 0, 1, 2]),
      0,
    );
  }

  #loss(): number {
    const { state, copy } = this.#model;
    return this.#prng.chance(1, 6)
      ? this.#prng.below(3)
      : ((state.isCopy ? copy.drawnLoss : null) ?? state.storedLoss);
  }

  /** Usually as in the server's log, if that has the index. */
  #point(index: number, termMax: number): LogPoint {
    if (index === 0 || termMax === 0) return LOG_START;
    const point = this.#model.state.log.pointAt(Math.min(index, this.#model.state.log.lastIndex));
    const drawn = point.term + this.#prng.pick([-1, 0, 0, 0, 0, 0, 1]);
    return { ...point, index: at(index), term: term(Math.min(Math.max(drawn, 1), termMax)) };
  }

  #end(termMax: number): { lastIndex: LogPoint["index"]; lastTerm: LogPoint["term"] } {
    const point = this.#point(this.#index(), termMax);
    return { lastIndex: point.index, lastTerm: point.term };
  }
}
