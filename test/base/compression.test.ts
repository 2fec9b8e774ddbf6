// The decompressors, with samples that the Python package cramjam compressed, whole and mutated.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { Prng } from "../../src/base/prng.ts";
import { unlz4 } from "../../src/entries/compression/lz4.ts";
import { unsnappy } from "../../src/entries/compression/snappy.ts";
import { decompress } from "../../src/entries/compression/streams.ts";
import { unzstd } from "../../src/entries/compression/zstd.ts";
import { cases } from "../effort.ts";

const SAMPLES: Record<string, string> = JSON.parse(
  readFileSync(new URL("compressed-samples.json", import.meta.url), "utf8"),
);
const ROWS = Array.from({ length: 120 }, (_, n) => `{"id":${(n * n) % 997},"user":"u${n % 13}"}`);
const PLAIN = ROWS.join("") + "x".repeat(3000);

describe.each([
  ["snappy", unsnappy],
  ["snappy in chunks", unsnappy],
  ["lz4", unlz4],
  ["zstd level 1", unzstd],
  ["zstd level 19", unzstd],
])("%s", (name, decompressor) => {
  const packed = Buffer.from(SAMPLES[name] ?? "", "base64");

  test("is decompressed up to exactly its limit", () => {
    expect(Buffer.from(decompress(decompressor, packed, PLAIN.length)).toString()).toBe(PLAIN);
    expect(decompress(decompressor, packed, PLAIN.length - 1)).toBe("too-large");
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
      const plain = decompress(decompressor, bytes, 8192);
      if (typeof plain === "string") refused++;
      else expect(plain.buffer.byteLength).toBeLessThanOrEqual(8192);
    }
    expect(refused).toBeGreaterThan(1000);
  });
});
