// Checks each step of a linearizable read (thesis, 6.4). A skipped step returns a stale end only if
// a commit or an election falls into the same few milliseconds. This check needs no such luck.
//
// Messages count as received when they enter the mailbox, and rounds as begun when a frame shows
// them. Both errors favour the node.

import {
  type LogIndex,
  NO_INDEX,
  type NodeId,
  type RequestId,
} from "../../../src/core/base/ids.ts";
import type { Membership } from "../../../src/core/entries/cluster-members.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { isQuorumOf } from "./majorities.ts";

/** The last term that a node has led. */
interface Leadership {
  readonly term: number;
  /** The last round that it has begun. */
  round: number;
  /** The last round that each peer has answered. */
  readonly answered: Map<NodeId, number>;
  /** After its last turn. The next one may confirm a read with it, and then change it. */
  membership: Membership | null;
}

/** The state of a node when a read arrived. */
interface Arrival {
  readonly led: Leadership | null;
  readonly round: number;
  readonly commitIndex: LogIndex;
}

interface OwnRead extends Arrival {
  /** How many different requests the node had sent to leaders. */
  readonly askedBefore: number;
  /** The lowest index that a leader has returned for a later request. */
  readIndex: number;
}

interface Life {
  led: Leadership | null;
  readonly own: Map<RequestId, OwnRead>;
  /** Requests of peers, by name and number. */
  readonly forwarded: Map<string, Arrival>;
  /** The order of its own requests to leaders, by their numbers. */
  readonly asked: Map<number, number>;
}

export class ConfirmedReads extends Checker {
  /** By place. */
  readonly #lives: Life[] = [];

  nodeStarted({ place }: Computer): void {
    this.#lives[place] = { led: null, own: new Map(), forwarded: new Map(), asked: new Map() };
  }

  raftChanged({ place }: Computer, raft: RaftStatus): void {
    if (raft.role === "leader")
      ledIn(this.#lives[place] as Life, raft.term).membership = raft.membership;
  }

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind !== "check-tail" && request.kind !== "begin-backup") return;
    const life = this.#lives[node.place] as Life;
    const askedBefore = life.asked.size;
    const readIndex = Number.POSITIVE_INFINITY;
    life.own.set(request.requestId, { askedBefore, readIndex, ...arrivalAt(node, life) });
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    const life = this.#lives[node.place] as Life;
    if (message?.kind === "append-reply") {
      const { led } = life;
      if (led?.term === message.term && message.round > (led.answered.get(from) ?? 0))
        led.answered.set(from, message.round);
    } else if (message?.kind === "read-request") {
      const key = `${from} ${message.sequence}`;
      if (!life.forwarded.has(key)) life.forwarded.set(key, arrivalAt(node, life));
    } else if (message?.kind === "read-reply" && message.readIndex !== null) {
      const nth = life.asked.get(message.sequence) ?? -1;
      for (const read of life.own.values())
        if (nth >= read.askedBefore) read.readIndex = Math.min(read.readIndex, message.readIndex);
    }
  }

  frameSent(
    node: Computer,
    to: NodeId,
    _: unknown,
    __: unknown,
    message: RaftMessage | null,
  ): void {
    const life = this.#lives[node.place] as Life;
    if (message?.kind === "append-request") {
      const led = ledIn(life, message.term);
      led.round = Math.max(led.round, message.round);
    } else if (message?.kind === "read-request") {
      if (!life.asked.has(message.sequence)) life.asked.set(message.sequence, life.asked.size);
    } else if (message?.kind === "read-reply" && message.readIndex !== null) {
      const arrival = life.forwarded.get(`${to} ${message.sequence}`);
      const reply = `${node.name} gives ${to} the read index ${message.readIndex}`;
      if (arrival === undefined) this.#report(node, reply, "it was not asked for one");
      else if (message.readIndex < arrival.commitIndex)
        this.#report(node, reply, `it had committed ${arrival.commitIndex} before it was asked`);
      else if (!isConfirmed(node, life, arrival)) this.#report(node, reply, NO_QUORUM);
    }
  }

  answered(node: Computer, { kind, requestId }: ShortAnswer): void {
    const life = this.#lives[node.place] as Life;
    const read = life.own.get(requestId);
    if (read === undefined) return;
    life.own.delete(requestId);
    if (kind === "fault" || node.raft === null) return;
    if (read.readIndex <= node.raft.commitIndex || isConfirmed(node, life, read)) return;
    const first = `${node.name} answers a linearizable read with "${kind}"`;
    const isLed = node.raft.role === "leader";
    const given = Number.isFinite(read.readIndex)
      ? `the leader gave it the read index ${read.readIndex}, and it has committed only ${node.raft.commitIndex}`
      : "the leader has answered no request for a read index that was sent after the read came";
    this.#report(node, first, isLed ? NO_QUORUM : given);
  }

  #report({ name }: Computer, ...facts: [string, string]): void {
    this.stage.report({ property: "read-confirmed", facts, at: this.stage.now, node: name });
  }
}

const NO_QUORUM = "no quorum has answered a heartbeat that was sent after the request came";

function ledIn(life: Life, term: number): Leadership {
  if (life.led?.term !== term) life.led = { term, round: 0, answered: new Map(), membership: null };
  return life.led;
}

function arrivalAt({ raft }: Computer, { led }: Life): Arrival {
  return { led, round: led?.round ?? 0, commitIndex: raft?.commitIndex ?? NO_INDEX };
}

function isConfirmed({ member, raft }: Computer, { led }: Life, arrival: Arrival): boolean {
  const round = arrival.led === led ? arrival.round : 0;
  const hasAnswered = (name: NodeId) => name === member || (led?.answered.get(name) ?? 0) > round;
  const current = raft?.role === "leader" ? [raft.membership, raft.committedMembership] : [];
  return [led?.membership, ...current].some(
    (each) => each != null && isQuorumOf(each, hasAnswered),
  );
}
