// The replicated state while entries are appended, truncated and committed.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId, Offset, Term, WallMs } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf, NO_MEMBERS } from "../../../src/core/entries/cluster-members.ts";
import { type Control, type EntryHead, LOG_START } from "../../../src/core/entries/entry.ts";
import { KAFKA_PRODUCER_MIN } from "../../../src/core/entries/record-batch.ts";
import { BATCHES_REMEMBERED, PRODUCER_IDLE_MS } from "../../../src/core/state/producers.ts";
import { RECENT_ENTRIES } from "../../../src/core/state/recent-batches.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import { cases } from "../../effort.ts";

interface Request {
  readonly producerId: number;
  readonly epoch?: number;
  readonly sequence?: number;
  readonly count?: number;
  readonly timestamp?: number;
}

/** What an append with this wish would be as the next entry of `state`. */
function next(state: State, request: Request): EntryHead {
  const { index, term, endOffset, timestamp } = state.end;
  return {
    kind: "records",
    codec: 0,
    critical: true,
    index: (index + 1) as LogIndex,
    term: Math.max(term, 1) as Term,
    prevTerm: term,
    offset: endOffset,
    count: request.count ?? 1,
    timestamp: Math.max(timestamp, request.timestamp ?? 0) as WallMs,
    bodyLength: 0,
    bodyCrc: 0,
    rawLength: 0,
    producerId: request.producerId,
    epoch: request.epoch ?? 0,
    sequence: request.sequence ?? 0,
  };
}

const ANYWHERE = { expectedEndOffset: null };
const append = (state: State, request: Request) => state.append(next(state, request));
const admit = (state: State, request: Request) => state.admit(next(state, request), ANYWHERE);
const ignore = () => undefined;

describe("a producer", () => {
  test("that repeats a batch gets the position of the first one", () => {
    const state = State.empty(10);
    append(state, { producerId: 7, count: 3 });
    append(state, { producerId: 7, sequence: 3 });
    const again = admit(state, { producerId: 7, sequence: 0, count: 3 });
    expect(again).toMatchObject({ kind: "duplicate", batch: { index: 1, offset: 0 } });
    expect(admit(state, { producerId: 7, sequence: 3 })).toMatchObject({ batch: { offset: 3 } });
    expect(admit(state, { producerId: 7, sequence: 4 })).toEqual({ kind: "new" });
  });

  test("that skips a sequence is refused, with the expected one", () => {
    const state = State.empty(10);
    append(state, { producerId: 7, count: 3 });
    const fault = { code: "sequence-gap", expected: 3, sequence: 5 };
    expect(admit(state, { producerId: 7, sequence: 5 })).toMatchObject({ fault, dependsOn: 1 });
    const unknown = { code: "sequence-gap", expected: 0, sequence: 2 };
    expect(admit(state, { producerId: 8, sequence: 2 })).toMatchObject({ fault: unknown });
  });

  test("that repeats a sequence with another count is refused as malformed", () => {
    const state = State.empty(10);
    append(state, { producerId: 7, count: 3 });
    const verdict = admit(state, { producerId: 7, sequence: 0, count: 2 });
    expect(verdict).toMatchObject({ kind: "refused", fault: { code: "malformed" } });
  });

  test("of an older epoch is refused; one of a newer epoch starts at 0", () => {
    const state = State.empty(10);
    append(state, { producerId: 7, epoch: 2, count: 5 });
    expect(admit(state, { producerId: 7, epoch: 1, sequence: 5 })).toMatchObject({
      fault: { code: "producer-fenced", currentEpoch: 2 },
    });
    expect(admit(state, { producerId: 7, epoch: 3, sequence: 5 })).toMatchObject({
      fault: { code: "sequence-gap", expected: 0 },
    });
    expect(admit(state, { producerId: 7, epoch: 3 })).toEqual({ kind: "new" });
  });

  test("that repeats a batch too late gets the answer that its offset is forgotten, not that it is new", () => {
    const state = State.empty(10);
    for (let sequence = 0; sequence < 2 + BATCHES_REMEMBERED; sequence++) {
      append(state, { producerId: 7, sequence });
    }
    // Those of others, as many as it takes until the first two are let go.
    for (let at = 0; at < 2 * RECENT_ENTRIES; at++) append(state, { producerId: 8, sequence: at });
    state.commit(state.end.index, ignore);
    state.release(state.end.index);
    expect(admit(state, { producerId: 7, sequence: 0 })).toMatchObject({
      fault: { code: "duplicate-forgotten" },
    });
    expect(admit(state, { producerId: 7, sequence: 2 })).toMatchObject({
      kind: "duplicate",
      batch: { index: 3, offset: 2 },
    });
  });

  test("with many batches in flight can repeat each of them at every node, also after a checkpoint", () => {
    const state = State.empty(10);
    for (let at = 0; at < 600; at++) {
      append(state, { producerId: 1 + (at % 2), sequence: at >> 1 });
    }
    state.commit(state.end.index, ignore);
    const restored = State.restore(10, state.committed, state.encodeCommitted());
    for (const sequence of [44, 45, 291, 299]) {
      const batch = { index: 2 * sequence + 1, offset: 2 * sequence, sequence };
      const repeated = { producerId: 1, sequence };
      expect(restored && admit(restored, repeated)).toMatchObject({ kind: "duplicate", batch });
      expect(admit(state, repeated)).toMatchObject({ kind: "duplicate", batch });
    }
    expect(restored && admit(restored, { producerId: 1, sequence: 43 })).toMatchObject({
      fault: { code: "duplicate-forgotten" },
    });
  });

  test("with a future timestamp is idle from the time to which log time is set back", () => {
    const state = State.empty(1);
    append(state, { producerId: 7, timestamp: 9e9 });
    const clock = next(state, { producerId: 0, count: 0 });
    state.append({ ...clock, kind: "clock", timestamp: 1000 as WallMs });
    const admitted = (ms: number) => admit(state, { producerId: 8, timestamp: 1000 + ms }).kind;
    expect([admitted(PRODUCER_IDLE_MS - 1), admitted(PRODUCER_IDLE_MS)]).toEqual([
      "refused",
      "new",
    ]);
    state.truncate(2 as LogIndex);
    expect(admitted(PRODUCER_IDLE_MS)).toBe("refused");
  });

  test("of Kafka gives up its row in a full table after five idle minutes", () => {
    const state = State.empty(1);
    append(state, { producerId: KAFKA_PRODUCER_MIN, timestamp: 1000 });
    const admitted = (ms: number) => admit(state, { producerId: 8, timestamp: 1000 + ms }).kind;
    expect([admitted(299_999), admitted(300_000)]).toEqual(["refused", "new"]);
  });

  test("in a full table is accepted only if another one was idle for long, in log time", () => {
    const state = State.empty(2);
    append(state, { producerId: 1, timestamp: 1000 });
    append(state, { producerId: 2, timestamp: 2000 });
    const soon = { producerId: 3, timestamp: 1000 + PRODUCER_IDLE_MS - 1 };
    expect(admit(state, soon)).toMatchObject({ fault: { code: "overloaded" } });
    append(state, { producerId: 3, timestamp: 1000 + PRODUCER_IDLE_MS });
    expect(state.producerCount).toBe(2);
    expect(admit(state, { producerId: 1, sequence: 1 })).toMatchObject({
      fault: { code: "sequence-gap", expected: 0 },
    });
  });

  test("that made room for an append is known again when that is truncated", () => {
    const state = State.empty(1);
    append(state, { producerId: 1 });
    append(state, { producerId: 2, timestamp: PRODUCER_IDLE_MS });
    expect(admit(state, { producerId: 1, sequence: 1 })).toMatchObject({ kind: "refused" });
    state.truncate(2 as LogIndex);
    expect(admit(state, { producerId: 1, sequence: 1 })).toEqual({ kind: "new" });
  });

  test("with an entry that was not checked before stops the node", () => {
    const state = State.empty(10);
    expect(() => append(state, { producerId: 7, sequence: 1 })).toThrow(/producer/);
  });
});

describe("the expected end offset", () => {
  test("includes uncommitted entries, and a refusal names the last one", () => {
    const state = State.empty(10);
    append(state, { producerId: 0, count: 4 });
    expect(state.admit(next(state, { producerId: 0 }), { expectedEndOffset: 4 as Offset })).toEqual(
      { kind: "new" },
    );
    expect(state.admit(next(state, { producerId: 0 }), { expectedEndOffset: 0 as Offset })).toEqual(
      {
        kind: "refused",
        fault: { code: "end-offset-mismatch", expected: 0, endOffset: 4 },
        dependsOn: 1,
      },
    );
  });
});

describe("the committed part", () => {
  test("is never truncated and never exceeds the log", () => {
    const state = State.empty(10);
    append(state, { producerId: 0 });
    append(state, { producerId: 0 });
    state.commit(1 as LogIndex, ignore);
    expect(() => state.truncate(1 as LogIndex)).toThrow(/committed entry stays/);
    expect(() => state.commit(3 as LogIndex, ignore)).toThrow(/commit/);
  });

  test("passes on every header once, in order", () => {
    const state = State.empty(10);
    const received: number[] = [];
    for (let at = 0; at < 3000; at++) append(state, { producerId: 0 });
    for (const index of [1, 2000, 2000, 2999, 3000]) {
      state.commit(index as LogIndex, (head) => received.push(head.index));
    }
    expect(received).toEqual(Array.from({ length: 3000 }, (_, at) => at + 1));
  });
});

/** Any walk of appends, truncations and commits. */
const walk = fc.array(
  fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({
        kind: fc.constant("append" as const),
        producerId: fc.nat(4),
        newEpoch: fc.boolean(),
        count: fc.integer({ min: 1, max: 3 }),
        timestamp: fc.nat(3 * PRODUCER_IDLE_MS),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant("truncate" as const), drop: fc.nat(6) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("commit" as const), up: fc.nat(6) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("release" as const), up: fc.nat(6) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("trim" as const), to: fc.nat(40) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("members" as const), who: fc.nat(3) }) },
  ),
  { maxLength: 60 },
);

test("the state after truncations equals one that only got the remaining entries", async () => {
  await fc.assert(
    fc.property(walk, (steps) => {
      const state = State.empty(3);
      let log: EntryHead[] = [];
      const used = new Map<number, { epoch: number; next: number }>();
      for (const step of steps) {
        if (step.kind === "append") {
          const known = used.get(step.producerId) ?? { epoch: 0, next: 0 };
          const epoch = step.newEpoch ? known.epoch + 1 : known.epoch;
          const wishes = [known.next, 0].map((sequence) =>
            next(state, { ...step, epoch, sequence }),
          );
          const head = wishes.find((request) => state.admit(request, ANYWHERE).kind === "new");
          if (head === undefined) continue;
          state.append(head);
          log.push(head);
          used.set(step.producerId, { epoch, next: head.sequence + head.count });
        } else if (step.kind === "trim" || step.kind === "members") {
          const head = { ...next(state, { producerId: 0, count: 0 }), control: controlOf(step) };
          state.append(head);
          log.push(head);
        } else if (step.kind === "release") {
          const at = state.committed.index - step.up;
          if (at >= 0) state.release(at as LogIndex);
        } else if (step.kind === "commit") {
          const to = Math.min(state.committed.index + step.up, state.end.index);
          state.commit(to as LogIndex, ignore);
        } else {
          const from = Math.max(state.end.index - step.drop + 1, state.committed.index + 1);
          state.truncate(from as LogIndex);
          log = log.filter(({ index }) => index < from);
        }
      }
      const fresh = State.empty(3);
      for (const head of log) fresh.append(head);
      expect(fresh.end).toEqual(state.end);
      fresh.commit(state.committed.index, ignore);
      const bytes = state.encodeCommitted();
      expect(bytes).toEqual(fresh.encodeCommitted());
      const restored = State.restore(3, state.committed, bytes);
      for (const head of log) if (head.index > state.committed.index) restored?.append(head);
      restored?.commit(state.end.index, ignore);
      fresh.commit(state.end.index, ignore);
      expect(restored?.encodeCommitted()).toEqual(fresh.encodeCommitted());
    }),
    { numRuns: cases(300) },
  );
});

const member = (name: string, instance = "1") => {
  return { id: memberId(name as NodeId, instance.repeat(32)), address: `${name}:1` };
};

function controlOf(step: { kind: "trim"; to: number } | { kind: "members"; who: number }): Control {
  if (step.kind === "trim") return { kind: "trim", startOffset: step.to as Offset };
  const voters = ["a", "b", "c", "d"].slice(0, step.who + 1).map((name) => member(name));
  return { kind: "membership", membership: membershipOf(voters) };
}

const enter = (state: State, control: Control) => {
  state.append({ ...next(state, { producerId: 0, count: 0 }), control });
};

describe("a membership", () => {
  const first = membershipOf([member("a")]);
  const second = membershipOf([member("a"), member("b")]);

  test("is in force from its append on, committed or not, until it is truncated", () => {
    const state = State.empty(10);
    expect(state.membership).toEqual(NO_MEMBERS);
    enter(state, { kind: "membership", membership: first });
    enter(state, { kind: "membership", membership: second });
    state.commit(1 as LogIndex, ignore);
    expect(state.membership).toEqual(second);
    expect(state.committedMembership).toEqual(first);
    state.truncate(2 as LogIndex);
    expect(state.membership).toEqual(first);
  });

  test("is in a checkpoint as it was at that entry, whatever follows", () => {
    const state = State.empty(10);
    enter(state, { kind: "membership", membership: first });
    append(state, { producerId: 7 });
    enter(state, { kind: "membership", membership: second });
    enter(state, { kind: "trim", startOffset: 1 as Offset });
    append(state, { producerId: 7, sequence: 1 });
    state.commit(4 as LogIndex, ignore);
    state.release(2 as LogIndex);
    const then = state.stateAt(2 as LogIndex);
    expect(then).toMatchObject({
      membership: first,
      startOffset: 0,
      at: { index: 2, endOffset: 1 },
    });
    const machine = freeze(new Uint8Array([1, 2, 3]));
    const restored = State.restore(10, then.at, encodeStateAt(then, machine));
    expect(restored?.membership).toEqual(first);
    expect(restored?.takeMachine()).toEqual(machine);
    expect(restored?.takeMachine()).toHaveLength(0);
    expect(restored && admit(restored, { producerId: 7 })).toMatchObject({ kind: "duplicate" });
    expect(restored && admit(restored, { producerId: 7, sequence: 1 }).kind).toBe("new");
  });
});

test("records are gone once a trim is committed, and never return", () => {
  const state = State.empty(10);
  append(state, { producerId: 7, count: 9 });
  enter(state, { kind: "trim", startOffset: 5 as Offset });
  enter(state, { kind: "trim", startOffset: 3 as Offset });
  state.commit(1 as LogIndex, ignore);
  expect(state.startOffset).toBe(0);
  state.commit(3 as LogIndex, ignore);
  expect(state.startOffset).toBe(5);
});

test("a fence holds until its entry is truncated", () => {
  const state = State.empty(10);
  const control: Control = { kind: "fence", token: "mine" };
  state.append({ ...next(state, { producerId: 0, count: 0 }), kind: "fence", control });
  const admitted = (fencingToken: string) => {
    return state.admit(next(state, { producerId: 0 }), { ...ANYWHERE, fencingToken }).kind;
  };
  expect([admitted("mine"), admitted("")]).toEqual(["new", "refused"]);
  state.truncate(1 as LogIndex);
  expect([admitted("mine"), admitted("")]).toEqual(["refused", "new"]);
});

test("only committed records can be trimmed", () => {
  const state = State.empty(10);
  for (let left = 2; left > 0; left--) append(state, { producerId: 0 });
  state.commit(1 as LogIndex, ignore);
  const trim = (offset: number) => {
    const control: Control = { kind: "trim", startOffset: offset as Offset };
    return state.admit({ ...next(state, { producerId: 0, count: 0 }), control }, ANYWHERE);
  };
  expect(trim(1)).toEqual({ kind: "new" });
  expect(trim(2)).toMatchObject({ kind: "refused", fault: { code: "offset-out-of-range" } });
});

test("a checkpoint of an unknown version or with invalid bytes is not restored", () => {
  const state = State.empty(3);
  append(state, { producerId: 1, count: 2 });
  state.commit(1 as LogIndex, ignore);
  const bytes = state.encodeCommitted();
  const newer = bytes.slice();
  newer[3] = 9;
  expect(State.restore(3, LOG_START, newer as typeof bytes)).toBeNull();
  for (let cut = 0; cut < bytes.length; cut++) {
    expect(State.restore(3, LOG_START, bytes.subarray(0, cut) as typeof bytes)).toBeNull();
  }
});
