import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { findBrokenBound, findDifference } from "../../../../sim/checks/answers/joined-batches.ts";
import { SIM_PACKING } from "../../../../sim/clients/sim-packing.ts";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { batchesOf } from "../../../../src/api/service/reads/records.ts";
import { correctedPack } from "../../../../src/backup/offline/salvage/pack-repair.ts";
import { addRecords, type LogRecord } from "../../../../src/client/reads/reader.ts";
import { concat, readU32, writeU32 } from "../../../../src/core/base/encoding/bytes.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { withoutPauses } from "../../../../src/core/base/steps.ts";
import type { Entry } from "../../../../src/core/entries/entry.ts";
import type { JoinedBatch, JoinFormat } from "../../../../src/core/entries/joining/joined-batch.ts";
import { readKafkaHead } from "../../../../src/core/entries/kafka-batch.ts";
import type { ReadBatch } from "../../../../src/core/entries/record-batch.ts";
import {
  type IntactPack,
  PACKED_FRAME_BYTES_MAX,
  packAt,
  packSalt,
  readyPartOf,
  syndromeOf,
  unpack,
} from "../../../../src/core/log/packs/pack.ts";
import { readyBatchOf } from "../../../../src/core/log/packs/ready-batch.ts";
import { fromHex, hexDump } from "../hex.ts";
import {
  entriesOf,
  eventOf,
  events,
  framesOf,
  NOW,
  ofCairn,
  ofKafka,
  packOf,
  SALT,
} from "./frames.ts";

const intact = (pack: Uint8Array | null) => packAt(pack as Uint8Array, 0, SALT) as IntactPack;
const isReady = (pack: Uint8Array | null) => readyPartOf(intact(pack)) !== null;
const isSame = (a: Uint8Array | undefined, b: Uint8Array) =>
  a !== undefined && Buffer.compare(a, b) === 0;

function served(entries: readonly Entry[], format: JoinFormat, mayBeCompressed: boolean) {
  const part = readyPartOf(intact(packOf(entries, { codecs: SIM_PACKING })));
  const facts = {
    entryCount: entries.length,
    frameBytes: framesOf(entries).length,
    source: entries,
  };
  return part && readyBatchOf(part, { format, mayBeCompressed, codecs: SIM_PACKING }, facts);
}

const bytes = (maxLength: number) => fc.uint8Array({ maxLength, max: 3 });
const records = fc.array(
  fc.record({
    timestampDelta: fc.integer({ min: -70_000, max: 70_000 }),
    key: fc.option(bytes(8)),
    value: fc.option(bytes(150)),
    headers: fc.array(fc.record({ name: fc.constantFrom("", "id"), value: fc.option(bytes(4)) }), {
      maxLength: 2,
    }),
  }),
  { minLength: 1, maxLength: 3 },
);
const usual = fc
  .tuple(records, fc.integer({ min: -1e6, max: 1e6 }))
  .map(([all, shift]) => ofKafka(all, NOW + shift));
const odd = fc.oneof(
  bytes(100).map(ofCairn),
  usual.map((batch) => ({ ...batch, head: { transaction: "records" } })),
  usual.map((batch) => ({ ...batch, head: { term: 2 ** 40 } })),
  records.map((all) => ofKafka(all, NOW, { isLogAppendTime: true })),
  fc.constantFrom(-1, 0, NOW + 2 ** 32).map((time) => ofKafka([{}], time)),
  // A body need not even be a batch.
  bytes(60).map((body) => ({ ...ofKafka([{}]), body })),
);
const several = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { minLength: 4, maxLength: 30 });

describe("a pack", () => {
  test("gives any frames back, byte for byte", async () => {
    const batches = several(fc.oneof({ arbitrary: usual, weight: 12 }, odd));
    await fc.assert(
      fc.property(batches, fc.boolean(), (all, compressesRecords) => {
        const entries = entriesOf(all);
        const pack = packOf(entries, { compressesRecords });
        expect(isSame(unpack(intact(pack), REAL_PACKING)?.bytes, framesOf(entries))).toBe(true);
      }),
    );
  });

  test("of single JSON events has less than a quarter of their size", () => {
    const entries = entriesOf(events(150));
    expect(packOf(entries)?.length).toBeLessThan(framesOf(entries).length / 4);
  });

  test("has its records as they are if the topic is uncompressed", () => {
    const entries = entriesOf(events(50));
    const has = (compressesRecords: boolean) =>
      Buffer.from(packOf(entries, { compressesRecords }) ?? []).includes(Buffer.from(eventOf(31)));
    expect([has(false), has(true)]).toEqual([true, false]);
  });

  test.each([65_536 + 136, 200_000, PACKED_FRAME_BYTES_MAX - 200])(
    "takes one frame of %i bytes",
    (length) => {
      const value = new Uint8Array(length).fill(7);
      value.set(new Prng("1").bytes(60_000));
      const entries = entriesOf([ofKafka([{ value }])]);
      const pack = packOf(entries, {});
      if (length < 100_000) expect(pack).toBeNull();
      else expect(isSame(unpack(intact(pack), REAL_PACKING)?.bytes, framesOf(entries))).toBe(true);
    },
  );

  test("fails its checksum in another file or position, such as inside a record", () => {
    const pack = packOf(entriesOf(events(8))) as Uint8Array;
    const salts = [packSalt(3, 4096), packSalt(3, 4104), packSalt(4, 4096)];
    expect(salts.map((salt) => packAt(pack, 0, salt) !== null)).toEqual([true, false, false]);
  });

  test("shows each wrong bit, and the salvage corrects it", () => {
    const pack = packOf(entriesOf(events(4))) as Uint8Array;
    const file = concat([pack, new Uint8Array(40).fill(1)]);
    for (let bit = 0; bit < 8 * pack.length; bit++) {
      const damaged = file.with(bit >> 3, (file[bit >> 3] as number) ^ (1 << (bit & 7)));
      expect(packAt(damaged, 0, SALT)).toBeNull();
      expect(isSame(correctedPack(damaged, SALT) ?? undefined, pack)).toBe(true);
    }
    expect(correctedPack(file.with(30, (file[30] as number) ^ 3), SALT)).toBeNull();
  });

  test("that is malformed behind a good checksum is refused, or gives frames of its length", async () => {
    const packs = [events(6), [...events(5), ofCairn(eventOf(0))]].flatMap((batches) =>
      [true, false].map((compressesRecords) => packOf(entriesOf(batches), { compressesRecords })),
    ) as Uint8Array[];
    const edits = fc.array(fc.tuple(fc.nat(700), fc.nat(255)), { minLength: 1, maxLength: 3 });
    await fc.assert(
      fc.property(fc.constantFrom(...packs), edits, (original, all) => {
        const pack = original.slice();
        for (const [at, byte] of all) pack[12 + (at % (pack.length - 12))] = byte;
        writeU32(pack, 8, (readU32(pack, 8) ^ syndromeOf(pack, SALT)) >>> 0);
        const length = unpack(intact(pack), REAL_PACKING)?.bytes.length;
        expect([undefined, readU32(pack, 12)]).toContain(length);
      }),
      { numRuns: 2000 },
    );
  });
});

describe("a ready batch", () => {
  test("has the records of its entries in both formats, within the bounds of joined batches", async () => {
    await fc.assert(
      fc.property(
        several(usual),
        fc.constantFrom("kafka", "cairn"),
        fc.boolean(),
        (all, format, may) => {
          const batch = served(entriesOf(all), format as JoinFormat, may) as JoinedBatch;
          expect(findDifference(batch) ?? findBrokenBound(batch, may)).toBeNull();
        },
      ),
    );
  });

  test("gives the client the same records as stored as its entries do", async () => {
    const recordsOf = (batches: ReadBatch[]) => {
      const records: LogRecord[] = [];
      for (const batch of batches)
        expect(addRecords(records, batch, 0, null, 0)).toBeTypeOf("number");
      // Buffers and other views of the same bytes are alike.
      return JSON.stringify(records, function (this: Record<string, unknown>, name, value) {
        return this[name] instanceof Uint8Array ? [...this[name]] : value;
      });
    };
    const codecs = new Set<number>();
    await fc.assert(
      fc.property(fc.oneof(several(usual), fc.constant(events(40))), (all) => {
        const entries = entriesOf(all);
        const stored = served(entries, "stored", false) as JoinedBatch;
        codecs.add(readKafkaHead(stored.body).compression);
        const sent = (batches: readonly (Entry | JoinedBatch)[]) =>
          withoutPauses(batchesOf(batches, SIM_PACKING, Infinity)) as ReadBatch[];
        expect(recordsOf(sent([stored]))).toBe(recordsOf(sent(entries)));
      }),
    );
    expect([...codecs].sort()).toEqual([0, 1]);
  });

  test("is malformed for the client if it is cut off as stored", () => {
    const stored = served(entriesOf(events(40)), "stored", false) as JoinedBatch;
    const [batch] = withoutPauses(batchesOf([stored], SIM_PACKING, Infinity)) as [ReadBatch];
    for (let length = 0; length < batch.body.length; length++) {
      const cut = { ...batch, body: batch.body.subarray(0, length) };
      expect(addRecords([], cut, 0, null, 0)).toMatchObject({ code: "malformed" });
    }
  });

  test("is compressed only for a topic that names a codec", () => {
    const entries = entriesOf(events(40));
    const [plain, gzip] = [false, true].map((may) => served(entries, "kafka", may) as JoinedBatch);
    expect(
      [plain, gzip].map((batch) => readKafkaHead(batch?.body as Uint8Array).compression),
    ).toEqual([0, 1]);
    expect(findBrokenBound(gzip as JoinedBatch)).toMatch(/nobody asked for/);
  });

  test("gives way to a plain pack if a producer's bytes cannot be rebuilt from it", () => {
    const batches = events(6);
    expect(isReady(packOf(entriesOf(batches)))).toBe(true);
    // The time delta 0 in two bytes.
    const record = Uint8Array.of(14, 0, 0x80, 0, 0, 1, 1, 0);
    const { body } = ofKafka([{}]);
    const entries = entriesOf([
      ...batches,
      { ...ofKafka([{}]), body: concat([body.subarray(0, 40), record]) },
    ]);
    const pack = packOf(entries);
    expect(isReady(pack)).toBe(false);
    expect(isSame(unpack(intact(pack), REAL_PACKING)?.bytes, framesOf(entries))).toBe(true);
  });

  test("is not made of records that are more than 25 days apart", () => {
    expect(isReady(packOf(entriesOf([...events(6), ofKafka([{}], NOW + 2 ** 31)])))).toBe(false);
  });
});

describe.each([
  ["pack-ready", events(6)],
  ["pack-plain", [0, 1, 2, 3, 4, 5].map((nth) => ofCairn(eventOf(nth)))],
])("%s", (name, batches) => {
  const [entries, file] = [entriesOf(batches), `../format/golden/${name}.hex`];

  // The output of zlib differs between its versions.
  test("has the documented bytes", async () => {
    const pack = packOf(entries, { codecs: SIM_PACKING });
    expect(isReady(pack)).toBe(name === "pack-ready");
    await expect(hexDump(pack as Uint8Array)).toMatchFileSnapshot(file);
  });

  test("gives its frames back from those bytes", () => {
    const rows = readFileSync(new URL(file, import.meta.url), "utf8")
      .trimEnd()
      .split("\n");
    const pack = new Uint8Array(Number.parseInt(rows.pop() ?? "", 10));
    for (const row of rows)
      pack.set(fromHex(row.slice(8, 43).replaceAll(" ", "")), Number.parseInt(row, 10));
    expect(isSame(unpack(intact(pack), REAL_PACKING)?.bytes, framesOf(entries))).toBe(true);
  });
});

test("the simulator's gzip is read by zlib and by itself", async () => {
  const pieces = fc.array(fc.tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(300)), {
    maxLength: 12,
  });
  await fc.assert(
    fc.property(pieces, (all) => {
      const plain = concat(all.flatMap(([piece, times]) => new Array(times).fill(piece)));
      const gzip = SIM_PACKING.pack(plain);
      expect(isSame(gunzipSync(gzip), plain)).toBe(true);
      expect(isSame(SIM_PACKING.unpack(gzip, plain.length) ?? undefined, plain)).toBe(true);
    }),
  );
});
