import * as fc from "fast-check";
import { expect, test } from "vitest";
import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { decodePieces, encodePieceHead } from "../../../src/core/state/machine-pieces.ts";

const encode = (pieces: Uint8Array[]) =>
  concat([...pieces.flatMap((piece) => [encodePieceHead(piece), piece]), encodePieceHead(null)]);

test("reads of any length give the same pieces", () => {
  const property = fc.property(fc.array(fc.uint8Array()), fc.nat(40), (pieces, readBytes) => {
    const bytes = encode(pieces);
    const read: Uint8Array[] = [];
    for (let [at, wanted] = [0, 1]; wanted > 0;) {
      const some = decodePieces(freeze(bytes.subarray(at, at + Math.max(wanted, readBytes))));
      read.push(...some.pieces);
      [at, wanted] = [at + some.length, some.nextLength];
    }
    expect(read).toEqual(pieces);
  });
  return fc.assert(property);
});

test("a flipped bit never gives a wrong piece, or an early end", () => {
  const pieces = [Uint8Array.of(1, 2, 3), Uint8Array.of(), Uint8Array.of(4)];
  for (let bit = 0; bit < 8 * (encode(pieces).length - 4); bit++) {
    const bytes = encode(pieces).map((byte, at) =>
      at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte,
    );
    const read = decodePieces(freeze(bytes));
    expect(read.pieces).toEqual(pieces.slice(0, read.pieces.length));
    expect(read.nextLength).toBeGreaterThan(0);
  }
});
