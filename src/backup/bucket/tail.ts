// Cuts the tail of a backup, which is less than one full file, into pieces. The node sends the whole
// tail each time. It is cut where the last backup cut it, so an unchanged piece is an object that the
// bucket already has. Each piece is at least twice as large as the next, which keeps them few:
//
//   last backup   |========|==|=|
//   this one      |========|====|+|     the new entries were merged with the two small pieces

import type { Entry } from "../../core/entries/entry.ts";
import { paddedLength } from "../../core/log/format/frame.ts";

export interface TailPiece {
  readonly entries: readonly Entry[];
  /** The size of their frames in a file. */
  readonly bytes: number;
  /** The index with which its range ends. An archive may lack that entry. */
  readonly last: number;
}

/** `cuts` are the indexes at which the last backup's pieces end, ascending and below `last`. */
export function piecesOf(
  entries: readonly Entry[],
  cuts: readonly number[],
  last: number,
): TailPiece[] {
  const pieces: TailPiece[] = [];
  let after = 0;
  for (const cut of [...cuts, last]) {
    const own = entries.filter(({ index }) => index > after && index <= cut);
    const bytes = own.reduce((sum, { frame }) => sum + paddedLength(frame.length), 0);
    let piece: TailPiece = { entries: own, bytes, last: cut };
    for (let before = pieces.at(-1); before !== undefined; before = pieces.at(-1)) {
      if (before.bytes > 0 && before.bytes >= 2 * piece.bytes) break;
      const merged = before.entries.concat(piece.entries);
      piece = { entries: merged, bytes: before.bytes + piece.bytes, last: cut };
      pieces.pop();
    }
    pieces.push(piece);
    after = cut;
  }
  return pieces;
}
