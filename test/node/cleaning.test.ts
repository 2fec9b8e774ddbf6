// The log is cleaned after a checkpoint that covers a trim, one segment at a time.

import { expect, test } from "vitest";
import { type Instant, NEVER } from "../../src/base/ids.ts";
import { TOPIC_SETTINGS } from "../../src/base/topics.ts";
import type { LogEvent } from "../../src/log/protocol.ts";
import { Cleaning } from "../../src/node/cleaning.ts";
import type { Replica } from "../../src/node/replica.ts";

const at = (seconds: number) => (seconds * 1_000_000) as Instant;

function setUp(isUsed = false) {
  const steps: LogEvent[] = [];
  const topics = { isUsed, trimCount: 0, startsAsOf: () => () => null, compacted: [] };
  const replica = {
    state: { topics },
    checkpointIndex: 40,
    cleanPasses: 7,
    isCleaning: false,
    requested: 0,
    requestCheckpoint: () => void replica.requested++,
    stepLog: (_: Instant, event: LogEvent) => void steps.push(event),
  };
  const cleaning = new Cleaning(replica as unknown as Replica, () => undefined);
  cleaning.begin(at(0), { routeTo: () => null, send: () => undefined });
  return { steps, topics, replica, cleaning };
}

test("nothing is cleaned while nothing is trimmed", () => {
  const { cleaning } = setUp();
  cleaning.committed(at(1));
  cleaning.checkpointTaken(at(2));
  expect(cleaning.deadline).toBe(NEVER);
});

test("after a trim the segments are cleaned once a checkpoint covers it, until the end", () => {
  const { cleaning, topics, replica, steps } = setUp();
  topics.trimCount++;
  cleaning.committed(at(1));
  expect(cleaning.deadline).toBe(at(61));
  cleaning.checkpointTaken(at(10));
  expect(cleaning.deadline).toBe(at(12));
  cleaning.alarm(at(12));
  replica.isCleaning = true;
  cleaning.alarm(at(14));
  expect(steps).toMatchObject([{ kind: "clean", at: 40, bytesMax: 1 }]);
  replica.isCleaning = false;
  cleaning.alarm(at(16));
  expect(steps).toHaveLength(2);
  replica.cleanPasses++;
  cleaning.alarm(at(18));
  expect([cleaning.deadline, steps.length, replica.requested]).toEqual([NEVER, 2, 0]);
});

test("a trim in an idle log gets a checkpoint of its own", () => {
  const { cleaning, topics, replica, steps } = setUp();
  topics.trimCount++;
  cleaning.committed(at(1));
  cleaning.alarm(at(61));
  cleaning.alarm(at(63));
  expect([replica.requested, steps.length]).toEqual([1, 1]);
});

test.each([
  [0, NEVER],
  [1, at(61)],
])("a snapshot is installed, and %i trims after it are committed at once", (trimCount, due) => {
  const { cleaning, topics, replica } = setUp();
  replica.state = { topics: { ...topics, trimCount } };
  cleaning.committed(at(1));
  expect(cleaning.deadline).toBe(due);
});

test("a log that cannot be cleaned yet, as on a full disk, is asked again only after a while", () => {
  const { cleaning, topics, replica, steps } = setUp();
  const settings = { ...TOPIC_SETTINGS, cleanup: "compact" };
  const committedRecords = () => ({ startOffset: 0, endOffset: 100_000, keptFrom: 0 });
  Object.assign(topics, { compacted: [{ partitions: [1], settings }], committedRecords });
  const state = { topics, committed: { timestamp: 0 }, committedMembership: { members: [] } };
  const read = (now: Instant, _: unknown, then: (read: unknown, now: Instant) => void) =>
    then({ kind: "failed" }, now);
  Object.assign(replica, { state, read });
  cleaning.committed(at(1));
  for (let alarms = 0; alarms < 10; alarms++) cleaning.alarm(cleaning.deadline);
  expect(steps.length).toBeGreaterThan(1);
  expect(cleaning.deadline).toBeGreaterThan(at(75));
});

test("a node that was stopped before it had cleaned does it after the start", () => {
  expect(setUp(true).cleaning.deadline).toBe(at(60));
});

test("the log is cleaned again after a repair, because a corrupt entry keeps its segment", () => {
  const { cleaning, topics } = setUp();
  cleaning.refilled(at(1));
  expect(cleaning.deadline).toBe(NEVER);
  topics.isUsed = true;
  cleaning.refilled(at(2));
  expect(cleaning.deadline).toBe(at(62));
});
