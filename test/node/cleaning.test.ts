// The log is cleaned after a checkpoint that covers a trim, one segment at a time.

import { expect, test } from "vitest";
import { type Instant, type LogIndex, NEVER } from "../../src/base/ids.ts";
import { TOPIC_SETTINGS } from "../../src/base/topics.ts";
import type { LogEvent } from "../../src/log/protocol.ts";
import { Cleaning } from "../../src/node/duties/cleaning.ts";
import type { Replica } from "../../src/node/replica.ts";

const at = (seconds: number) => (seconds * 1_000_000) as Instant;

function setUp(isUsed = false) {
  const steps: LogEvent[] = [];
  const trims = { trimCount: 0, lastTrimIndex: 0, startsAsOf: () => () => null };
  const topics = { isUsed, ...trims, compacted: [] };
  const replica = {
    state: { topics, committedMembership: { members: [] } },
    get log() {
      return this;
    },
    checkpoints: {
      index: 40,
      request: () => void replica.requested++,
      take: () => void replica.taken++,
    },
    cleanPasses: 7,
    isCleaning: false,
    requested: 0,
    taken: 0,
    stepLog: (_: Instant, event: LogEvent) => void steps.push(event),
  };
  const links = { routeTo: () => null, send: () => undefined };
  const cleaning = new Cleaning(replica as unknown as Replica, links, () => undefined);
  cleaning.start(at(0));
  return { steps, topics, replica, cleaning };
}

test("nothing is cleaned while nothing is trimmed", () => {
  const { cleaning } = setUp();
  cleaning.onCommit(at(1));
  cleaning.onCheckpoint(at(2));
  expect(cleaning.deadline).toBe(NEVER);
});

test("after a trim the segments are cleaned once a checkpoint covers it, until the end", () => {
  const { cleaning, topics, replica, steps } = setUp();
  topics.trimCount++;
  cleaning.onCommit(at(1));
  expect(cleaning.deadline).toBe(at(61));
  cleaning.onCheckpoint(at(10));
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
  cleaning.onCommit(at(1));
  cleaning.alarm(at(61));
  cleaning.alarm(at(63));
  expect([replica.requested, steps.length]).toEqual([1, 1]);
});

/** The log copies one segment, and ends its pass with the next step. `between` runs in between. */
function runPass({ cleaning, replica }: ReturnType<typeof setUp>, between = () => {}): void {
  const { stepLog } = replica;
  const step = (effect: () => unknown) => {
    replica.stepLog = (now, event) => void [stepLog(now, event), effect()];
    cleaning.alarm(cleaning.deadline);
  };
  step(() => Object.assign(replica, { isCleaning: true }));
  replica.isCleaning = false;
  between();
  step(() => replica.cleanPasses++);
  replica.stepLog = stepLog;
  cleaning.alarm(cleaning.deadline);
}

test.each([
  ["stays behind the trim", 40, 1],
  ["reaches the trim only during the pass", 41, 0],
])("a second pass follows if the checkpoint %s", (_, index, taken) => {
  const parts = setUp();
  const { cleaning, topics, replica, steps } = parts;
  Object.assign(topics, { trimCount: 1, lastTrimIndex: 41 });
  cleaning.onCommit(at(1));
  // The disk or the state machine lags, so this checkpoint ends before the trim.
  cleaning.onCheckpoint(at(10));
  runPass(parts, () => Object.assign(replica.checkpoints, { index }));
  expect([cleaning.deadline, replica.taken]).toEqual([at(76), taken]);
  replica.checkpoints.index = 41;
  cleaning.alarm(at(76));
  runPass(parts);
  expect(steps).toMatchObject([{ at: 40 }, { at: index }, { at: 41 }, { at: 41 }]);
  expect([cleaning.deadline, replica.taken]).toEqual([NEVER, taken]);
});

test("one pass is enough if the checkpoint reaches the trim before the log begins it", () => {
  const parts = setUp();
  const { cleaning, topics, replica } = parts;
  Object.assign(topics, { trimCount: 1, lastTrimIndex: 41 });
  cleaning.onCommit(at(1));
  cleaning.onCheckpoint(at(10));
  // The log ignores this step, because the checkpoint is not durable yet.
  cleaning.alarm(at(12));
  replica.checkpoints.index = 41;
  runPass(parts);
  expect([cleaning.deadline, replica.taken]).toEqual([NEVER, 0]);
});

test.each([
  [0, NEVER],
  [1, at(61)],
])("a snapshot is installed, and %i trims after it are committed at once", (trimCount, due) => {
  const { cleaning, topics, replica } = setUp();
  replica.state = { ...replica.state, topics: { ...topics, trimCount } };
  cleaning.onCommit(at(1));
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
  cleaning.onCommit(at(1));
  for (let alarms = 0; alarms < 10; alarms++) cleaning.alarm(cleaning.deadline);
  expect(steps.length).toBeGreaterThan(1);
  expect(cleaning.deadline).toBeGreaterThan(at(75));
});

test("a node that was stopped before it had cleaned does it after the start", () => {
  expect(setUp(true).cleaning.deadline).toBe(at(60));
});

test("a segment that may have trims from before the start is cleaned when it is committed", () => {
  const parts = setUp(true);
  const { cleaning, replica, steps } = parts;
  const committed = { index: 49 };
  Object.assign(replica.state, { committed });
  Object.assign(replica, { segmentDigest: (last: number) => ({ firstIndex: last - 19 }) });
  const pass = () => [cleaning.alarm(cleaning.deadline), runPass(parts)];
  pass();
  cleaning.sealed(at(100), 50 as LogIndex);
  expect([cleaning.deadline, cleaning.awaitsEntries]).toEqual([NEVER, true]);
  committed.index = 70;
  cleaning.onCommit(at(101));
  expect([cleaning.deadline, cleaning.awaitsEntries]).toEqual([at(161), false]);
  // The checkpoint of this pass ends before the segment does.
  pass();
  expect(replica.taken).toBe(1);
  replica.checkpoints.index = 50;
  pass();
  expect(steps.at(-1)).toMatchObject({ at: 50 });
  cleaning.sealed(at(300), 70 as LogIndex);
  expect([cleaning.deadline, cleaning.awaitsEntries]).toEqual([NEVER, false]);
});

test("the log is cleaned again after a repair, because a corrupt entry keeps its segment", () => {
  const { cleaning, topics } = setUp();
  cleaning.refilled(at(1));
  expect(cleaning.deadline).toBe(NEVER);
  topics.isUsed = true;
  cleaning.refilled(at(2));
  expect(cleaning.deadline).toBe(at(62));
});
