// The hashes are those of the tests of Apache Kafka's UtilsTest.

import { expect, it } from "vitest";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { murmur2, partitionOfKey } from "../../../src/core/base/partitioner.ts";

it.each([
  ["21", -973932308],
  ["foobar", -790332482],
  ["a-little-bit-long-string", -985981536],
  ["a-little-bit-longer-string", -1486304829],
  ["lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971],
  ["abc", 479470107],
])("hashes %s as Kafka does", (key, hash) => {
  expect(murmur2(encodeUtf8(key))).toBe(hash);
});

it("names a partition of the topic", () => {
  expect(partitionOfKey(encodeUtf8("21"), 3)).toBe((-973932308 & 0x7fff_ffff) % 3);
  expect(partitionOfKey(new Uint8Array(0), 1)).toBe(0);
});
