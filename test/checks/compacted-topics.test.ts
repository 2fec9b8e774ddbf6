// The checks of compacted topics, with entries and answers made by hand.

import { describe, expect, test } from "vitest";
import { CompactedTopics } from "../../sim/checks/answers/compacted-topics.ts";
import { ReportedProgress } from "../../sim/checks/disk/reported-progress.ts";
import type { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import type { PartitionModel } from "../../sim/checks/state/topic-model.ts";
import type { ShortRequest } from "../../sim/cluster/requests.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex, PartitionId, WallMs } from "../../src/core/base/ids.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";
import { encodeCompacted } from "../../src/core/node/wire/compaction-wire.ts";
import { type LinkRoute, RouteBytes } from "../../src/core/node/wire/head.ts";
import { N1 } from "./cluster.ts";
import { mustFail } from "./finished-run.ts";

/** Entries from index 1 on, each with one record of a key; no value deletes the key. */
function keyed(...records: readonly (readonly [key: number, ...value: number[]])[]) {
  return records.map(([key, ...value], offset) => {
    const record = { key: Uint8Array.of(key), value: Uint8Array.from(value) };
    const draft = draftOf([record], 0 as WallMs);
    const place = { index: offset + 1, partition: { id: 1, offset, count: 1 } };
    const head = { ...draft, ...place, bodyLength: draft.rawLength, frame: draft.bytes };
    return { draft, entry: head as unknown as Entry };
  });
}

test("key-stays-deleted and compaction-keeps can fail", () => {
  const all = keyed([1, 7], [1], [2, 7], [3, 7]);
  const validate = (endOffset: number, ...offsets: number[]) => {
    let now = 0 as Instant;
    const checker = new CompactedTopics(
      { lastIndex: 3, heads: [] } as unknown as CommittedLog,
      () => now,
    );
    for (const { draft } of all) {
      checker.asked({ kind: "append", topic: {}, draft } as unknown as ShortRequest);
    }
    now = 9_000_000 as Instant;
    const batches = all.map(({ entry: { index, bodyCrc } }, offset) => ({
      index,
      offset,
      bodyCrc,
    }));
    const range = { from: 0, startOffset: 0, endOffset, goneBefore: 0 };
    const fetched = { node: N1, ...range, last: 3, tombstoneMs: 1000, compactAfterMs: 0 };
    const entries = offsets.map((offset) => all[offset]?.entry as Entry);
    const partition = { id: 1, batches } as unknown as PartitionModel;
    return checker.validate(partition, fetched, entries)?.property ?? null;
  };
  expect(validate(1, 0)).toBeNull();
  expect(validate(3, 0, 2)).toBe("key-stays-deleted");
  expect(validate(4, 3)).toBe("compaction-keeps");
});

describe.each([
  ["without transactions", undefined, undefined],
  ["without transactions, also for a reader of uncommitted records", "uncommitted", undefined],
  ["in committed transactions", "stable", "records"],
] as const)("a replaced record %s", (_, isolation, transaction) => {
  mustFail(() => new ReportedProgress(), {
    "compaction-done": (r) => {
      const route = new RouteBytes({ clusterId: "0".repeat(32), from: "a", to: "b" } as LinkRoute);
      const partitions = [[1 as PartitionId, 3 as LogIndex]] as const;
      const entries = keyed([1, 7], [1, 8]).map(({ entry }) => ({
        ...entry,
        ...(transaction && { transaction }),
      }));
      r.sends(null, concat(encodeCompacted(route, { kind: "compacted", partitions })))
        .asks({ kind: "fetch", ...(isolation && { isolation }) })
        .answers({ kind: "fetched", entries });
    },
  });
});
