// The decompressors, with samples that the Python package cramjam compressed, whole and mutated.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { decodeZstdFrame } from "../../../src/adapters/zstd.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { unlz4 } from "../../../src/core/entries/compression/lz4.ts";
import { unsnappy } from "../../../src/core/entries/compression/snappy.ts";
import { type Decompressor, decompress } from "../../../src/core/entries/compression/streams.ts";
import { unzstd } from "../../../src/core/entries/compression/zstd.ts";
import { cases } from "../../effort.ts";

const SAMPLES: Record<string, string> = JSON.parse(
  readFileSync(new URL("compressed-samples.json", import.meta.url), "utf8"),
);
const ROWS = Array.from({ length: 120 }, (_, n) => `{"id":${(n * n) % 997},"user":"u${n % 13}"}`);
const PLAIN = ROWS.join("") + "x".repeat(3000);

const own = (decompressor: Decompressor) => (packed: Uint8Array, bytesMax: number) =>
  decompress(decompressor, packed, bytesMax);
const zstd = (packed: Uint8Array, bytesMax: number) => unzstd(decodeZstdFrame, packed, bytesMax);

/** Node.js cuts small buffers from a shared pool, whose size depends on its version. */
const POOL_BYTES = Buffer.allocUnsafe(1).buffer.byteLength;
const memoryOf = ({ buffer, length }: Uint8Array) =>
  buffer.byteLength === POOL_BYTES ? length : buffer.byteLength;

describe.each([
  ["snappy", own(unsnappy)],
  ["snappy in chunks", own(unsnappy)],
  ["lz4", own(unlz4)],
  ["zstd level 1", zstd],
  ["zstd level 19", zstd],
])("%s", (name, unpack) => {
  const packed = Buffer.from(SAMPLES[name] ?? "", "base64");

  test("is decompressed up to exactly its limit", () => {
    expect(Buffer.from(unpack(packed, PLAIN.length)).toString()).toBe(PLAIN);
    expect(unpack(packed, PLAIN.length - 1)).toBe("too-large");
  });

  test("is refused or stays within its limit when it is mutated", () => {
    const prng = new Prng(name);
    let refused = 0;
    for (let left = cases(2000); left > 0; left--) {
      const bytes = Uint8Array.from(
        prng.chance(1, 8) ? packed.subarray(0, prng.between(1, packed.length)) : packed,
      );
      for (let changes = prng.between(1, 3); changes > 0; changes--) {
        bytes[prng.below(prng.pick([32, bytes.length]))] = prng.pick([0, 255, prng.below(256)]);
      }
      const plain = unpack(bytes, 8192);
      if (typeof plain === "string") refused++;
      else expect(memoryOf(plain)).toBeLessThanOrEqual(8192);
    }
    expect(refused).toBeGreaterThan(1000);
  });
});

describe("a zstd stream", () => {
  const frame = Buffer.from(SAMPLES["zstd level 1"] ?? "", "base64");
  /** The same blocks without a declared length, as a streaming encoder writes them. */
  const streamed = Buffer.concat([frame.subarray(0, 4), Uint8Array.of(0, 0x58), frame.subarray(7)]);
  const skippable = Uint8Array.of(0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7);

  test("may have several frames, which share the limit", () => {
    const packed = Buffer.concat([frame, skippable, streamed]);
    expect(Buffer.from(zstd(packed, 2 * PLAIN.length)).toString()).toBe(PLAIN + PLAIN);
    expect(zstd(packed, 2 * PLAIN.length - 1)).toBe("too-large");
    expect(zstd(packed, PLAIN.length)).toBe("too-large");
  });

  test("is corrupt if it is cut short, or if other bytes follow", () => {
    for (let length = 1; length < streamed.length; length++)
      expect(zstd(streamed.subarray(0, length), 1 << 20)).toBe("corrupt");
    expect(zstd(Buffer.concat([streamed, Uint8Array.of(0)]), 1 << 20)).toBe("corrupt");
  });

  test("keeps its bytes when the next one is decompressed", () => {
    const first = zstd(streamed, 1 << 20);
    zstd(Uint8Array.of(...streamed.subarray(0, 6), 0x03, 0x80, 0, 7), 1 << 20);
    expect(Buffer.from(first).toString()).toBe(PLAIN);
  });

  test("that expands without end is stopped at the limit", () => {
    const run = (isLast: number) => Uint8Array.of(0x02 | isLast, 0, 0x10, 7);
    const gigabyte = [streamed.subarray(0, 6), ...Array(8000).fill(run(0)), run(1)];
    expect(zstd(Buffer.concat(gigabyte), 1 << 20)).toBe("too-large");
  });
});
