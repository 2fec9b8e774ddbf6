// Takes and restores the snapshots of a user's machine as a node does, whole or in pieces.

import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import {
  assertNotPromise,
  readPieces,
  restorePiece,
  type SnapshotPieces,
  type StateMachine,
} from "../../../src/core/state/state-machine.ts";

const LINE_END = Uint8Array.of(10);

/** Copies of the pieces, or of the bytes as the only piece. */
export function copyPieces(snapshot: Uint8Array | SnapshotPieces): Uint8Array[] {
  return readPieces(snapshot)
    .map((piece) => new Uint8Array(piece))
    .toArray();
}

/** For comparisons and for people: each piece on a line. */
export function joinPieces(pieces: readonly Uint8Array[]): Uint8Array {
  return concat(pieces.flatMap((piece, nth) => (nth === 0 ? [piece] : [LINE_END, piece])));
}

export function restorePieces(machine: StateMachine, pieces: readonly Uint8Array[]): void {
  for (const [nth, piece] of pieces.entries()) {
    const bytes = freeze(new Uint8Array(piece));
    if (nth === 0) assertNotPromise(machine.restore(bytes));
    else restorePiece(machine, bytes);
  }
}
