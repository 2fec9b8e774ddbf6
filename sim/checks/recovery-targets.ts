// Checks that a leader tells a follower how to recover from its latest loss. The follower ignores a
// target for an earlier one and waits, until the next election hides the mistake.

import type { FrozenBytes } from "../../src/base/bytes.ts";
import { nameOf } from "../../src/base/cluster-members.ts";
import type { NodeId } from "../../src/base/ids.ts";
import type { Lane } from "../../src/ports/network.ts";
import type { RaftMessage } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { heldByQuorum } from "./prompt-leaders.ts";

/** A leader may drop a reply, for example on a link that has just been replaced. */
const REPLIES_MIN = 2;
/** Only heartbeats have the target. Other appends may come between them. */
const ROUNDS_MAX = 3;

interface Reported {
  readonly loss: number;
  replies: number;
  /** Rounds in a row in which the leader could have sent the target, and has not. */
  readonly dueRounds: Set<number>;
}

export class RecoveryTargets implements Observer {
  #stage: Stage | null = null;
  /** By leader, term and follower. */
  readonly #reported = new Map<string, Reported>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message?.kind !== "append-reply" || message.loss === undefined) return;
    const key = keyOf(node, from, message.term);
    if (key === null) return;
    const known = this.#reported.get(key);
    if (known?.loss === message.loss) known.replies++;
    else if (message.loss > (known?.loss ?? 0))
      this.#reported.set(key, { loss: message.loss, replies: 1, dueRounds: new Set() });
  }

  frameSent(
    from: Computer,
    to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message?.kind !== "append-request" || this.#reported.size === 0) return;
    const known = this.#reported.get(keyOf(from, to, message.term) ?? "");
    if (known === undefined) return;
    if (message.mend === undefined) {
      if (message.entries.length === 0) this.#checkDue(from, to, known, message.round);
      return;
    }
    known.dueRounds.clear();
    if (known.loss <= message.mend.loss) return;
    const mail = from.host?.mail();
    const waiting = (mail?.["peer-control"] ?? 0) + (mail?.["peer-bulk"] ?? 0);
    if (known.replies - waiting < REPLIES_MIN) return;
    const first = `${to} has reported loss ${known.loss} to ${from.name}`;
    const facts = [first, `${from.name} sends it the target for loss ${message.mend.loss}`];
    this.#stage?.report({ property: "loss-heard", facts, at: this.#stage.now, node: from.name });
  }

  /** The target is due at the latest when the other voters have the whole log. */
  #checkDue({ name, raft }: Computer, to: NodeId, { dueRounds }: Reported, round: number): void {
    const isMending = raft?.peers.some(({ peer, isMending }) => isMending && nameOf(peer) === to);
    if (raft === null || !isMending || heldByQuorum(raft) < raft.lastIndex) dueRounds.clear();
    else if (dueRounds.add(round).size > ROUNDS_MAX) {
      const first = `${name} knows that ${to} has lost entries, and that a majority has all of them`;
      const facts = [first, "its heartbeats do not say what that node needs to recover"];
      this.#stage?.report({ property: "loss-heard", facts, at: this.#stage.now, node: name });
    }
  }

  /** The losses of a new disk are numbered from the start. */
  diskReplaced(): void {
    this.#reported.clear();
  }
}

/** Null unless the node leads that term, and has such a peer. */
function keyOf({ name, raft }: Computer, follower: NodeId, term: number): string | null {
  if (raft?.role !== "leader" || raft.term !== term) return null;
  const found = raft.peers.find(({ peer }) => nameOf(peer) === follower);
  return found === undefined ? null : `${name} ${term} ${found.peer}`;
}
