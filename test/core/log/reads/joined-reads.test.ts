import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { findBrokenBound, findDifference } from "../../../../sim/checks/answers/joined-batches.ts";
import { SIM_PACKING } from "../../../../sim/clients/sim-packing.ts";
import { splitJoined } from "../../../../sim/cluster/requests.ts";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  KAFKA_CODEC,
} from "../../../../src/core/entries/entry.ts";
import { joinEntries } from "../../../../src/core/entries/joining/join.ts";
import type {
  FetchedBatch,
  JoinedBatch,
  JoinFormat,
} from "../../../../src/core/entries/joining/joined-batch.ts";
import { encodeKafkaBody, readKafkaRecords } from "../../../../src/core/entries/kafka-batch.ts";
import { CREATED_MS_MAX, encodeBatch } from "../../../../src/core/entries/record-batch.ts";
import {
  compactedFrame,
  decodeFrame,
  FRAME_LIMITS,
  sealFrame,
} from "../../../../src/core/log/format/frame.ts";
import { RowBatch } from "../../../../src/core/log/reads/row-batch.ts";
import type { Row } from "../../../../src/core/log/reads/tables.ts";

const FORMATS = ["kafka", "cairn"] as const;
const NOW = 1_700_000_000_000;

interface Batch {
  body: Uint8Array;
  count: number;
  codec: number;
  /** Bytes of something else that follow the frame. */
  gap?: number;
  skips?: number;
  head?: object;
}

const decoded = (frame: Uint8Array) =>
  (decodeFrame(frame, 0, FRAME_LIMITS) as { entry: Entry }).entry;

function fileOf(batches: readonly Batch[]) {
  let [offset, position] = [2 ** 32 - 3, 0];
  const rows: Row[] = [];
  const parts: Uint8Array[] = [];
  const entries = batches.map(({ body, count, codec, gap = 0, skips = 0, head }, nth) => {
    offset += skips;
    const place = {
      index: 3 * nth + 1,
      term: 2,
      prevTerm: 2,
      offset: 0,
      count: 0,
      timestamp: NOW + 90 * nth,
    };
    const content = {
      codec,
      bodyLength: body.length,
      rawLength: body.length,
      bodyCrc: crc32c(body),
    };
    const producer = { producerId: 5, epoch: 0, sequence: nth };
    const all = {
      kind: "topic-records",
      critical: true,
      partition: { id: 7, offset, count },
      ...place,
      ...content,
      ...producer,
      ...head,
    } as EntryHead;
    const sealed = sealFrame(all, concat([new Uint8Array(FRAME_HEADER_BYTES), body]));
    const frame = all.isCompacted ? compactedFrame(sealed, 0, body) : sealed;
    offset += count;
    rows.push({ index: all.index, endOffset: offset, position, length: frame.length } as Row);
    parts.push(frame, new Uint8Array(gap).fill(0xa5));
    position += frame.length + gap;
    return decoded(frame);
  });
  return { entries, rows, bytes: concat(parts) };
}

function read({ rows, bytes }: { rows: Row[]; bytes: Uint8Array }, format?: JoinFormat) {
  const batch = new RowBatch(null, 160, format);
  for (const row of rows) batch.add(row);
  return batch.decode(freeze(bytes), FRAME_LIMITS);
}

const sizesOf = (batches: readonly FetchedBatch[]) =>
  batches.map((each) => (each.kind === "joined" ? each.entryCount : 1));

/** Joins from the disk and from memory. Returns the entries in each batch. */
function joinAs(format: JoinFormat, batches: readonly Batch[]): number[] {
  const file = fileOf(batches);
  const results = [read(file, format), joinEntries(file.entries, format)];
  for (const result of results) {
    expect(splitJoined(result).map(({ index }) => index)).toEqual(
      file.rows.map(({ index }) => index),
    );
    expect(sizesOf(result)).toEqual(sizesOf(results[0] ?? []));
    for (const batch of result)
      if (batch.kind === "joined")
        expect(findDifference(batch) ?? findBrokenBound(batch)).toBeNull();
  }
  return sizesOf(results[0] ?? []);
}

/** For batches that both formats join alike. */
function joinAll(batches: readonly Batch[]): number[] {
  const sizes = joinAs("kafka", batches);
  expect(joinAs("cairn", batches)).toEqual(sizes);
  return sizes;
}

type Fields = {
  key: Uint8Array | null;
  value: Uint8Array | null;
  time: number | null;
  headers: { name: string; value: Uint8Array | null }[];
};
const EMPTY = new Uint8Array();
const record = (more: Partial<Fields> = {}): Fields => ({
  key: null,
  value: Uint8Array.of(1, 2, 3),
  time: null,
  headers: [],
  ...more,
});

function ofKafka(records: Fields[], head = {}): Batch {
  const all = records.map((each, offsetDelta) => ({
    ...each,
    offsetDelta,
    timestampDelta: (each.time ?? NOW) - NOW,
  }));
  return { body: encodeKafkaBody(all, NOW, head), count: records.length, codec: KAFKA_CODEC };
}

function ofCairn(records: Fields[]): Batch {
  const nullable = (value: Uint8Array | null) =>
    value === null ? { value: EMPTY, isNull: true } : { value };
  const all = records.map(({ key, value, time, headers }, nth) => ({
    ...(value?.length === 0 && nth === 1 && { isNull: false }),
    ...nullable(value),
    ...(key && { key }),
    ...(time === null ? { timestampDelta: nth % 2 } : { createdMs: time }),
    headers: headers.map(({ name, value }) => ({ name, ...nullable(value) })),
  }));
  return { body: encodeBatch(all), count: records.length, codec: 0 };
}

const usual = (count: number) =>
  Array.from({ length: count }, (_, nth) => (nth % 2 ? ofKafka : ofCairn)([record()]));

describe("joined reads", () => {
  it("give both kinds of client the same records as the entries", async () => {
    const bytes = fc.oneof(
      fc.constantFrom(null, EMPTY),
      fc.uint8Array({ maxLength: 140, size: "max" }),
    );
    const time = fc.oneof(
      fc.constantFrom(null, 0, CREATED_MS_MAX),
      fc.integer().map((ms) => NOW + ms),
    );
    const headers = fc.array(fc.record({ name: fc.string(), value: bytes }), { maxLength: 2 });
    const records = fc.array(fc.record({ key: bytes, value: bytes, time, headers }), {
      minLength: 1,
      maxLength: 3,
    });
    const batch = fc
      .tuple(fc.constantFrom(ofKafka, ofCairn), records, fc.constantFrom(0, 1, 3, 4, 7, 103))
      .map(([encode, some, gap]) => ({ ...encode(some), gap }));
    await fc.assert(
      fc.property(fc.array(batch, { minLength: 4 }), (all) => {
        expect(joinAs("cairn", all)).toEqual([all.length]);
        // Kafka's format has a time delta for each record, so these times end its batches.
        joinAs("kafka", all);
      }),
    );
  });

  it("end a Kafka batch before a time delta that needs more than 32 bits", () => {
    const at = (...times: number[]) => times.map((time) => ofKafka([record({ time })]));
    const daily = Array.from({ length: 61 }, (_, day) => NOW + day * 86_400_000);
    expect(joinAs("kafka", at(...daily))).toEqual([25, 25, 11]);
    expect(joinAs("kafka", [...usual(5), ...at(5000), ...usual(4)])).toEqual([5, 1, 4]);
    for (const sign of [1, -1]) {
      expect(joinAs("kafka", [...usual(4), ...at(NOW + sign * (2 ** 31 - 1))])).toEqual([5]);
      expect(joinAs("kafka", [...usual(4), ...at(NOW + sign * 2 ** 31)])).toEqual([4, 1]);
    }
  });

  it("end a batch of either format where the log was quiet for weeks", () => {
    const late = { ...ofCairn([record()]), head: { timestamp: NOW + 2 ** 31 } };
    expect(joinAll([...usual(4), ...Array(5).fill(late)])).toEqual([4, 5]);
  });

  it("leave batches of many short records alone, which joining would enlarge", () => {
    const hundred = ofKafka(Array(100).fill(record()));
    const { body } = hundred;
    // Each batch is a minute later, and its records have no delta of their own.
    const batches = Array.from({ length: 20 }, (_, nth) => ({
      ...hundred,
      body: encodeKafkaBody(
        readKafkaRecords(body, NOW, SIM_PACKING, body.length) ?? [],
        NOW + nth * 60_000,
      ),
    }));
    expect(joinAll(batches)).toEqual(Array(20).fill(1));
  });

  it.each<[string, Partial<Batch>]>([
    ["a transaction's batch", { head: { transaction: "records" } }],
    ["a marker", { head: { transaction: "abort" } }],
    ["a compacted batch", { head: { isCompacted: true } }],
    ["another term", { head: { term: 3 } }],
    ["Cairn's compression", { codec: 1 }],
    ["Kafka's compression", ofKafka([record()], { compression: 1 })],
    ["a large batch", ofCairn([record({ value: new Uint8Array(3000) })])],
  ])("leave %s alone", (_, other) => {
    expect(joinAll([...usual(4), { ...ofCairn([record()]), ...other }, ...usual(5)])).toEqual([
      4, 1, 5,
    ]);
  });

  it.each<[string, Partial<Batch>]>([
    ["after a gap", { skips: 1 }],
    ["where log time was set back", { head: { timestamp: NOW - 1 } }],
  ])("begin a new batch %s", (_, other) => {
    expect(joinAll([...usual(4), { ...ofCairn([record()]), ...other }, ...usual(4)])).toEqual([
      4, 5,
    ]);
  });

  it.each<[string, Batch]>([
    ["no time", ofKafka([record({ time: -1 })])],
    ["a name outside ASCII", ofKafka([record({ headers: [{ name: "ä", value: null }] })])],
    ["an unknown field", { body: Uint8Array.of(0x0a, 2, 0x78, 1, 0x12, 0), count: 1, codec: 0 }],
    ["a wrong count", { ...ofCairn([record()]), count: 2 }],
  ])("end before a record that has %s", (_, other) => {
    expect(joinAll([...usual(3), other])).toEqual([1, 1, 1, 1]);
    expect(joinAll([...usual(4), other, ...usual(5)])).toEqual([4, 1, 5]);
  });

  it("are never wrong about a malformed body whose checksum matches", () => {
    const rich = record({
      key: Uint8Array.of(9),
      headers: [{ name: "h", value: Uint8Array.of(8) }],
    });
    for (const batch of [ofKafka([rich, rich]), ofCairn([rich, rich])])
      for (let at = 0; at < batch.body.length; at++)
        for (const byte of [0, 1, 3, 0x7f, 0xff])
          for (const format of FORMATS)
            joinAs(format, [...usual(3), { ...batch, body: batch.body.with(at, byte) }]);
  });

  it("have room for the records that grow most", () => {
    const empty = Array.from({ length: 220 }, () => record({ value: EMPTY }));
    const headers = Array.from({ length: 900 }, () => ({ name: "", value: null }));
    for (const batch of [ofKafka(empty), ofCairn(empty), ofKafka([record({ headers })])]) {
      // Single records save bytes, which the others then use up.
      const batches = [...usual(500), ...Array(60).fill(batch)];
      for (const format of FORMATS) expect(joinAs(format, batches)[0]).toBeGreaterThan(500);
    }
  });

  describe("end before", () => {
    const file = fileOf(
      usual(5).map((batch, nth) => ({ ...batch, gap: [0, 2, 0, 40, 0][nth] ?? 0 })),
    );
    const flipped = (...bits: number[]) => {
      const bytes = file.bytes.slice();
      for (const bit of bits) bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      return sizesOf(read({ ...file, bytes }, "kafka")).reduce((a, b) => a + b, 0);
    };

    it("a frame with any one wrong bit", () => {
      const bits = Array.from({ length: 8 * file.bytes.length }, (_, bit) => bit);
      const frameOf = (at: number) =>
        file.rows.findIndex(({ position, length }) => at >= position && at < position + length);
      const due = bits.map((bit) => frameOf(bit >> 3)).map((nth) => (nth === -1 ? 5 : nth));
      expect(bits.map((bit) => flipped(bit))).toEqual(due);
    });

    it("a frame with wrong bits in a checksum and in the word that follows it in the copy", () => {
      const counts = new Set<number>();
      for (const [crc, word] of [
        [8, FRAME_HEADER_BYTES],
        [12, file.rows[1]?.position ?? 0],
      ] as const)
        for (let one = 0; one < 32; one++)
          for (let other = 0; other < 32; other++)
            counts.add(flipped(8 * crc + one, 8 * word + other));
      expect([...counts]).toEqual([0]);
    });

    it("a frame that is cut off, or that is not the one in the table", () => {
      expect(sizesOf(read({ ...file, bytes: file.bytes.subarray(0, -1) }, "cairn"))).toEqual([4]);
      for (const wrong of [{ index: 99 }, { endOffset: 99 }]) {
        const rows = file.rows.with(4, { ...file.rows[4], ...wrong } as Row);
        expect(sizesOf(read({ ...file, rows }, "cairn"))).toEqual([4]);
      }
    });
  });

  it("are plain data, so that a recording can store them", () => {
    const file = fileOf(usual(4));
    const batches = [...read(file, "kafka"), ...joinEntries(file.entries, "cairn")];
    expect(structuredClone(batches)).toEqual(batches);
  });

  it("happen only on request", () => {
    expect(sizesOf(read(fileOf(usual(4))))).toEqual([1, 1, 1, 1]);
  });

  it.each(FORMATS)("have a checker that notices a changed record in %s's format", (format) => {
    const [batch] = read(fileOf(usual(4)), format) as [JoinedBatch];
    expect(findDifference({ ...batch, body: batch.body.with(-2, 77) })).toMatch(
      /record at offset \d+ differs/,
    );
  });

  it("have a checker that notices each broken bound", () => {
    const [batch] = read(fileOf(usual(4)), "kafka") as [JoinedBatch];
    const brokenBy = (records: Fields[], head = {}) =>
      findBrokenBound({ ...batch, body: ofKafka(records, head).body });
    expect(brokenBy([record()])).toBeNull();
    expect(brokenBy([record({ value: new Uint8Array(900) })])).toMatch(/but its entries have/);
    expect(brokenBy([record(), record({ time: NOW - 2 ** 31 })])).toMatch(/32 bits/);
    expect(brokenBy([record({ time: NOW + 1 })])).toMatch(/base time/);
    expect(brokenBy([record()], { isTransactional: true })).toMatch(/attributes/);
    expect(brokenBy([record()], { producerId: 5 })).toMatch(/producer/);
    const body = encodeBatch([{ value: EMPTY, timestampDelta: 2 ** 31 }]);
    expect(findBrokenBound({ ...batch, format: "cairn", body })).toMatch(/32 bits/);
  });
});
