// The state machine of swarm plans, and its check. The machine only remembers how far it has got,
// which is enough to see every entry that is skipped, repeated, altered or not committed, and every
// checkpoint that has the machine's state of another entry.

import {
  type FrozenBytes,
  getU64,
  viewOf,
  writeU64,
} from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { SnapshotPieces, StateMachine } from "../../../src/core/state/state-machine.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";

const STATE_BYTES = 8;

class CountingMachine implements StateMachine {
  /** The offset after the last applied record. */
  endOffset = 0;
  /** What was wrong with a call; null if nothing was. */
  fault: string | null = null;
  isUnchecked = false;
  #missingPieces = 0;

  apply({ index, offset, count, bodyCrc }: EntryHead, body: FrozenBytes): void {
    if (offset !== this.endOffset)
      this.fault ??= `after offset ${this.endOffset} it gets entry ${index} at offset ${offset}`;
    if (this.#missingPieces > 0) this.fault ??= `it gets entry ${index} before all its pieces`;
    if (crc32c(body) !== bodyCrc) this.fault ??= `it gets entry ${index} with other bytes`;
    this.endOffset = offset + count;
    this.isUnchecked = true;
  }

  /** At an odd offset, the snapshot has pieces. Each has the offset, and how many pieces follow it. */
  snapshot(): Uint8Array | SnapshotPieces {
    if (this.#missingPieces > 0) this.fault ??= "it is saved before it has all its pieces";
    const state = new Uint8Array(STATE_BYTES);
    writeU64(state, 0, this.endOffset);
    if (this.endOffset % 2 === 0) return state;
    const pieces = [2, 1, 0].map((left) => Uint8Array.of(...state, left));
    return () => pieces;
  }

  restorePiece(piece: FrozenBytes): void {
    const isOwn = getU64(viewOf(piece), 0) === this.endOffset;
    if (!isOwn || piece[STATE_BYTES] !== --this.#missingPieces)
      this.fault ??= `at offset ${this.endOffset} it gets a wrong piece`;
    this.isUnchecked = true;
  }

  restore(snapshot: FrozenBytes): void {
    this.#missingPieces = snapshot[STATE_BYTES] ?? 0;
    const isWhole = snapshot.length === STATE_BYTES + Math.sign(this.#missingPieces);
    const endOffset = isWhole ? getU64(viewOf(snapshot), 0) : -1;
    if (endOffset < this.endOffset)
      this.fault ??= `after offset ${this.endOffset} it is restored to offset ${endOffset}`;
    this.endOffset = endOffset;
    this.isUnchecked = true;
  }
}

export class CountingMachines extends Checker {
  readonly #machines = new Map<NodeId, CountingMachine>();

  /** Makes the machine for a new life of a node. */
  make(name: NodeId): StateMachine {
    const machine = new CountingMachine();
    this.#machines.set(name, machine);
    return machine;
  }

  afterTurn({ name, raft }: Computer): void {
    const machine = this.#machines.get(name);
    if (machine?.isUnchecked !== true) return;
    machine.isUnchecked = false;
    if (machine.fault !== null) this.#report(name, machine.fault);
    else if (raft !== null && machine.endOffset > raft.endOffset)
      this.#report(name, `it is at offset ${machine.endOffset}, after the end of the log`);
  }

  /** The machine of a member gets to the end of the committed records. */
  outstanding(): CheckFinding | null {
    return firstOf(this.stage.nodes, ({ name, host, raft, isOutside, disk }) => {
      if (raft === null || isOutside || disk.isDamaged) return null;
      const [own, due] = [this.#machines.get(name)?.endOffset, host?.status().endOffset];
      const first = `${name} has committed the records before offset ${due}`;
      return own === due ? null : violated("machine-fed", first, `its machine is at ${own}`, name);
    });
  }

  #report(node: NodeId, second: string): void {
    const facts = [`the state machine of ${node} has to get all committed records`, second];
    this.stage.report({ property: "machine-fed", facts, at: this.stage.now, node });
  }
}
