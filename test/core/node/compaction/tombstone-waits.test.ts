// What a node remembers of the other members' compactions.

import { expect, test } from "vitest";
import type { Instant, LogIndex, MemberId, PartitionId } from "../../../../src/core/base/ids.ts";
import { TombstoneWaits } from "../../../../src/core/node/compaction/tombstone-waits.ts";

const [SELF, OTHER] = ["n1", "n2"] as [MemberId, MemberId];
const [KEPT, DELETED, NOT_YET_CREATED] = [1, 2, 3] as [PartitionId, PartitionId, PartitionId];

test("reports of deleted partitions are forgotten, but not those of partitions to come", () => {
  const topics = {
    partitionsEverCreated: 2,
    exists: (id: PartitionId) => id === KEPT,
    placeOf: (id: PartitionId) => (id === KEPT ? {} : null),
  };
  const state = { topics, committedMembership: { members: [{ id: SELF }, { id: OTHER }] } };
  const waits = new TombstoneWaits({ state, self: SELF, raft: null, isBehind: false } as never);
  const ids = [KEPT, DELETED, NOT_YET_CREATED];
  waits.received(OTHER, { kind: "compacted", partitions: ids.map((id) => [id, 7 as LogIndex]) });
  waits.keep(new Set([KEPT]));
  const topic = { settings: { tombstoneMs: 0 } } as never;
  expect(ids.map((id) => waits.advance(0 as Instant, topic, id, 9 as LogIndex))).toEqual([7, 0, 7]);
});
