// Background work on compressed batches is divided by their decompressed size.

import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import { millis, type WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import {
  type Draft,
  type Entry,
  FRAME_HEADER_BYTES,
  GZIP_CODEC,
} from "../../../../src/core/entries/entry.ts";
import { unpackedLengthOf } from "../../../../src/core/entries/entry-records.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import { runAlone } from "../lone-node.ts";

const NOW = 5 as WallMs;
const topic = { name: "states", partition: 0 };

test("compaction decompresses one large batch in a turn", () => {
  const turns: Set<number>[] = [];
  const node = runAlone({
    options: {
      cleanAfter: millis(1000),
      batchBytesMax: 4e6,
      segmentBytesMax: 65_536,
    },
    recorder: { turnBegins: () => turns.push(new Set()), turnEnds: () => undefined },
    packing: {
      ...REAL_PACKING,
      unpack(packed, bytesMax) {
        const plain = REAL_PACKING.unpack(packed, bytesMax);
        // The small ones are packs of the other records.
        if ((plain?.length ?? 0) > 65_536) turns.at(-1)?.add(crc32c(packed));
        return plain;
      },
    },
  });
  const append = (draft: Draft, place = {}) =>
    expect(
      node.ask({ kind: "append", draft, expectedEndOffset: null, ...place }),
    ).not.toHaveProperty("fault");
  const settings = { ...TOPIC_SETTINGS, cleanup: "compact" } as const;
  const change = { kind: "create", name: topic.name, partitions: 1, settings } as const;
  append(controlDraft({ kind: "topic", change }, NOW));
  for (const own of [1, 2, 3, 4]) {
    const records = [0, own].map((key) => ({
      key: Uint8Array.of(key),
      value: new Uint8Array(15e5),
    }));
    const plain = draftOf(records, NOW);
    const body = gzipSync(plain.bytes.subarray(FRAME_HEADER_BYTES));
    const bytes = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), body]);
    append({ ...plain, codec: GZIP_CODEC, bodyCrc: crc32c(body), bytes }, { topic });
  }
  for (let n = 0; n < 150; n++) append(draftOf([{ value: new Uint8Array(400) }], NOW));
  node.wait(30_000);
  const { entries } = node.read({ topic, from: 1, bytesMax: 1e6, wait: false }) as {
    entries: readonly Entry[];
  };
  expect(entries.map((entry) => Math.round(unpackedLengthOf(entry) / 15e5))).toEqual([1, 1, 1, 2]);
  expect(Math.max(...turns.map(({ size }) => size))).toBe(1);
});
