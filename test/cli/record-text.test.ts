// Records as `cairn produce` reads them and `cairn consume` writes them.

import * as fc from "fast-check";
import { expect, test } from "vitest";

import { type InputFlags, parserOf } from "../../src/cli/records/record-input.ts";
import {
  type Destination,
  type FormatFlags,
  formatterOf,
} from "../../src/cli/records/record-output.ts";
import { LineSplitter } from "../../src/terminal/lines.ts";

const parsed = (flags: InputFlags, text: string) =>
  new LineSplitter(1e6).push(Buffer.from(text)).map(parserOf(flags));

function written(flags: FormatFlags, records: unknown[], destination: Destination = "file") {
  const pieces: Uint8Array[] = [];
  for (const record of records) {
    const read = { offset: 7, timestampMs: 9, ...(record as object) };
    formatterOf(flags, destination)(read as never, { add: (piece) => pieces.push(piece) });
  }
  return Buffer.concat(pieces).toString();
}

test("JSON carries any key, value and headers there and back", async () => {
  const bytes = fc.oneof(fc.uint8Array(), fc.string()).map((each) => Buffer.from(each));
  const headers = fc.array(fc.record({ name: fc.string(), value: bytes }), { minLength: 1 });
  const records = fc.record({ key: bytes, value: bytes, headers }, { requiredKeys: ["value"] });
  await fc.assert(
    fc.property(records, (record) => {
      expect(parsed({ fromJson: true }, written({ json: true }, [record]))).toEqual([
        { ...record, createdMs: 9 },
      ]);
    }),
  );
});

test.each([
  "{",
  "null",
  '{"value":1}',
  '{"base64":"?"}',
  '{"value":"","id":1}',
  '{"value":"","key":1}',
  '{"value":"","time":"1"}',
  '{"value":"","time":"2027-02-31T12:00:00Z"}',
  '{"value":"","time":"2026-01-31T12:00:00"}',
  '{"value":"","time":"2026-01-31 12:00:00"}',
  '{"value":"","time":"2026-01-31 12:00:00+1"}',
  '{"value":"","partition":-1}',
  '{"value":"","headers":{"a":1}}',
  '{"value":"\\ud800"}',
  '{"value":"","key":"\\ud800"}',
  '{"value":"","headers":{"\\ud800":""}}',
  '{"value":"","headers":[{"name":"a","value":"\\ud800"}]}',
])("%s is no record", (line) => {
  expect(parsed({ fromJson: true }, `${line}\n`)).toEqual([expect.any(String)]);
});

test.each([
  "2026-01-31T12:00:00Z",
  "2026-01-31 12:00:00Z",
  "2026-01-31T13:00:00+0100",
  "2026-01-31 13:00:00.000000+01",
  "2026-01-31 06:30:00 -0530",
  "2026-01-31 12:00:00 UTC",
])("%s is a time", (time) => {
  expect(parsed({ fromJson: true }, `${JSON.stringify({ value: "", time })}\n`)).toMatchObject([
    { createdMs: Date.UTC(2026, 0, 31, 12) },
  ]);
});

test("a terminal gets a record's control characters as text, in every form of output", () => {
  const text = "a\u001b[2K\u009b\r\u202e";
  const shown = "a\\u001b[2K\\u009b\\r\\u202e";
  const bytes = Buffer.from(text);
  const record = { key: bytes, value: bytes, headers: [{ name: text, value: bytes }] };
  const atTerminal = (flags: FormatFlags) => written(flags, [record], "terminal");
  expect(atTerminal({ keySeparator: "\\t" })).toBe(`${shown}\t${shown}\n`);
  expect(atTerminal({ format: "\\x1b[1m%k %h %s" })).toBe(
    `\u001b[1m${shown} ${shown}=${shown} ${shown}`,
  );
  expect(atTerminal({ json: true })).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(atTerminal({ json: true }))).toMatchObject({ key: text, value: text });
  expect(written({}, [record], "stream")).toBe(`${text}\n`);
});

test("JSON may have an object as its value, a map of headers, or the form of kcat -J", () => {
  const value = '{"id": 9007199254740993, "value": ["}", {"a": "\\""}]}';
  const lines = [
    `{"headers":{"a":"b","c":null},"value":${value},"key":"value"}`,
    '{"topic":"t","partition":0,"offset":4,"tstype":"create","ts":17,"broker":1,"headers":["a","b","c",null],"key":"value","payload":null}',
  ];
  const headers = [
    { name: "a", value: Buffer.from("b") },
    { name: "c", value: Buffer.from(""), isNull: true },
  ];
  const key = Buffer.from("value");
  expect(parsed({ fromJson: true }, `${lines.join("\n")}\n`)).toEqual([
    { key, value: Buffer.from(value), headers },
    { key, value: Buffer.from(""), isNull: true, createdMs: 17, headers, partition: 0 },
  ]);
  for (const line of ["[", '[{"value":"a"}]'])
    expect(parsed({ fromJson: true }, `${line}\n`)).toEqual([expect.stringContaining("jq -c")]);
});

test("a map of headers may repeat a name", () => {
  const [record] = parsed({ fromJson: true }, '{"value":"","headers":{"h":"1","2":"","h":"3"}}\n');
  const headers = ["h=1", "2=", "h=3"].map((pair) => ({
    name: pair[0],
    value: Buffer.from(pair.slice(2)),
  }));
  expect(record).toMatchObject({ headers });
});

test.each(["\\t", "\\x09", "\t"])(
  "a file from Windows with the separator %j comes back",
  (keySeparator) => {
    const text = "\ufeffann\tpaid\tin full\r\n";
    const [record, blank] = parsed({ keySeparator }, `${text}\r\n`);
    expect([record, blank]).toMatchObject([{ key: Buffer.from("ann") }, null]);
    expect(written({ keySeparator }, [record])).toBe(text);
  },
);

test("a format shows the key and headers of the flags", () => {
  const records = parsed({ key: "k", header: ["a=1=2", "b="] }, "v\n");
  expect(written({ format: "%t/%p@%o %T %k %h %s%%\\n" }, records)).toBe(
    "default/0@7 9 k a=1=2,b= v%\n",
  );
  for (const format of ["json", "%z", "%s%"])
    expect(() => formatterOf({ format }, "file")).toThrow("--format");
  expect(() => parserOf({ header: ["a"] })).toThrow("--header");
});

test("a line of spaces is skipped, unless a line is nothing but a value", () => {
  expect(parsed({ fromJson: true }, " \t\r\n")).toEqual([null]);
  expect(parsed({ keySeparator: ":" }, "  \n")).toEqual([null]);
  expect(parsed({}, "  \n")).toMatchObject([{ value: Buffer.from("  ") }]);
});
