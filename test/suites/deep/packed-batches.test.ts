// A node gives the same answers before and after it packs, whatever its producers have sent.

import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { bodyOf, KAFKA_CODEC } from "../../../src/core/entries/entry.ts";
import { recordsOfBody } from "../../../src/core/entries/entry-records.ts";
import {
  type FetchedBatch,
  fetchedSpanOf,
  frameBytesOf,
} from "../../../src/core/entries/joining/joined-batch.ts";
import {
  COMPRESSION,
  encodeKafkaBody,
  KAFKA_HEAD_BYTES,
  type KafkaRecord,
  readKafkaHead,
} from "../../../src/core/entries/kafka-batch.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { PackedNode } from "../../backup/packed-node.ts";
import { cases } from "../../effort.ts";

const DAY_MS = 86_400_000;
const TOPICS = ["default", "producer", "uncompressed", "zstd"] as const;
const plainRecord = (value: Uint8Array | null): KafkaRecord => ({
  offsetDelta: 0,
  timestampDelta: 0,
  key: null,
  value,
  headers: [],
});
const text = (length: number) => Buffer.alloc(length, "event ");
const many = (count: number, make: (nth: number) => Partial<KafkaRecord>) =>
  Array.from({ length: count }, (_, nth) => ({
    ...plainRecord(null),
    offsetDelta: nth,
    ...make(nth),
  }));

/** Bodies of Kafka's batches. */
function kindsOf(prng: Prng, now: number, stored: Uint8Array): (() => Uint8Array)[] {
  const single = (value: Uint8Array | null, time = now) =>
    encodeKafkaBody([plainRecord(value)], time);
  const headers = [
    { name: "", value: null },
    { name: "trace", value: text(prng.below(3)) },
  ];
  return [
    () => single(text(prng.below(300))),
    () => single(prng.bytes(prng.below(300))),
    () => single(null),
    () => single(text(20), -1),
    () => single(text(20), now + (prng.below(3) - 1) * 24.8 * DAY_MS),
    () => single(text(20), prng.below(2) * 2 ** 52),
    // Around the limits of a small frame, of a block and of a pack.
    () => single(text(1898 + prng.below(10))),
    () => single(text(65_380 + prng.below(160))),
    () => single(stored),
    () => encodeKafkaBody([{ ...plainRecord(text(0)), key: text(0), headers }], now),
    () => encodeKafkaBody([{ ...plainRecord(null), headers: [{ name: "ü", value: null }] }], now),
    () =>
      encodeKafkaBody(
        many(200, () => ({})),
        now,
      ),
    () =>
      encodeKafkaBody(
        many(5, (nth) => ({ timestampDelta: -1000 * nth, key: text(nth) })),
        now,
      ),
    () => encodeKafkaBody([plainRecord(text(9))], now, { isLogAppendTime: true }),
    // The record's length takes two bytes, although one would do.
    () => {
      const body = single(text(9));
      const length = Uint8Array.of((body[KAFKA_HEAD_BYTES] as number) | 128, 0);
      return concat([
        body.subarray(0, KAFKA_HEAD_BYTES),
        length,
        body.subarray(KAFKA_HEAD_BYTES + 1),
      ]);
    },
    () => {
      const body = encodeKafkaBody([plainRecord(text(500))], now, {
        compression: COMPRESSION.gzip,
      });
      const records = REAL_PACKING.pack(body.subarray(KAFKA_HEAD_BYTES));
      return concat([body.subarray(0, KAFKA_HEAD_BYTES), records]);
    },
  ];
}

/** Each record by its offset, as text. */
function recordsOf(batches: readonly FetchedBatch[]): [number, string][] {
  return batches.flatMap((batch) => {
    const isKafka = batch.kind === "joined" && batch.format === "kafka";
    const head = { codec: isKafka ? KAFKA_CODEC : 0, rawLength: 1e6 };
    const records =
      batch.kind === "joined"
        ? recordsOfBody(head as never, batch.body, REAL_PACKING)
        : recordsOfBody(batch, bodyOf(batch), REAL_PACKING);
    const hex = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString("base64");
    return (records ?? []).map((record): [number, string] => {
      const { key, value, isNull = false, headers, createdMs, timestampDelta } = record;
      const time = createdMs ?? batch.timestamp + timestampDelta;
      const all = headers.map((each) => [each.name, hex(each.value), each.isNull === true]);
      const offset = (fetchedSpanOf(batch)?.offset ?? 0) + record.offsetDelta;
      return [offset, JSON.stringify([hex(key), hex(value), isNull, all, time])];
    });
  });
}

test.each(Array.from({ length: cases(2) }, (_, nth) => nth))("seed %i", (seed) => {
  const prng = new Prng(`batches ${seed}`);
  const options = { segmentBytesMax: 2 * 1024 * 1024, indexEntriesMax: 4096 };
  const node = new PackedNode("127.0.0.1:1", { options });
  for (const name of TOPICS)
    if (name !== "default") node.create(name, { "kafka.compression.type": name });
  // A record holds a file with packs, as when a directory is copied into a topic.
  const other = new PackedNode("127.0.0.1:1");
  other.put("default", ...Array<string>(20).fill("k=v"));
  other.archive();
  other.pack();
  const stored = other.image.get(other.packs[0]?.file ?? "")?.subarray(0, 1500) as Uint8Array;
  const start = node.node.wall.now;
  // It makes each file worth packing.
  node.configure("ballast", { "kafka.compression.type": "gzip" });
  for (const topic of TOPICS) {
    node.put("ballast", `k=${"b".repeat(600_000)}`);
    // Most packs have usual batches and one odd kind.
    for (let run = 0; run < 12; run++) {
      const kinds = kindsOf(prng, node.node.wall.now, stored);
      const odd = prng.below(kinds.length + 1);
      for (let left = 4 + prng.below(8); left > 0; left--) {
        const kind = kinds[prng.chance(1, 3) ? odd : prng.below(2)];
        if (kind !== undefined) node.produce(topic, kind());
        else node.putDraft(topic, (now) => draftOf([{ value: text(prng.below(99)) }], now));
      }
      // A large frame that stays as it is ends the pack.
      node.produce(topic, encodeKafkaBody([plainRecord(prng.bytes(66_000))], start));
    }
  }
  const timesOf = (topic: string) => node.entriesOf(topic).map(({ timestamp }) => timestamp);
  const answers = () =>
    TOPICS.map((topic) => ({
      frames: node.framesOf(topic),
      found: timesOf(topic).map((time) => {
        const [first] = node.batchesOf(topic, 0, { notBefore: time, bytesMax: 1 });
        return first && fetchedSpanOf(first);
      }),
    }));
  const expected = TOPICS.map((topic) => new Map(recordsOf(node.entriesOf(topic))));
  for (let left = 4; left > 0; left--) node.put("ballast", `k=${"b".repeat(600_000)}`);
  const before = answers();
  node.pack();
  expect(new Set(node.packs.map(({ isReady }) => isReady)).size).toBe(2);
  expect(answers()).toEqual(before);

  let readyCount = 0;
  for (const [nth, topic] of TOPICS.entries()) {
    const records = expected[nth] as Map<number, string>;
    for (const joins of ["kafka", "cairn"] as const) {
      for (let from = 0; from < records.size;) {
        const bytesMax = [1, 700, 5000, 1e6][prng.below(4)] as number;
        const batches = node.batchesOf(topic, from, { joins, bytesMax });
        const read = recordsOf(batches);
        const first = read[0]?.[0] ?? Infinity;
        expect(first).toBeLessThanOrEqual(from);
        expect(read).toEqual(read.map((_, at) => [first + at, records.get(first + at)]));
        const bytes = batches.reduce((sum, batch) => sum + frameBytesOf(batch), 0);
        if (bytes > bytesMax)
          expect(batches.map(({ kind }) => kind)).toEqual([expect.not.stringMatching("joined")]);
        for (const batch of batches) {
          if (batch.kind !== "joined") continue;
          if ("pack" in batch.source) readyCount++;
          if (joins === "kafka" && topic !== "zstd")
            expect(readKafkaHead(batch.body).compression).toBe(COMPRESSION.none);
        }
        // The next read may begin in the middle of a batch or a pack.
        from += 1 + prng.below(first + read.length - from);
      }
    }
  }
  expect(readyCount).toBeGreaterThan(0);
});
