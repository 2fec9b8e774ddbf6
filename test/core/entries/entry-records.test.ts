// Records are the same whichever API wrote them and whichever reads them, also after compaction.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { REAL_PACKING as gzip } from "../../../src/adapters/packing.ts";
import { batchesOf } from "../../../src/api/service/reads/records.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../../../src/core/base/ids.ts";
import { withoutPauses } from "../../../src/core/base/steps.ts";
import { draftIn } from "../../../src/core/entries/control.ts";
import {
  bodyOf,
  type Draft,
  type Entry,
  FRAME_HEADER_BYTES,
  GZIP_CODEC,
  headOf,
  LOG_START,
} from "../../../src/core/entries/entry.ts";
import {
  cairnBatchOf,
  concatKafkaBatches,
  convertForCairn,
  kafkaBatchOf,
  kafkaDraft,
  recordPartsIn,
  recordsIn,
} from "../../../src/core/entries/entry-records.ts";
import {
  checkKafkaBatch,
  encodeKafkaBody,
  KAFKA_HEAD_BYTES,
  KAFKA_ITEMS_MAX,
  type KafkaRecord,
  kafkaPrefix,
  readKafkaHead,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import {
  decodeBatch,
  draftOf,
  draftOfBytes,
  encodeBatch,
  NO_PRODUCER,
  type ReadBatch,
  type RecordView,
} from "../../../src/core/entries/record-batch.ts";
import {
  compactedFrame,
  decodeFrame,
  FRAME_LIMITS,
  sealFrame,
} from "../../../src/core/log/format/frame.ts";
import { LatestRecords } from "../../../src/core/node/compaction/latest-records.ts";
import { cases } from "../../effort.ts";

const NOW = 1_800_000_000_000 as WallMs;
const ID = 1 as PartitionId;
const BYTES_MAX = 2 ** 21;

function entryIn(frame: Uint8Array): Entry {
  const decoded = decodeFrame(frame, 0, FRAME_LIMITS);
  if (decoded.kind !== "entry") throw new Error(decoded.kind);
  return decoded.entry;
}

function stored(draft: Draft): Entry {
  const head = headOf(
    draftIn(draft, ID, 0 as Offset, 0 as LogIndex),
    1 as LogIndex,
    1 as Term,
    LOG_START,
  );
  return entryIn(sealFrame(head, draft.bytes));
}

/** Null if the batch is refused. */
function produced(body: Uint8Array, bytesMax = BYTES_MAX): Entry | null {
  const checked = checkKafkaBatch(concat([kafkaPrefix(body, 0, 0), body]), gzip, bytesMax);
  return isFault(checked) ? null : stored(kafkaDraft(checked, NOW));
}

function bodyFor(records: readonly KafkaRecord[], isPacked: boolean): Uint8Array {
  const body = encodeKafkaBody(records, NOW, { compression: Number(isPacked) });
  return isPacked
    ? concat([body.subarray(0, KAFKA_HEAD_BYTES), gzip.pack(body.subarray(KAFKA_HEAD_BYTES))])
    : body;
}

/** What a mirror stores: it reads and appends through Cairn's API. */
function mirrored(entry: Entry): Entry {
  const views = decodeBatch(cairnBatchOf(entry, gzip)?.body as Uint8Array) as RecordView[];
  return stored(
    draftOf(
      views.map(({ key, ...rest }) => ({ ...rest, ...(key && { key }), timestampDelta: 0 })),
      NOW,
    ),
  );
}

function consumed(entry: Entry, isCompacted = false): KafkaRecord[] | null {
  const [prefix, body] = kafkaBatchOf(entry, gzip, isCompacted) as [Uint8Array, Uint8Array];
  expect([...prefix]).toEqual([...kafkaPrefix(body, 0, 1)]);
  expect(readKafkaHead(body).lastOffsetDelta + 1).toBe(entry.partition?.count);
  return structuredClone(readKafkaRecords(body, NOW, gzip, BYTES_MAX));
}

const bytes = fc.option(fc.uint8Array({ maxLength: 2, max: 1 }), { freq: 4 });
const headers = fc.array(fc.record({ name: fc.string({ unit: "grapheme" }), value: bytes }), {
  maxLength: 2,
});
const batches = fc
  .array(fc.record({ key: bytes, value: bytes, headers, timestampDelta: fc.integer() }), {
    minLength: 1,
  })
  .map((all) => all.map((record, offsetDelta) => ({ ...record, offsetDelta })));

test("records keep their nulls, headers and times from Kafka's format to Cairn's and back", async () => {
  await fc.assert(
    fc.property(batches, fc.boolean(), (records, isPacked) => {
      const entry = produced(bodyFor(records, isPacked)) as Entry;
      expect(consumed(entry)).toEqual(records);
      expect(consumed(mirrored(entry), true)).toEqual(records);
    }),
  );
});

/** Records of 1 KiB that fill several parts. The oldest is not the first, and one has no time. */
const MANY = Array.from({ length: 300 }, (_, offsetDelta) => ({
  offsetDelta,
  timestampDelta: offsetDelta === 250 ? -NOW - 1 : -((offsetDelta * 7) % 200),
  key: offsetDelta % 2 === 0 ? null : Uint8Array.of(offsetDelta),
  value: offsetDelta % 50 === 0 ? null : new Uint8Array(1024).fill(offsetDelta),
  headers: [{ name: `h${offsetDelta}`, value: null }],
}));

test.each([false, true])(
  "a long batch is converted in steps to the same records; packed: %s",
  (isPacked) => {
    const entry = produced(bodyFor(MANY, isPacked), 1 << 20) as Entry;
    const frame = entry.frame.slice();
    expect([...convertForCairn(entry, gzip)].length).toBeGreaterThan(6);
    const { body, timestampMs } = cairnBatchOf(entry, gzip) as ReadBatch;
    const views = (recordsIn(entry, gzip) ?? []).map((view) => ({
      ...view,
      timestampDelta: (view.createdMs ?? NOW) - timestampMs,
    }));
    expect([timestampMs, views.length]).toEqual([NOW - 199, 300]);
    expect(Buffer.from(body).equals(encodeBatch(views))).toBe(true);
    expect(Buffer.from(entry.frame).equals(frame)).toBe(true);
  },
);

test("a read of a long batch decodes only one part at a time, from its first record on", () => {
  const entry = produced(bodyFor(MANY, true), 1 << 20) as Entry;
  const parts = [...recordPartsIn(entry, { first: 100, count: Infinity }, gzip)] as RecordView[][];
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(70);
  expect(parts.flat()).toEqual(recordsIn(entry, gzip)?.slice(100));
});

test("the decompressed copy of a large record is freed once it is converted, in both directions", () => {
  const value = new Uint8Array(100_000).fill(7);
  const unpacked: Uint8Array[] = [];
  const watched: typeof gzip = {
    ...gzip,
    unpack: (...given) => unpacked[unpacked.push(gzip.unpack(...given) as Uint8Array) - 1] ?? null,
  };
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] };
  const ofKafka = produced(bodyFor([record], true), 1 << 20) as Entry;
  const [read] = decodeBatch(cairnBatchOf(ofKafka, watched)?.body as Uint8Array) ?? [];
  const plain = encodeBatch([{ value }]);
  const bytes = concat([new Uint8Array(FRAME_HEADER_BYTES), gzip.pack(plain)]);
  const draft = {
    ...draftOfBytes(bytes, 1, NOW, NO_PRODUCER),
    codec: GZIP_CODEC,
    rawLength: plain.length,
  };
  const [, body] = kafkaBatchOf(stored(draft), watched) ?? [];
  const [fetched] = readKafkaRecords(body as Uint8Array, NOW, gzip, 1 << 20) ?? [];
  for (const each of [read, fetched])
    expect(Buffer.from(each?.value ?? []).equals(value)).toBe(true);
  expect(unpacked.map(({ length }) => length)).toEqual([0, 0]);
});

test("batches that are copied together have the same bytes as one by one", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(batches, fc.boolean()), { maxLength: 4 }), (all) => {
      const entries = all.map(([records, isCompacted]) => {
        const entry = produced(bodyFor(records, false)) as Entry;
        const remains = bodyFor(records.slice(0, 1), true);
        return isCompacted ? entryIn(compactedFrame(entry.frame, 0, remains)) : entry;
      });
      const singly = entries.flatMap((entry) => kafkaBatchOf(entry, gzip) ?? []);
      expect([...concatKafkaBatches(entries)]).toEqual([...concat(singly)]);
    }),
  );
});

test("compaction keeps the last record of a key unless it is null, in both formats", async () => {
  await fc.assert(
    fc.property(batches, fc.boolean(), (records, isPacked) => {
      const kept = records.filter(({ key, value }, at) => {
        const last = records.findLastIndex((other) => other.key?.join() === key?.join());
        return key === null || at === records.length - 1 || (at === last && value !== null);
      });
      const original = produced(bodyFor(records, isPacked)) as Entry;
      for (const entry of [original, mirrored(original)]) {
        const latest = new LatestRecords(gzip);
        latest.begin(ID, 0 as Offset, 2 as LogIndex);
        expect(latest.add(entry)).toBe(true);
        const remains = latest.remainsOf(entry, bodyOf(entry));
        const after =
          remains === "all"
            ? entry
            : entryIn(compactedFrame(entry.frame, 0, remains as Uint8Array));
        expect(consumed(after, true)).toEqual(kept);
        expect(recordsIn(after, gzip)).toHaveLength(kept.length);
      }
    }),
  );
});

test("an unmarked empty value is null for Kafka only where it deletes its key", () => {
  const entry = stored(draftOf([{ key: Uint8Array.of(1), value: new Uint8Array(0) }], NOW));
  expect([false, true].map((each) => consumed(entry, each)?.[0]?.value)).toEqual([
    new Uint8Array(0),
    null,
  ]);
});

test("a mutated batch is refused, or readers of both APIs can read it", async () => {
  let accepted = 0;
  await fc.assert(
    fc.property(
      batches,
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 }),
      (records, changes) => {
        const body = bodyFor(records, false);
        for (const [at, byte] of changes) body[at % body.length] = byte;
        const entry = produced(body);
        if (entry === null) return;
        accepted++;
        expect(consumed(mirrored(entry))).toHaveLength(entry.partition?.count ?? 0);
      },
    ),
    { numRuns: cases(2000) },
  );
  expect(accepted).toBeGreaterThan(100);
});

test("an answer ends before decompressed batches exceed its size", () => {
  const record = {
    offsetDelta: 0,
    timestampDelta: 0,
    key: null,
    headers: [],
    value: new Uint8Array(400_000),
  };
  const entries = Array(500).fill(produced(bodyFor([record], true)));
  expect(
    [1, 1_000_000].map((most) => (withoutPauses(batchesOf(entries, gzip, most)) as []).length),
  ).toEqual([1, 2]);
});

test("a batch with too many headers is refused, however small it is", () => {
  const isTaken = (count: number) => {
    const headers = Array(count).fill({ name: "", value: null });
    return (
      produced(
        bodyFor([{ offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers }], true),
      ) !== null
    );
  };
  expect([KAFKA_ITEMS_MAX - 1, KAFKA_ITEMS_MAX].map(isTaken)).toEqual([true, false]);
});

test("a gzip batch beyond the limit is too large without being decompressed, and a cut one is invalid", () => {
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, headers: [] };
  const body = bodyFor([{ ...record, value: new Uint8Array(2 * BYTES_MAX) }], true);
  const check = (bytes: Uint8Array, packing: typeof gzip) =>
    checkKafkaBatch(concat([kafkaPrefix(bytes, 0, 0), bytes]), packing, BYTES_MAX);
  expect(check(body, { ...gzip, unpack: expect.unreachable as never })).toMatchObject({
    code: "too-large",
  });
  expect(check(body.subarray(0, KAFKA_HEAD_BYTES + 20), gzip)).toMatchObject({
    code: "invalid",
  });
});

test("a long zstd batch may decompress up to the limit, whatever its own size", async () => {
  const MIB = 1 << 20;
  const BLOCK = 128 * 1024;
  const block = (type: number, length: number, isLast: boolean) => {
    const header = Number(isLast) | (type << 1) | (length << 3);
    return Uint8Array.of(header, header >> 8, header >> 16);
  };
  /** One record of zeros: `rawBytes` of it as raw blocks, and the rest as runs. */
  const refusalOf = (valueBytes: number, rawBytes: number) => {
    const record = { offsetDelta: 0, timestampDelta: 0, key: null, headers: [] };
    const plain = encodeKafkaBody([{ ...record, value: new Uint8Array(valueBytes) }], NOW, {
      compression: 4,
    });
    const parts = [
      plain.subarray(0, KAFKA_HEAD_BYTES),
      Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0, 0x38),
    ];
    for (let at = KAFKA_HEAD_BYTES; at < plain.length; at += BLOCK) {
      const bytes = plain.subarray(at, at + BLOCK);
      const isRun = at > rawBytes;
      parts.push(block(Number(isRun), bytes.length, at + BLOCK >= plain.length));
      parts.push(isRun ? Uint8Array.of(0) : bytes);
    }
    const body = concat(parts);
    const checked = checkKafkaBatch(concat([kafkaPrefix(body, 0, 0), body]), gzip, 100 * MIB);
    return isFault(checked) ? checked.code : null;
  };
  expect([refusalOf(99 * MIB, 7 * MIB), refusalOf(100 * MIB, 7 * MIB)]).toEqual([
    null,
    "too-large",
  ]);
});
