// A text that becomes records and then a text again has the same bytes.

import * as fc from "fast-check";
import { expect, test } from "vitest";

import { type Destination, formatterOf } from "../../src/cli/records/record-output.ts";
import { headersOf, type Line, LineSplitter } from "../../src/terminal/lines.ts";

function split(chunks: readonly Uint8Array[], bytesMax = 1 << 20): Line[] {
  const splitter = new LineSplitter(bytesMax);
  const lines = chunks.flatMap((chunk) => splitter.push(chunk));
  const last = splitter.finish();
  return last === null ? lines : [...lines, last];
}

/** What `cairn consume` writes for the records of these lines. */
function join(lines: readonly Line[], destination: Destination = "file"): Buffer {
  const [format, pieces] = [formatterOf({}, destination), [] as Uint8Array[]];
  for (const line of lines) {
    const record = { value: line.bytes, headers: headersOf(line) };
    format(record as never, { add: (piece) => pieces.push(piece) });
  }
  return Buffer.concat(pieces);
}

test("the splitter returns the original bytes, however they were cut into chunks", async () => {
  // No 0xff, with which text in UTF-16 begins.
  const byte = fc.oneof(fc.constantFrom(0x0a, 0x0d), fc.integer({ min: 0, max: 254 }));
  const chunk = fc.array(byte, { maxLength: 20 }).map((bytes) => Uint8Array.from(bytes));
  await fc.assert(
    fc.property(fc.array(chunk), (chunks) => {
      const text = Buffer.concat(chunks);
      const isOldMac = !text.includes(0x0a) && text.indexOf(0x0d) !== text.lastIndexOf(0x0d);
      if (isOldMac) expect(() => split(chunks)).toThrow("end with carriage returns");
      else expect(join(split(chunks))).toEqual(text);
    }),
  );
});

test("lines are counted as by wc, and one more for a last line without newline", () => {
  const count = (text: string) => split([Buffer.from(text)]).length;
  expect(count("")).toBe(0);
  expect(count("\n")).toBe(1);
  expect(count("a\n\nb\n")).toBe(3);
  expect(count("a\n\nb")).toBe(3);
  expect(count("ä\r\n\0\n")).toBe(2);
});

test("records of a Windows file have neither its line ends nor its byte order mark", () => {
  const text = Buffer.from('\ufeff{"a":1}\r\n\r\nx\ry\r\nend\r');
  for (const chunks of [[text], [...text].map((byte) => Uint8Array.of(byte))]) {
    const lines = split(chunks);
    const values = lines.map(({ bytes }) => Buffer.from(bytes).toString());
    expect(values).toEqual(['{"a":1}', "", "x\ry", "end\r"]);
    expect(join(lines)).toEqual(text);
  }
});

test("text in UTF-16 is refused with the command that converts it", () => {
  const text = Buffer.from("\ufeffone\r\ntwo\r\n", "utf16le");
  for (const bytes of [text, Buffer.from(text).swap16()]) {
    expect(() => split([bytes])).toThrow("is in UTF-16: `iconv -f utf-16 -t utf-8` converts it");
  }
});

test("only a last line without newline has a header", () => {
  const lines = split([Buffer.from("a\nb")]);
  expect(lines.map(headersOf).map((headers) => headers.length)).toEqual([0, 1]);
});

test.each([
  ["file", "\ufeff12\n34\r\n56\n\n78"],
  ["stream", "12\n34\r\n56\n\n78\n"],
  ["terminal", "12\n34\r\n56\n\n78\n"],
] as const)("the records of several texts each end their line in a %s", (destination, expected) => {
  const texts = ["\ufeff12", "\ufeff34\r\n56", "", "\n", "78"];
  const lines = texts.flatMap((text) => split([Buffer.from(text)]));
  expect(join(lines, destination).toString()).toBe(expected);
});

test("the splitter refuses a line that is too long before it buffers it, and names it", () => {
  const splitter = new LineSplitter(4);
  expect(splitter.push(Buffer.from("1234\n12"))).toHaveLength(1);
  expect(() => splitter.push(Buffer.from("345"))).toThrow("line 2 is longer than 4 bytes");
  expect(() => split([Buffer.from("12345\n")], 4)).toThrow("line 1 is longer than 4 bytes");
  try {
    new LineSplitter(4).push(Buffer.from("a\nb\n12345\n"));
    expect.unreachable();
  } catch (error) {
    expect(error).toMatchObject({ line: 3, before: [{ end: "lf" }, { end: "lf" }] });
  }
});
