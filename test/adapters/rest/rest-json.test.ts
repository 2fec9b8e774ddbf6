// Bodies are validated and divided without building their values.

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { parseAppendBody } from "../../../src/adapters/rest/rest-json.ts";
import { APPEND_RECORDS_MAX } from "../../../src/api/proto/cairn-append.ts";
import { withoutPauses } from "../../../src/core/state/steps.ts";
import { isJson, parseScalar, splitArray, splitObject } from "../../../src/terminal/json-text.ts";

const parse = (text: string) => withoutPauses(parseAppendBody(Buffer.from(text), "base64"));
const parseHeaders = (headers: string) => parse(`{"record":{"headers":${headers}}}`);

test.for([
  "[".repeat(100_000) + "]".repeat(100_000),
  `[${"[],".repeat(100_000)}[]]`,
  `[${"{},".repeat(100_000)}{}]`,
])("countless arrays or objects are not built: %#", (headers) => {
  using spy = vi.spyOn(JSON, "parse");
  expect(parseHeaders(headers)).toMatchObject({ code: "malformed" });
  expect(spy.mock.calls.filter(([text]) => text.length > 100)).toEqual([]);
});

test("a record may have the most headers, and brackets and quotes in their names", () => {
  const headers = Array(APPEND_RECORDS_MAX).fill({ name: '\\"[{' });
  expect(parseHeaders(JSON.stringify(headers))).toHaveProperty(
    "records.0.headers.length",
    APPEND_RECORDS_MAX,
  );
});

test("a body may begin with a byte order mark", () => {
  expect(parse('\ufeff {"record":{}}')).toHaveProperty("records");
});

const texts = fc
  .tuple(fc.jsonValue({ maxDepth: 3 }), fc.constantFrom("", " ", "\r\t"))
  .map(([value, space]) => JSON.stringify(value, null, space));

test("a text is JSON exactly if JSON.parse takes it", async () => {
  const inserted = fc.string({ unit: fc.constantFrom(...'[]{}",:\\u01-.e \n\x01'), maxLength: 2 });
  const edited = fc.tuple(texts, fc.nat(), fc.nat(2), inserted).map(([text, at, cut, more]) => {
    const place = at % (text.length + 1);
    return text.slice(0, place) + more + text.slice(place + cut);
  });
  const property = fc.property(edited, (text) => {
    let isParsed = true;
    try {
      JSON.parse(text);
    } catch {
      isParsed = false;
    }
    expect(isJson(Buffer.from(text))).toBe(isParsed);
  });
  await fc.assert(property, { numRuns: 3000 });
});

test("the parts of a value are those that JSON.parse finds", async () => {
  const rebuild = (json: Buffer): unknown => {
    const [items, members] = [splitArray(json), splitObject(json)];
    if (items !== null) return Array.from(items, rebuild);
    if (members === null) return JSON.parse(`${json}`);
    return Object.fromEntries(Array.from(members, ([name, value]) => [name, rebuild(value)]));
  };
  await fc.assert(
    fc.property(texts, (text) => {
      expect(rebuild(Buffer.from(text))).toEqual(JSON.parse(text));
    }),
  );
});

test("a long string ends at its own quote, whatever escapes it has", async () => {
  const piece = fc.constantFrom('"', "\\", "\\\\\\", "x", "x".repeat(23), "x".repeat(60), "é");
  const strings = fc.array(fc.array(piece, { maxLength: 40 }).map((pieces) => pieces.join("")));
  const property = fc.property(strings, (list) => {
    const items = splitArray(Buffer.from(JSON.stringify(list))) ?? [];
    expect(Array.from(items, parseScalar)).toEqual(list);
  });
  await fc.assert(property, { numRuns: 500 });
});

test.each([
  ["QUJD", true],
  ["QR==", true],
  ["", true],
  ["QUI", false],
  ["QU-_", false],
  ["QU D", false],
  ["QQ==QQ==", false],
  ["\u0141UJD", false],
])("whether %j is base64: %s", (value, isValid) => {
  expect("records" in parse(JSON.stringify({ record: { value, format: "base64" } }))).toBe(isValid);
});
