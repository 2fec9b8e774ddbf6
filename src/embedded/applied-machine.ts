// Wraps a user's state machine and counts the records that it has applied. The offset is part of
// the snapshots.

import { concat, type FrozenBytes, getU64, putU64, viewOf } from "../core/base/encoding/bytes.ts";
import { DEFAULT_PARTITION } from "../core/base/ids.ts";
import { type EntryHead, partitionOf } from "../core/entries/entry.ts";
import {
  assertNotPromise,
  checkStateMachine,
  readPieces,
  restorePiece,
  type SnapshotPieces,
  type StateMachine,
  takeSnapshot,
} from "../core/state/state-machine.ts";
import type { Place } from "../core/state/topic-state.ts";

const OFFSET_BYTES = 8;

export class AppliedMachine implements StateMachine {
  readonly topics: readonly string[] | undefined;
  readonly #machine: StateMachine;
  #endOffset = 0;

  constructor(machine: StateMachine) {
    checkStateMachine(machine);
    this.#machine = machine;
    this.topics = machine.topics;
  }

  /** The offset after the last record of `default` that the machine has applied. */
  get endOffset(): number {
    return this.#endOffset;
  }

  apply(head: EntryHead, body: FrozenBytes, place?: Place): void {
    assertNotPromise(this.#machine.apply(head, body, place));
    if (partitionOf(head) === DEFAULT_PARTITION) this.#endOffset = head.offset + head.count;
  }

  /** The offset, big-endian, precedes the machine's own bytes, or its first piece. */
  snapshot(): Uint8Array | SnapshotPieces {
    const offset = new Uint8Array(OFFSET_BYTES);
    putU64(viewOf(offset), 0, this.#endOffset);
    const own = takeSnapshot(this.#machine);
    if (own instanceof Uint8Array) return concat([offset, own]);
    return () => readPieces(own).map((piece, nth) => (nth === 0 ? concat([offset, piece]) : piece));
  }

  restorePiece(piece: FrozenBytes): void {
    restorePiece(this.#machine, piece);
  }

  restore(snapshot: FrozenBytes): void {
    assertNotPromise(this.#machine.restore(snapshot.subarray(OFFSET_BYTES) as FrozenBytes));
    this.#endOffset = getU64(viewOf(snapshot), 0);
  }
}
