// Where `cairn consume --from` begins, and a record as JSON. test/suites/e2e/dev.test.ts tests reading.

import { expect, test } from "vitest";
import { placeOf } from "../../src/terminal/notation/place.ts";
import { jsonOf } from "../../src/terminal/notation/record-json.ts";

const now = Date.parse("2026-01-31T12:00:00Z");

test.each([
  [undefined, "begin"],
  ["begin", "begin"],
  ["end", "end"],
  ["0", 0],
  ["350", 350],
  ["10m", new Date("2026-01-31T11:50:00Z")],
  ["2d", new Date("2026-01-29T12:00:00Z")],
  ["2026-01-31T11:59:59Z", new Date("2026-01-31T11:59:59Z")],
  ["2028-02-29T23:00-05:00", new Date("2028-03-01T04:00:00Z")],
  ["2026-01-31", new Date("2026-01-31T00:00:00Z")],
])("--from %s begins there", (text, place) => {
  expect(placeOf(text, now)).toEqual(place);
});

test.each([
  "-5",
  "1.5",
  "yesterday",
  "10y",
  "2026-13-01",
  "2027-02-31",
  "2027-02-29 12:00",
  "2026-04-31T00:00Z",
  "99999999999999999",
  "",
])("--from %j is refused with the possible values", (text) => {
  expect(() => placeOf(text, now)).toThrow(/expected an offset, `begin`, `end`, a time \(2026/);
});

test("a record has its time in JSON, even if it is impossibly late", () => {
  const record = { offset: 7, timestampMs: now, value: Buffer.from("v") };
  expect(JSON.parse(jsonOf(record))).toEqual({
    offset: 7,
    time: "2026-01-31T12:00:00.000Z",
    value: "v",
  });
  const late = JSON.parse(jsonOf({ ...record, timestampMs: Number.MAX_SAFE_INTEGER }));
  expect(late.time).toBe("+275760-09-13T00:00:00.000Z");
});
