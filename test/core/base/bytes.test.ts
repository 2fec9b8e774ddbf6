// Integers as bytes, with and without a DataView.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  getU64,
  putHex,
  putU64,
  readU32,
  readU64,
  viewOf,
  writeU16,
  writeU32,
  writeU64,
} from "../../../src/core/base/encoding/bytes.ts";

test("a number written without a DataView has the same bytes as with one", async () => {
  const property = fc.property(fc.maxSafeNat(), fc.nat(5), (number, at) => {
    const [plain, viewed] = [new Uint8Array(16), new Uint8Array(16)];
    writeU64(plain, at, number);
    putU64(viewOf(viewed), at, number);
    expect(plain).toEqual(viewed);
    expect(getU64(viewOf(plain), at)).toBe(number);
    expect(readU64(plain, at)).toBe(number);
    writeU32(plain, at, number % 2 ** 32);
    viewOf(viewed).setUint32(at, number % 2 ** 32);
    expect(plain).toEqual(viewed);
    expect(readU32(plain, at)).toBe(number % 2 ** 32);
    writeU16(plain, at, number % 2 ** 16);
    viewOf(viewed).setUint16(at, number % 2 ** 16);
    expect(plain).toEqual(viewed);
  });
  await fc.assert(property, { seed: 1 });
});

test("hex digits are the bytes they stand for", async () => {
  const property = fc.property(fc.uint8Array({ maxLength: 32 }), (bytes) => {
    const written = new Uint8Array(bytes.length + 2);
    putHex(written, 1, Buffer.from(bytes).toString("hex"));
    expect(written).toEqual(Uint8Array.of(0, ...bytes, 0));
  });
  await fc.assert(property, { seed: 1 });
});
