// Checks that a leader does not begin a snapshot again while its receiver still answers. The
// receiver would get the same parts over and over, and might never have them all.

import type { FrozenBytes } from "../../src/base/bytes.ts";
import { nameOf } from "../../src/base/cluster-members.ts";
import type { Instant, LogIndex, NodeId, Term } from "../../src/base/ids.ts";
import type { SnapshotMessage } from "../../src/node/snapshot-wire.ts";
import { isSnapshotType } from "../../src/node/snapshot-wire.ts";
import { decodeMessage } from "../../src/node/wire.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { Report } from "./violation.ts";

/** The last time a leader asked a receiver how much it has. */
interface Asked {
  readonly at: Instant;
  readonly term: Term;
  readonly index: LogIndex;
  readonly length: number;
  isAnswered: boolean;
}

/** A heartbeat round of a leader. */
interface Round {
  readonly term: Term;
  readonly round: number;
}

/** One time that Raft asked for a snapshot to be sent. Its parts all carry this term and round. */
interface Attempt extends Round {
  /** Raft took the receiver for unreachable, and will begin again when that answers a heartbeat. */
  isAbandoned: boolean;
}

export class RepeatedSnapshots {
  readonly #report: Report;
  readonly #mayRepeat: boolean;
  readonly #bodyBytesMax: number;
  /** Half of the time after which a silent receiver is asked again, for fast clocks. */
  readonly #patience: number;
  /** By sender and receiver. A new or lost link, or the end of the snapshot, removes it. */
  readonly #asked = new Map<string, Asked>();
  /** The latest one, by sender and receiver. */
  readonly #attempts = new Map<string, Attempt>();
  /** The latest round of each leader. */
  readonly #rounds = new Map<NodeId, Round>();
  /** The round in which a sender last took a receiver for unreachable. */
  readonly #abandonedIn = new Map<string, Round>();
  /** The furthest position that a receiver has named for a snapshot. */
  readonly #furthest = new Map<string, number>();

  constructor({ options, network }: Plan, report: Report) {
    this.#report = report;
    this.#mayRepeat = network.duplicatePerMille > 0;
    this.#bodyBytesMax = options.batchBytesMax;
    this.#patience = options.electionTimeoutMaxMs * 500;
  }

  /** A frame that is not a Raft message. */
  sent(from: NodeId, to: NodeId, frame: FrozenBytes, now: Instant): void {
    // An earlier answer that arrives again looks as if the receiver had lost something.
    if (this.#mayRepeat) return;
    // PERF: a hello only withdraws questions.
    if (this.#asked.size === 0 && !isSnapshotType(frame[1] ?? 0)) return;
    const decoded = decodeMessage(frame, this.#bodyBytesMax);
    if (decoded.kind === "hello") {
      this.#asked.delete(`${from}>${to}`);
      this.#asked.delete(`${to}>${from}`);
    } else if (decoded.kind === "snapshot") {
      if (decoded.message.kind === "snapshot-part") this.#partSent(from, to, decoded.message, now);
      else this.#replied(`${to}>${from}`, decoded.message);
    }
  }

  /** A leader sent an append or a heartbeat. */
  roundSeen(from: NodeId, { term, round }: Round): void {
    const known = this.#rounds.get(from);
    // An append that waited for the disk carries an earlier round.
    if (known?.term !== term || known.round < round) this.#rounds.set(from, { term, round });
  }

  /**
   * Messages on that link may be lost. No hello follows if the receiver has moved, and a link to
   * its other address is up already.
   */
  linkLost(from: NodeId, to: NodeId): void {
    this.#abandon(from, to);
  }

  /** The leader's disk could not read the snapshot. */
  readFailed(node: NodeId): void {
    for (const way of this.#asked.keys()) if (way.startsWith(`${node}>`)) this.#asked.delete(way);
  }

  /** A node whose gossip takes a receiver for failed begins again once that has answered. */
  gossiped(computer: Pick<Computer, "name" | "gossip">): void {
    const { name } = computer;
    if (!this.#rounds.has(name) && this.#asked.size === 0) return;
    for (const { node, status } of computer.gossip?.members ?? [])
      if (status === "failed") this.#abandon(name, node);
  }

  /** A leader forgets a removed member. If that is added again, Raft begins a new attempt. */
  afterTurn({ name, raft }: Pick<Computer, "name" | "raft">): void {
    if (this.#asked.size === 0 || raft?.role !== "leader") return;
    for (const way of this.#asked.keys()) {
      if (!way.startsWith(`${name}>`)) continue;
      const to = way.slice(name.length + 1);
      if (!raft.peers.some(({ peer }) => nameOf(peer) === to)) this.#abandon(name, to);
    }
  }

  /** Until Raft begins again, the old attempt goes on, and may ask and be answered once more. */
  #abandon(from: NodeId, to: string): void {
    const way = `${from}>${to}`;
    const round = this.#rounds.get(from);
    if (round !== undefined) this.#abandonedIn.set(way, round);
    this.#asked.delete(way);
    const attempt = this.#attempts.get(way);
    if (attempt !== undefined) attempt.isAbandoned = true;
  }

  #partSent(
    from: NodeId,
    to: NodeId,
    { term, round, name, bytes }: Extract<SnapshotMessage, { kind: "snapshot-part" }>,
    now: Instant,
  ): void {
    // A part with bytes is no question.
    if (bytes.length > 0) return;
    const { index } = name.at;
    const attempt = this.#attempts.get(`${from}>${to}`);
    if (attempt?.term !== term || attempt.round !== round) {
      // Without a link or with a slow disk, an attempt can be abandoned before its first question.
      const lost = this.#abandonedIn.get(`${from}>${to}`);
      const isAbandoned = lost?.term === term && round <= lost.round;
      this.#attempts.set(`${from}>${to}`, { term, round, isAbandoned });
      if (attempt?.isAbandoned === true) this.#asked.delete(`${from}>${to}`);
    }
    const last = this.#asked.get(`${from}>${to}`);
    this.#asked.set(`${from}>${to}`, {
      at: now,
      term,
      index,
      length: name.length,
      isAnswered: false,
    });
    if (last?.isAnswered !== true || last.term !== term || last.index !== index) return;
    const ago = now - last.at;
    if (ago >= this.#patience) return;
    const first = `${from} began to send ${to} the snapshot up to index ${index} ${ago} us ago`;
    const facts = [first, "it begins again, although nothing has gone wrong"] as const;
    this.#report({ property: "snapshot-once", facts, node: from });
  }

  #replied(way: string, reply: Extract<SnapshotMessage, { kind: "snapshot-reply" }>): void {
    const { index, position } = reply;
    const furthest = this.#furthest.get(`${way} ${index}`) ?? 0;
    if (position > furthest) this.#furthest.set(`${way} ${index}`, position);
    const asked = this.#asked.get(way);
    if (asked === undefined || asked.index !== index) return;
    asked.isAnswered = true;
    // The snapshot is complete, or the receiver has lost some of it.
    if (position === asked.length || position < furthest) this.#asked.delete(way);
  }
}
