// A checkpoint of a large state is encoded in steps, and taken less often.

import { expect, test } from "vitest";
import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type LogIndex,
  NEVER,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Control, headOf } from "../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import type { LogEvent } from "../../../src/core/log/protocol.ts";
import { Checkpoints } from "../../../src/core/node/replica/checkpoints.ts";
import type { Storage } from "../../../src/core/node/replica/storage.ts";
import { State } from "../../../src/core/state/state.ts";
import { sorted, withoutPauses } from "../../../src/core/state/steps.ts";

const nameOf = (nth: number) => `${nth}`.padStart(200, "t");

function filled() {
  const state = State.empty(1);
  const append = (control: Control) => {
    const index = (state.end.index + 1) as LogIndex;
    state.append(headOf(controlDraft(control, 0 as WallMs), index, 1 as Term, state.end));
    state.commit(index, () => undefined);
  };
  for (let nth = 1; nth <= 3000; nth++) {
    const name = nameOf(nth);
    const offsets = [{ partition: nth as PartitionId, offset: 0 as Offset, metadata: "" }];
    append({
      kind: "topic",
      change: { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS },
    });
    if (nth <= 2250) continue;
    append({ kind: "group", change: { kind: "commit", group: name, by: null, offsets } });
  }
  return { state, append };
}

test("entries that are committed between the steps do not get into it", () => {
  const { state, append } = filled();
  const written: LogEvent[] = [];
  const stepLog = (_now: Instant, event: LogEvent) => written.push(event);
  const replica = { state, now: 0, log: { durableIndex: Infinity }, stepLog };
  const checkpoints = new Checkpoints(replica as unknown as Storage, 0, () => undefined);
  checkpoints.take();
  let pauses = 0;
  while (checkpoints.deadline !== NEVER) {
    append({ kind: "topic", change: { kind: "delete", name: nameOf(3000 - pauses++) } });
    state.release(checkpoints.neededIndex);
    expect(checkpoints.applyUpTo()).toBe(3750);
    replica.now = checkpoints.deadline;
    checkpoints.alarm();
  }
  expect(pauses).toBeGreaterThan(2);
  const expected = filled().state.encodeCommitted();
  expect(
    written.map((each) => each.kind === "checkpoint" && equalBytes(each.state, expected)),
  ).toEqual([true]);
});

test("the next one waits for ten times its size, for some time, or for a disk that fills", () => {
  const { state, append } = filled();
  let written = 0;
  const log = { durableIndex: Infinity, room: "plenty" };
  const replica = { state, now: 0, log, stepLog: () => written++ };
  const segmentBytes = 2.1 * state.encodeCommitted().length;
  const checkpoints = new Checkpoints(replica as unknown as Storage, segmentBytes, () => 0, {
    largeCheckpointBytes: 1000,
  });
  const advance = (ms: number) => {
    for (const end = replica.now + 1000 * ms; checkpoints.deadline <= end;) {
      replica.now = checkpoints.deadline;
      checkpoints.alarm();
      checkpoints.maybeTake();
    }
    return written;
  };
  const seal = () => {
    append({ kind: "fence", token: "" });
    checkpoints.sealed();
    checkpoints.maybeTake();
    return advance(100);
  };
  expect(Array.from({ length: 12 }, seal)).toEqual([1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3]);
  expect(advance(60_000)).toBe(4);
  expect([seal(), seal()]).toEqual([5, 5]);
  log.room = "scarce";
  expect(seal()).toBe(6);
});

test("sorting in steps gives what a plain sort gives", () => {
  const items = Array.from({ length: 9001 }, (_, nth) => ({ nth, key: (nth * 7919) % 1000 }));
  const compare = (a: { key: number }, b: { key: number }) => a.key - b.key;
  expect([...sorted(items, compare)].length).toBeGreaterThan(5);
  expect(withoutPauses(sorted(items, compare))).toEqual(items.toSorted(compare));
});

test("a state machine does not pass a full disk, which needs a checkpoint to free space", () => {
  const { state } = filled();
  const log = { durableIndex: 3740, backlogBytes: 100, room: "full" };
  const replica = { state, now: 0, log, hasMachine: true };
  const checkpoints = new Checkpoints(replica as unknown as Storage, 4096, () => undefined);
  expect(checkpoints.applyUpTo()).toBe(3740);
  checkpoints.take();
  expect(checkpoints.index).toBe(3740);

  checkpoints.restored(3740 as LogIndex, 0);
  log.room = "plenty";
  expect(checkpoints.applyUpTo()).toBe(3750);
});
