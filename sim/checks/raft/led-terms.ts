// Checks that only the leader of a term sends that term's entries and snapshots. What a former
// leader reads from its log may be entries of its successor.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { NodeId, Term } from "../../../src/core/base/ids.ts";
import { isSnapshotType } from "../../../src/core/node/wire/snapshot-wire.ts";
import { decodeMessage } from "../../../src/core/node/wire/wire.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

export class LedTerms extends Checker {
  /**
   * By place: the state after the last turn. A leader may send in the turn in which it steps down.
   */
  readonly #before: (RaftStatus | undefined)[] = [];

  raftChanged({ place }: Computer, raft: RaftStatus): void {
    this.#before[place] = raft;
  }

  frameSent(
    from: Computer,
    to: NodeId,
    _lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    const { name, raft, place } = from;
    const term = message?.kind === "append-request" ? message.term : termOfSnapshotPart(frame);
    if (term === null || raft === null || leads(raft, term) || leads(this.#before[place], term))
      return;
    const second = `it replicates to ${to} as leader of term ${term}`;
    this.fail("leader-sends", from, `${name} is ${raft.role} in term ${raft.term}`, second);
  }
}

function leads(raft: RaftStatus | undefined, term: Term): boolean {
  return raft?.role === "leader" && raft.term === term;
}

function termOfSnapshotPart(frame: FrozenBytes): Term | null {
  if (!isSnapshotType(frame[1] ?? 0)) return null;
  const decoded = decodeMessage(frame, frame.length);
  return decoded.kind === "snapshot" && decoded.message.kind === "snapshot-part"
    ? decoded.message.term
    : null;
}
