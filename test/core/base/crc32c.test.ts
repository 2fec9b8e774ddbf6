// The checksum of all formats, compared with published examples and a slow version.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { viewOf } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c, crc32cOfView } from "../../../src/core/base/encoding/crc32c.ts";

function slowCrc32c(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

/** Short ones, and ones that are long enough for sixteen bytes at a time, at any alignment. */
const anyBytes = fc
  .tuple(
    fc.oneof(fc.uint8Array({ maxLength: 100 }), fc.uint8Array({ minLength: 500, maxLength: 1200 })),
    fc.nat(15),
  )
  .map(([bytes, skipped]) => bytes.subarray(Math.min(skipped, bytes.length)));

describe("crc32c", () => {
  test("matches the examples of RFC 3720, B.4", () => {
    expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
    expect(crc32c(new Uint8Array(32).fill(0xff))).toBe(0x62a8ab43);
    expect(crc32c(Uint8Array.from({ length: 32 }, (_, at) => at))).toBe(0x46dd794e);
    expect(crc32c(Uint8Array.from({ length: 32 }, (_, at) => 31 - at))).toBe(0x113fdb5c);
  });

  test("equals the bit-by-bit version for any bytes, whole or in parts", async () => {
    await fc.assert(
      fc.property(anyBytes, fc.nat(1200), (bytes, cut) => {
        const at = Math.min(cut, bytes.length);
        expect(crc32c(bytes)).toBe(slowCrc32c(bytes));
        expect(crc32c(bytes.subarray(at), crc32c(bytes.subarray(0, at)))).toBe(crc32c(bytes));
        expect(crc32c(bytes, 0, at)).toBe(crc32c(bytes.subarray(at)));
      }),
    );
  });
});

test("a view gives the same checksum, in two parts of any length", async () => {
  await fc.assert(
    fc.property(anyBytes, fc.nat(), (bytes, number) => {
      const [view, cut] = [viewOf(bytes), number % (bytes.length + 1)];
      const first = crc32cOfView(bytes, view, 0, 0, cut);
      expect(crc32cOfView(bytes, view, first, cut, bytes.length)).toBe(slowCrc32c(bytes));
    }),
  );
});
