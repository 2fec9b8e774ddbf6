// Turns the pieces of a user's snapshot into the tail of a checkpoint.

import { encodePieceHead } from "../../state/machine-pieces.ts";
import { readPieces, type SnapshotPieces } from "../../state/state-machine.ts";

/** One write of the log takes pieces until it has this many. */
const STEP_PIECES_MAX = 256;

/**
 * Yields all pieces but the first, which is in the checkpoint's head, about `stepBytes` at a time.
 * It throws what the machine throws.
 */
export function* encodeTail(view: SnapshotPieces, stepBytes: number): Generator<Uint8Array[]> {
  let parts: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of readPieces(view).drop(1)) {
    parts.push(encodePieceHead(piece), piece);
    bytes += piece.length;
    if (bytes < stepBytes && parts.length < 2 * STEP_PIECES_MAX) continue;
    yield parts;
    [parts, bytes] = [[], 0];
  }
  yield [...parts, encodePieceHead(null)];
}
