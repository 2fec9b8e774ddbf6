// Records leave as the JSON that JSON.stringify would give, in pieces of a bounded size.

import { Writable } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { RecordWriter } from "../../../src/adapters/rest/record-writer.ts";
import type { Format } from "../../../src/adapters/rest/rest-requests.ts";

/** A response whose client takes one piece in each turn of the event loop. */
function slowResponse(format: Format = "base64") {
  const pieces: Buffer[] = [];
  const headers = new Map<string, unknown>();
  const held: number[] = [];
  const response = new Writable({
    write(piece, _, done) {
      pieces.push(piece);
      held.push(this.writableLength);
      setImmediate(done);
    },
  });
  Object.assign(response, { setHeader: headers.set.bind(headers) });
  const text = async () => {
    if (!response.writableFinished) await new Promise((resolve) => response.on("finish", resolve));
    return Buffer.concat(pieces).toString();
  };
  const writer = new RecordWriter(response as never, { responses: null } as never, format);
  return { writer, response, headers, held, text };
}

const asJson = (record: object) =>
  JSON.parse(
    JSON.stringify(record, (_, value) => (value instanceof Uint8Array ? value.toBase64() : value)),
  );

test("any record has the same JSON alone and as a line", async () => {
  const [value, isNull] = [fc.uint8Array(), fc.boolean()];
  const header = fc.record(
    { name: fc.string({ unit: "binary" }), value, isNull },
    { requiredKeys: ["name", "value"] },
  );
  const [offset, headers] = [fc.maxSafeNat(), fc.array(header, { minLength: 1 })];
  const record = fc.record(
    { value, offset, timestampMs: offset, key: value, headers, isNull, createdMs: offset },
    { requiredKeys: ["value", "offset", "timestampMs"] },
  );
  await fc.assert(
    fc.property(record, async (record) => {
      const [alone, lines] = [slowResponse(), slowResponse()];
      await alone.writer.answer(record);
      expect(JSON.parse(await alone.text())).toEqual({ record: asJson(record) });
      expect(alone.headers.get("content-length")).toBe(Buffer.byteLength(await alone.text()));
      await lines.writer.writeLines([record, record]);
      lines.response.end();
      const parsed = (await lines.text()).split("\n").map((line) => line && JSON.parse(line));
      expect(parsed).toEqual([asJson(record), asJson(record), ""]);
    }),
  );
});

const large = {
  value: new Uint8Array(5_000_001).map((_, at) => at % 251),
  offset: 0,
  timestampMs: 0,
};

test("a large record waits for its client piece by piece", async () => {
  const { writer, held, headers, text } = slowResponse();
  await writer.answer(large);
  expect((await text()) === `${JSON.stringify({ record: asJson(large) })}\n`).toBe(true);
  expect(headers.get("content-length")).toBe((await text()).length);
  expect(Math.max(...held)).toBeLessThan(600_000);
});

test.each(["text", "json"] as const)(
  "so does a large one as %s, with whole characters",
  async (format) => {
    const { writer, held, text } = slowResponse(format);
    const value = ["é\u0001€😀".repeat(300_000)];
    const stored = JSON.stringify(value, null, 1);
    await writer.answer({ ...large, value: Buffer.from(stored) });
    const got = JSON.parse(await text()).record.value;
    expect(format === "text" ? got === stored : got[0] === value[0]).toBe(true);
    expect(Math.max(...held)).toBeLessThan(600_000);
  },
);

test("the writing ends when the client has gone", async () => {
  const { writer, response } = slowResponse();
  const writing = writer.writeLines([large]);
  response.destroy();
  await expect(writing).resolves.toBeUndefined();
});
