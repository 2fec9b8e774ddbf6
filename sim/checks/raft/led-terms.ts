// Checks that only the leader of a term sends that term's entries and snapshots. What a former
// leader reads from its log may be entries of its successor.

import type { FrozenBytes } from "../../../src/base/bytes.ts";
import type { NodeId, Term } from "../../../src/base/ids.ts";
import { decodeMessage } from "../../../src/node/wire.ts";
import type { RaftMessage, RaftStatus } from "../../../src/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Report } from "../violation.ts";

/** The second byte of a frame with a part of a snapshot (src/node/snapshot-wire.ts). */
const SNAPSHOT_PART = 9;

export class LedTerms {
  readonly #report: Report;
  readonly #bodyBytesMax: number;
  /** The term that each node led after its last turn. It may send before it steps down. */
  readonly #led = new Map<NodeId, Term>();

  constructor(bodyBytesMax: number, report: Report) {
    this.#bodyBytesMax = bodyBytesMax;
    this.#report = report;
  }

  afterTurn({ name, raft }: Computer): void {
    const term = ledTerm(raft);
    if (term === null) this.#led.delete(name);
    else if (this.#led.get(name) !== term) this.#led.set(name, term);
  }

  wentDown(node: NodeId): void {
    this.#led.delete(node);
  }

  sent(from: Computer, to: NodeId, message: RaftMessage): void {
    if (message.kind !== "append-request") return;
    const { prevIndex, entries } = message;
    this.#check(
      from,
      to,
      message.term,
      `entries ${prevIndex + 1} to ${prevIndex + entries.length}`,
    );
  }

  /** A frame that is not a Raft message. */
  frameSent(from: Computer, to: NodeId, frame: FrozenBytes): void {
    if (frame[1] !== SNAPSHOT_PART) return;
    const decoded = decodeMessage(frame, this.#bodyBytesMax);
    if (decoded.kind !== "snapshot" || decoded.message.kind !== "snapshot-part") return;
    const { term, name } = decoded.message;
    this.#check(from, to, term, `a snapshot up to index ${name.at.index}`);
  }

  #check({ name, raft }: Computer, to: NodeId, term: Term, what: string): void {
    if (raft === null || ledTerm(raft) === term || this.#led.get(name) === term) return;
    const first = `${name} is ${raft.role} in term ${raft.term}`;
    const facts = [first, `it sends ${to} ${what} as leader of term ${term}`] as const;
    this.#report({ property: "leader-sends", facts, node: name });
  }
}

function ledTerm(raft: RaftStatus | null): Term | null {
  return raft?.role === "leader" ? raft.term : null;
}
