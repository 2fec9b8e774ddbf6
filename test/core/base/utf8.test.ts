// UTF-8, compared with TextEncoder and TextDecoder.

import * as fc from "fast-check";
import { expect, test } from "vitest";

import { decodeUtf8, encodeUtf8, utf8Length } from "../../../src/core/base/encoding/utf8.ts";
import { FieldWriter } from "../../../src/core/base/encoding/varint.ts";
import { cases } from "../../effort.ts";

test("any string is encoded as by TextEncoder, and decoded again", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "binary" }), (text) => {
      expect(encodeUtf8(text)).toEqual(new TextEncoder().encode(text));
      expect(utf8Length(text)).toBe(new TextEncoder().encode(text).length);
      expect(decodeUtf8(encodeUtf8(text))).toBe(text);
    }),
  );
});

test("bytes are decoded exactly if TextDecoder decodes them", async () => {
  const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const decodeStrictly = (bytes: Uint8Array): string | null => {
    try {
      return strict.decode(bytes);
    } catch {
      return null;
    }
  };
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 6 }), (bytes) => {
      expect(decodeUtf8(bytes)).toBe(decodeStrictly(bytes));
    }),
    { numRuns: cases(3000) },
  );
});

test("a text field has the bytes of its UTF-8, whatever comes before and after it", async () => {
  const ascii = fc.string({ maxLength: 300, size: "max" });
  const mixed = fc
    .tuple(ascii, fc.constantFrom("", "é", "😀", "\ud800"))
    .map((all) => all.join(""));
  await fc.assert(
    fc.property(fc.array(mixed), (texts) => {
      const [direct, encoded] = [new FieldWriter(), new FieldWriter()];
      for (const text of texts) {
        direct.text(text);
        encoded.view(new TextEncoder().encode(text));
      }
      expect(direct.written()).toEqual(encoded.written());
    }),
  );
});
