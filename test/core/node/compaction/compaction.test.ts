// When partitions are compacted, and when the deletion of a key may go.

import { expect, test } from "vitest";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import type {
  Instant,
  LogIndex,
  MemberId,
  Micros,
  Offset,
  PartitionId,
  WallMs,
} from "../../../../src/core/base/ids.ts";
import type { Entry } from "../../../../src/core/entries/entry.ts";
import { FRAME_HEADER_BYTES } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../../src/core/entries/topics.ts";
import type { LogRead } from "../../../../src/core/log/protocol.ts";
import { Compacting } from "../../../../src/core/node/compaction/compaction.ts";
import type { Replica } from "../../../../src/core/node/replica.ts";

const MINUTE = 60_000_000;
const P1 = 1 as PartitionId;
const [N1, N2] = ["n1", "n2"] as [MemberId, MemberId];
const at = (minutes: number) => (minutes * MINUTE) as Instant;
const UPDATES = "abcabcabcab-".split("");

/** A partition with one record for each letter, a minute apart; "-" deletes the key "a". */
class OnePartition {
  readonly entries: Entry[] = [];
  readonly notices: unknown[] = [];
  isUnreadable = false;
  fault = "damaged";
  readonly compacting: Compacting;
  role = "leader";
  leader: MemberId | null = N1;
  startOffset = 0;
  members = [N1, N2];

  constructor(settings: Partial<TopicSettings> = {}) {
    const topic = {
      name: "t",
      partitions: [P1],
      settings: { ...TOPIC_SETTINGS, cleanup: "compact", tombstoneMs: 60_000, ...settings },
    };
    const { entries } = this;
    const committedRecords = () => {
      return { startOffset: this.startOffset, endOffset: entries.length, keptFrom: 0 };
    };
    const self = this;
    const replica = {
      self: N1,
      raft: {
        get role() {
          return self.role;
        },
        get leader() {
          return self.leader;
        },
      },
      state: {
        topics: {
          compacted: [topic],
          committedRecords,
          ranges: { abortedRangeOf: () => null, firstOpen: () => null },
          placeOf: () => ({ topic: "prices", partition: 0 }),
        },
        get committedMembership() {
          return { members: self.members.map((id) => ({ id })) };
        },
        get committed() {
          return { index: entries.length, timestamp: entries.length * 60_000 };
        },
      },
      read: (
        now: Instant,
        { from }: { from: { offset: number } },
        then: (r: LogRead, n: Instant) => void,
      ) => {
        if (self.isUnreadable) {
          then(
            { kind: "failed", readId: 0, fault: { code: self.fault } } as unknown as LogRead,
            now,
          );
          return;
        }
        then(
          { kind: "entries", readId: 0, entries: entries.slice(from.offset, from.offset + 5) },
          now,
        );
      },
    };
    this.compacting = new Compacting(
      replica as unknown as Replica,
      (...notice) => this.notices.push(notice),
      null,
      MINUTE as Micros,
    );
  }

  append(letters: readonly string[]): this {
    for (const letter of letters) {
      const isDeletion = letter === "-";
      const key = encodeUtf8(isDeletion ? "a" : letter);
      const value = encodeUtf8(isDeletion ? "" : "value");
      const offset = this.entries.length as Offset;
      const draft = draftOf([{ key, value }], (offset * 60_000) as WallMs);
      const head = { ...draft, index: (offset + 1) as LogIndex, bodyLength: draft.rawLength };
      const partition = { id: P1, offset, count: 1 };
      this.entries.push({ ...head, partition, frame: draft.bytes } as unknown as Entry);
    }
    return this;
  }

  /** What stays after one compaction, as letters; null if there was none. */
  compact(now: Instant, cleanedTo = this.entries.length): string | null {
    const pass = this.compacting.begin(now);
    if (pass === null) return null;
    // Other partitions may have later entries.
    const upTo = Math.max(cleanedTo, this.entries.length) as LogIndex;
    for (const read of pass.reads(upTo)) read(now, () => undefined);
    const kept = this.entries.filter((entry) => {
      return pass.latest.remainsOf(entry, entry.frame.subarray(FRAME_HEADER_BYTES)) === "all";
    });
    this.compacting.finish(now, cleanedTo as LogIndex);
    return kept.map(({ partition }) => partition?.offset).join();
  }
}

test("a node without a leader keeps deletions, because it may not know all members", () => {
  const one = new OnePartition().append([...UPDATES, "c"]);
  one.members = [N1];
  one.leader = null;
  one.compacting.begin(at(0));
  const goOn = (minutes: number) => one.append(["c", "c", "c"]).compact(at(minutes));
  expect([10, 20, 30].map(goOn)).toEqual(["10,11,15", "10,11,18", "10,11,21"]);
  one.leader = N1;
  expect([40, 50].map(goOn).at(-1)).toBe("10,27");
});

test("the last record stays, also if it deletes a key, so that readers find the end", () => {
  const one = new OnePartition().append(UPDATES);
  one.compacting.begin(at(0));
  expect(one.compact(at(5), 20)).toBe("8,10,11");
  one.compacting.received(N2, { kind: "compacted", partitions: [[P1, 20 as LogIndex]] });
  one.compacting.begin(at(10));
  expect(one.compact(at(2000), 20)).toBe("8,10,11");
  expect(one.append(["b"]).compact(at(4000), 20)).toBe("8,12");
});

test("a segment that could not be cleaned holds back the deletions on all members", () => {
  const one = new OnePartition().append(UPDATES);
  one.compacting.begin(at(0));
  expect(one.compact(at(5), 0)).toBe("8,10,11");
  expect(one.compacting.progress).toEqual([[P1, 0]]);
});

test("a pass that meets the installation of a snapshot is repeated without a warning", () => {
  const one = new OnePartition().append(UPDATES);
  one.compact(at(0));
  Object.assign(one, { isUnreadable: true, fault: "not-serving" }).compact(at(5));
  one.isUnreadable = false;
  expect(one.append(["b"]).compact(at(2000))).toBe("8,11,12");
  expect(one.notices).toEqual([]);
});

test("a partition that cannot be read is reported, and compacted later", () => {
  const one = new OnePartition().append(UPDATES);
  one.compact(at(0));
  one.isUnreadable = true;
  one.compact(at(5));
  expect(one.notices).toEqual([
    ["warn", "compaction-failed", expect.objectContaining({ topic: "prices", offset: 0 })],
  ]);
  one.isUnreadable = false;
  one.append(["b"]);
  expect(one.compact(at(2000))).toBe("8,11,12");
});

test("a run that is too short to read a partition still saves how long its tombstones have waited", () => {
  const { compacting } = new OnePartition({ tombstoneMs: 600_000 }).append(UPDATES);
  const through = UPDATES.length as LogIndex;
  const wait = { through, before: 0 as LogIndex, waitedMs: 60_000 };
  const marks = [{ id: P1, cleanTo: through, purgedTo: 0 as LogIndex, wait }];
  compacting.start(marks);
  compacting.received(N2, { kind: "compacted", partitions: [[P1, through]] });
  compacting.begin(at(0));
  expect(compacting.newMarks(at(2), marks, true)).toMatchObject([{ wait: { waitedMs: 180_000 } }]);
});
