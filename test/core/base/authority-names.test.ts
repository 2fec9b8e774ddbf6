// Names of certificate authorities with their keys.

import { expect, test } from "vitest";

import { authorityOf, signerOf } from "../../../src/core/base/authority-names.ts";

const bytes = (hex: string) => ({
  raw: Uint8Array.from(Buffer.from(hex.replace(/ /g, ""), "hex")),
});
const KEY = "00112233445566778899aabbccddeeff00112233";

test("a certificate and its authority name the same key", () => {
  const signed = bytes(`3082 06 03 55 1d 23 04 18 30 16 80 14 ${KEY} 30`);
  const own = bytes(`3082 06 03 55 1d 0e 04 16 04 14 ${KEY} 30`);
  expect(signerOf("A", signed)).toBe("A (key 0011223344556677)");
  expect(authorityOf("A", own)).toBe(signerOf("A", signed));
});

test("an incomplete certificate gives the name alone or a shorter key", () => {
  const whole = bytes(`06 03 55 1d 23 04 18 30 16 80 14 ${KEY}`).raw;
  expect(signerOf("A", { raw: new Uint8Array(0) })).toBe("A");
  for (let length = 0; length < whole.length; length++) {
    expect(signerOf("A", { raw: whole.subarray(0, length) })).toMatch(/^A(?: \(key [0-9a-f]*\))?$/);
  }
});
