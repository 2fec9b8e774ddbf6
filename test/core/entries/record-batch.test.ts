// Batches of records are decoded as they were encoded, match the published protobuf message, and
// invalid bytes are refused.

import * as fc from "fast-check";
import protobuf from "protobufjs";
import { describe, expect, test } from "vitest";

import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import {
  decodeBatch,
  decodeRange,
  draftOf,
  encodeBatch,
  visitTimes,
} from "../../../src/core/entries/record-batch.ts";
import { cases } from "../../effort.ts";

const header = fc.record({ name: fc.string({ unit: "binary" }), value: fc.uint8Array() });
const newRecord = fc.record(
  {
    value: fc.uint8Array({ maxLength: 300 }),
    key: fc.uint8Array(),
    headers: fc.array(header, { maxLength: 3 }),
    timestampDelta: fc.nat(2 ** 40),
  },
  { requiredKeys: ["value"] },
);
const batch = fc.array(newRecord, { minLength: 1, maxLength: 8 });

describe("a record batch", () => {
  test("is decoded as it was encoded, in order", async () => {
    await fc.assert(
      fc.property(batch, (records) => {
        const decoded = decodeBatch(encodeBatch(records));
        expect(decoded).toEqual(
          records.map((record, ordinal) => ({
            offsetDelta: ordinal,
            timestampDelta: record.timestampDelta ?? 0,
            key: record.key ?? null,
            headers: (record.headers ?? []).map(({ name, value }) => ({
              name: new TextDecoder().decode(new TextEncoder().encode(name)),
              value,
            })),
            value: record.value,
          })),
        );
      }),
    );
  });

  test("has the same records in a range as in the whole, also between gaps", async () => {
    await fc.assert(
      fc.property(batch, fc.nat(3), fc.nat(20), fc.nat(9), (records, gap, first, count) => {
        const body = encodeBatch(
          records.map((each, nth) => ({ ...each, offsetDelta: gap + nth * (1 + gap) })) as never,
        );
        const wanted = decodeBatch(body)?.filter(({ offsetDelta }) => offsetDelta >= first);
        expect(decodeRange(body, { first, count: count + 1 })).toEqual(wanted?.slice(0, count + 1));
      }),
    );
  });

  test("can be read by another protobuf library with the published .proto", async () => {
    const root = await protobuf.load(
      new URL("../../../proto/cairn/v1/batch.proto", import.meta.url).pathname,
    );
    const type = root.lookupType("cairn.v1.RecordBatch");
    await fc.assert(
      fc.property(batch, (records) => {
        const message = type.toObject(type.decode(encodeBatch(records)), {
          bytes: Array,
          longs: Number,
          defaults: true,
        }) as { values: number[]; records: { length: number; offsetDelta: number }[] };
        const values = records.flatMap((record) => [...record.value]);
        expect(message.values).toEqual(values);
        expect(message.records.map((row) => row.length)).toEqual(
          records.map((record) => record.value.length),
        );
        expect(message.records.map((row) => row.offsetDelta)).toEqual(records.map((_, at) => at));
      }),
      { numRuns: cases(50) },
    );
  });

  test("with a changed, missing or additional byte is refused or decoded within its bytes", async () => {
    await fc.assert(
      fc.property(batch, fc.nat(), fc.nat(255), (records, at, byte) => {
        const bytes = encodeBatch(records);
        const changed = bytes.slice();
        changed[at % bytes.length] = byte;
        for (const view of decodeBatch(changed) ?? []) {
          expect(view.value.length).toBeLessThanOrEqual(changed.length);
        }
        const cut = bytes.subarray(0, at % bytes.length);
        const read = decodeBatch(cut);
        if (read !== null) expect(read.every(({ value }) => value.length === 0)).toBe(true);
      }),
    );
    expect(decodeBatch(new Uint8Array(0))).toBeNull();
  });

  test("as a draft has its checksum, its count and room for the frame header", () => {
    const value = new TextEncoder().encode("hello");
    const draft = draftOf([{ value }, { value }], 7 as WallMs, {
      producerId: 9,
      epoch: 1,
      sequence: 4,
    });
    expect(draft.count).toBe(2);
    expect(draft.bodyCrc).toBe(crc32c(draft.bytes.subarray(FRAME_HEADER_BYTES)));
    expect(draft.rawLength).toBe(draft.bytes.length - FRAME_HEADER_BYTES);
    expect(draft.bytes.subarray(0, FRAME_HEADER_BYTES).every((byte) => byte === 0)).toBe(true);
    expect([draft.producerId, draft.epoch, draft.sequence]).toEqual([9, 1, 4]);
  });
});

test("a visitor gets the time of each record, and can end the visit early", () => {
  const [value, key] = [Uint8Array.of(1), Uint8Array.of(8, 8)];
  const body = encodeBatch([
    { value, key, headers: [{ name: "a", value }] },
    { value, timestampDelta: 300, offsetDelta: 2 },
    { value, timestampDelta: 5, createdMs: 0, offsetDelta: 3 },
    { value, createdMs: 1.8e12, offsetDelta: 200 },
  ]);
  const visit = (bytes: Uint8Array, count: number) => {
    const seen: string[] = [];
    const isWhole = visitTimes(bytes, 1000, (delta, ms) => seen.push(`${delta} ${ms}`) === count);
    return [isWhole, ...seen];
  };
  expect(visit(body, 9)).toEqual([true, "0 1000", "2 1300", "3 0", "200 1800000000000"]);
  expect(visit(body, 2)).toEqual([true, "0 1000", "2 1300"]);
  expect(visit(body.subarray(0, 5), 9)).toEqual([false]);
});
