import { expect, test } from "vitest";
import { useNativeCrc32c } from "../../src/adapters/native-crc32c.ts";
import { crc32c, useForLongInputs } from "../../src/core/base/encoding/crc32c.ts";

test("the native checksum equals that of the tables at any alignment and length", () => {
  const bytes = Uint8Array.from({ length: 100_000 }, (_, at) => (at * at) % 251).subarray(3);
  const checksums = () =>
    Array.from({ length: 300 }, (_, n) => crc32c(bytes, n * 14_000_000, n, 1000 + n * n));
  useForLongInputs(null);
  const expected = checksums();
  useNativeCrc32c();
  expect(checksums()).toEqual(expected);
});
