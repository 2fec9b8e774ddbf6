// Wraps a user's state machine and counts the records that it has applied. The offset is part of
// the snapshots.

import { concat, type FrozenBytes, getU64, putU64, viewOf } from "../base/encoding/bytes.ts";
import type { EntryHead } from "../base/entry.ts";
import {
  checkBytes,
  checkNothing,
  checkStateMachine,
  type StateMachine,
} from "../state/state-machine.ts";

const OFFSET_BYTES = 8;

export class AppliedMachine implements StateMachine {
  readonly #machine: StateMachine;
  #endOffset = 0;

  constructor(machine: StateMachine) {
    checkStateMachine(machine);
    this.#machine = machine;
  }

  /** The offset after the last record that the machine has applied. */
  get endOffset(): number {
    return this.#endOffset;
  }

  apply(head: EntryHead, body: FrozenBytes): void {
    checkNothing(this.#machine.apply(head, body));
    this.#endOffset = head.offset + head.count;
  }

  /** The offset, big-endian, and then the machine's own snapshot. */
  snapshot(): Uint8Array {
    const offset = new Uint8Array(OFFSET_BYTES);
    putU64(viewOf(offset), 0, this.#endOffset);
    return concat([offset, checkBytes(this.#machine.snapshot())]);
  }

  restore(snapshot: FrozenBytes): void {
    checkNothing(this.#machine.restore(snapshot.subarray(OFFSET_BYTES) as FrozenBytes));
    this.#endOffset = getU64(viewOf(snapshot), 0);
  }
}
