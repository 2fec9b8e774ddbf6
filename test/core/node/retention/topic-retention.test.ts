// The leader trims the partitions whose topics have limits, and only what is committed.

import { beforeEach, expect, test } from "vitest";
import { type Instant, NEVER, type WallMs } from "../../../../src/core/base/ids.ts";
import { withStandards } from "../../../../src/core/entries/cluster-settings.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import type { PartitionExcess } from "../../../../src/core/log/retention/retention.ts";
import type { Then } from "../../../../src/core/node/replica/pending.ts";
import { TopicRetention } from "../../../../src/core/node/retention/topic-retention.ts";
import { gateOf } from "../fake-gate.ts";

const HOUR = 3_600_000;
const at = (seconds: number) => (seconds * 1_000_000) as Instant;
const time = 9 as WallMs;

let searches: { partitions: unknown; answer: Then<PartitionExcess[]> }[];
let proposed: { draft: Draft; then: Then<never> }[];
let settings: object;
let changedIndex: number;
/** When the settings of the topic were last changed. */
let settingsIndex: number;
let isChanging: boolean;
let retention: TopicRetention;
const replica = {
  raft: { role: "leader", term: 2 },
  state: {
    committed: { index: 30, term: 2 },
    end: { index: 30 },
    settings: { committed: withStandards({}) },
    topics: {
      settingsOf: (topic: { settings: object }) => topic.settings,
      get topicsChangedIndex() {
        return changedIndex;
      },
      get limited() {
        const partitions = [1, 2, 3];
        const all = { ...TOPIC_SETTINGS, ...settings };
        return [{ partitions, changedIndex: settingsIndex, settings: all }];
      },
      get(): unknown {
        return this.limited[0];
      },
      placeOf: () => ({ topic: "t" }),
      isChanging: () => isChanging,
      offload: { isIn: () => false },
      committedRecords: (id: number) => ({ startOffset: 0, endOffset: id === 3 ? 0 : 10 * id }),
    },
  },
  findExcess: (
    _now: Instant,
    partitions: unknown,
    _time: WallMs,
    answer: Then<PartitionExcess[]>,
  ) => void searches.push({ partitions, answer }),
  propose: (_: Instant, draft: Draft, then: Then<never>) => void proposed.push({ draft, then }),
};
const excess = (partition: number, startOffset: number) =>
  ({ partition, startOffset, keptFrom: 44 }) as PartitionExcess;
const found = (now: Instant, all: PartitionExcess[]) => searches.at(-1)?.answer(all, now);

beforeEach(() => {
  searches = [];
  proposed = [];
  settings = { retentionMs: HOUR, retentionBytes: 1000 };
  changedIndex = 5;
  settingsIndex = 5;
  isChanging = false;
  replica.raft = { role: "leader", term: 2 };
  replica.state.committed = { index: 30, term: 2 };
  replica.state.end = { index: 30 };
  retention = new TopicRetention(replica as never, gateOf(replica));
});

test("an age that the clocks cannot be trusted with is ignored", () => {
  retention.advance(at(1), true, time, () => null);
  expect(searches).toMatchObject([{ partitions: [{ ageMsMax: null, bytesMax: 1000 }, {}] }]);
  settings = { retentionMs: HOUR };
  const other = new TopicRetention(replica as never, gateOf(replica));
  expect(other.advance(at(1), true, time, () => null)).toBe(true);
  expect(searches).toHaveLength(1);
  expect(other.deadline).toBe(at(1 + HOUR / 8000));
});

test("it trims what exceeds the limits, but no records that may still be replaced", () => {
  retention.advance(at(1), true, time, (ms) => ms);
  found(at(2), [excess(1, 7), excess(2, 25), excess(3, 0)]);
  expect(proposed.map(({ draft }) => draft.control)).toEqual([
    { kind: "trim", startOffset: 7, partition: { id: 1, keptFrom: 44 } },
    { kind: "trim", startOffset: 20, partition: { id: 2, keptFrom: 31 } },
  ]);
  retention.rolled(at(3));
  expect(retention.advance(at(3), true, time, (ms) => ms)).toBe(false);
  for (const { then } of proposed) then({ kind: "committed" } as never, at(4));
  expect(retention.advance(at(4), true, time, (ms) => ms)).toBe(true);
});

test("a new leader waits until it knows the latest settings, and so does a search", () => {
  replica.state.committed = { index: 30, term: 1 };
  expect(retention.advance(at(1), true, time, (ms) => ms)).toBe(false);
  expect([retention.deadline, retention.awaitsEntries]).toEqual([NEVER, true]);
  replica.state.committed = { index: 31, term: 2 };
  expect(retention.advance(at(2), true, time, (ms) => ms)).toBe(true);
  changedIndex = 32;
  settingsIndex = 32;
  found(at(3), [excess(1, 7)]);
  expect(proposed).toEqual([]);
  expect(retention.advance(at(3), true, time, (ms) => ms)).toBe(true);
});

test("no trim is put behind a change of the limits that is not committed yet", () => {
  retention.advance(at(1), true, time, (ms) => ms);
  isChanging = true;
  found(at(2), [excess(1, 7)]);
  expect(proposed).toEqual([]);
  [isChanging, changedIndex, settingsIndex] = [false, 30, 30];
  retention.advance(at(3), true, time, (ms) => ms);
  found(at(3), [excess(1, 7)]);
  expect(proposed).toHaveLength(1);
});

test("no trim is proposed while a longer retention waits for the log", () => {
  let isWaiting = true;
  retention = new TopicRetention(
    replica as never,
    gateOf(replica),
    undefined,
    () => () => isWaiting,
  );
  retention.advance(at(1), true, time, (ms) => ms);
  found(at(2), [excess(1, 7)]);
  expect(proposed).toEqual([]);
  isWaiting = false;
  retention.rolled(at(3));
  retention.advance(at(3), true, time, (ms) => ms);
  found(at(3), [excess(1, 7)]);
  expect(proposed).toHaveLength(1);
});

test("no trim follows a search that began before the cluster's retention changed", () => {
  retention.advance(at(1), true, time, (ms) => ms);
  replica.state.settings = { committed: withStandards({ "topic-retention-ms": 9 * HOUR }) };
  found(at(2), [excess(1, 7)]);
  expect(proposed).toEqual([]);
});

test("limits from a checkpoint are applied, although no topic has changed since the start", () => {
  changedIndex = 0;
  retention.advance(at(1), true, time, (ms) => ms);
  found(at(2), [excess(1, 7)]);
  expect(proposed).toHaveLength(1);
});

test("records that were not committed when their segment was sealed are looked at again", () => {
  settings = { retentionBytes: 1000 };
  retention.advance(at(1), true, time, (ms) => ms);
  found(at(1), []);
  expect(retention.deadline).toBe(NEVER);
  replica.state.end = { index: 40 };
  retention.rolled(at(2));
  retention.advance(at(2), true, time, (ms) => ms);
  found(at(2), []);
  expect(retention.deadline).toBe(at(3));
});

test("a search that ends after the node has stopped proposes nothing", () => {
  retention.advance(at(1), true, time, (ms) => ms);
  retention.stop();
  found(at(2), [excess(1, 7)]);
  expect([searches.length, proposed]).toEqual([1, []]);
});

test("a leader that was deposed during a search goes on when it leads again", () => {
  retention.advance(at(1), true, time, (ms) => ms);
  retention.advance(at(2), false, time, (ms) => ms);
  replica.raft = { role: "follower", term: 3 };
  found(at(3), [excess(1, 7)]);
  replica.raft = { role: "leader", term: 4 };
  replica.state.committed = { index: 31, term: 4 };
  expect(retention.advance(at(4), true, time, (ms) => ms)).toBe(true);
  expect([searches.length, proposed.length]).toEqual([2, 0]);
});
