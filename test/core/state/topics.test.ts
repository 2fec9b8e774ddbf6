// Topics in the replicated state: admission, truncation, and checkpoints that do not depend on what
// is still uncommitted.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { isFault } from "../../../src/core/base/faults.ts";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Control, type Draft, headOf } from "../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS, type TopicChange } from "../../../src/core/entries/topics.ts";
import { keptFromIn } from "../../../src/core/state/checkpoint.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import { NOTHING_KEPT } from "../../../src/core/state/topic.ts";
import { cases } from "../../effort.ts";

const ANYWHERE = { expectedEndOffset: null };
const ignore = () => undefined;

function propose(state: State, draft: Draft): void {
  const { index, term } = state.end;
  state.append(headOf(draft, (index + 1) as LogIndex, Math.max(term, 1) as Term, state.end));
}

const control = (change: Control) => controlDraft(change, 0 as WallMs);
const change = (state: State, topic: TopicChange) =>
  propose(state, control({ kind: "topic", change: topic }));
const create = (state: State, name: string, partitions = 1) =>
  change(state, { kind: "create", name, partitions, settings: TOPIC_SETTINGS });

function records(state: State, name: string, partition: number, more: Partial<Draft> = {}): Draft {
  const found = state.topics.lastPartition({ name, partition });
  if (isFault(found)) throw new Error(found.code);
  const { count = 1, ...rest } = more;
  const span = { id: found.id, offset: found.endOffset, count };
  const draft = control({ kind: "fence", token: "" });
  const { control: _, ...plain } = draft;
  return { ...plain, kind: "topic-records", count: 0, partition: span, ...rest };
}

describe("a topic", () => {
  test("cannot have the name of another one, nor one that differs only by case", () => {
    const state = State.empty(10);
    create(state, "orders");
    const fresh = { kind: "create", partitions: 1, settings: TOPIC_SETTINGS } as const;
    const verdict = (name: string) =>
      state.admit(control({ kind: "topic", change: { ...fresh, name } }), ANYWHERE);
    expect(verdict("orders")).toMatchObject({ fault: { code: "topic-exists" }, dependsOn: 1 });
    expect(verdict("ORDERS")).toMatchObject({ fault: { existing: "orders" } });
    expect(verdict("default")).toMatchObject({ fault: { code: "topic-exists" } });
    expect(verdict("order")).toEqual({ kind: "new" });
  });

  test("refuses a trim beyond its end only once it is committed itself", () => {
    const state = State.empty(10);
    create(state, "orders");
    const partition = { id: 1 as PartitionId, keptFrom: 1 as LogIndex };
    const trim = control({ kind: "trim", startOffset: 5 as Offset, partition });
    const refusal = { fault: { code: "offset-out-of-range", endOffset: 0 }, dependsOn: 1 };
    expect(state.admit(trim, ANYWHERE)).toMatchObject(refusal);
  });

  test("is fenced, and has conditions, apart from the others", () => {
    const state = State.empty(10);
    create(state, "orders", 2);
    propose(state, records(state, "orders", 0));
    const found = state.topics.lastPartition({ name: "orders", partition: 0 });
    if (isFault(found)) throw new Error("the partition exists");
    propose(state, control({ kind: "fence", token: "a", partition: found.id }));
    const draft = records(state, "orders", 0);
    const fenced = state.admit(draft, { ...ANYWHERE, fencingToken: "b" });
    expect(fenced).toMatchObject({ fault: { code: "fenced-off" }, dependsOn: 3 });
    const moved = state.admit(draft, { expectedEndOffset: 0 as never });
    expect(moved).toMatchObject({ fault: { code: "end-offset-mismatch", endOffset: 1 } });
    const other = records(state, "orders", 1);
    expect(state.admit(other, { ...ANYWHERE, fencingToken: "" })).toEqual({ kind: "new" });
    const change = { kind: "configure", name: "orders", partitions: 3, settings: {} } as const;
    propose(state, control({ kind: "topic", change }));
    const added = state.admit(records(state, "orders", 2), { expectedEndOffset: 7 as never });
    expect(added).toMatchObject({ fault: { endOffset: 0 }, dependsOn: 4 });
    expect(
      state.admit({ ...other, partition: undefined, kind: "records" } as never, ANYWHERE),
    ).toEqual({ kind: "new" });
  });
});

describe("the entries that topics need", () => {
  test("begin with the first record that is not trimmed", () => {
    const state = State.empty(10);
    expect(state.topics.keptFrom).toBeNull();
    create(state, "a");
    create(state, "b");
    state.commit(state.end.index, ignore);
    expect(state.topics.keptFrom).toBe(NOTHING_KEPT);
    propose(state, records(state, "a", 0)); // 3
    propose(state, records(state, "b", 0)); // 4
    propose(state, records(state, "a", 0)); // 5
    state.commit(state.end.index, ignore);
    expect(state.topics.keptFrom).toBe(3);
    const trim = { kind: "trim", startOffset: 1, partition: { id: 1, keptFrom: 5 } };
    propose(state, control(trim as Control));
    state.commit(state.end.index, ignore);
    expect(state.topics.keptFrom).toBe(4);
    expect(state.startOffset).toBe(0);
    change(state, { kind: "delete", name: "b" });
    state.commit(state.end.index, ignore);
    expect(state.topics.keptFrom).toBe(5);
  });
});

test("A checkpoint without kept records says so about its own entries only", () => {
  const state = State.empty(10);
  create(state, "a");
  propose(state, records(state, "a", 0)); // 2
  const trim = { kind: "trim", startOffset: 1, partition: { id: 1, keptFrom: 3 } };
  propose(state, control(trim as Control)); // 3
  state.commit(state.end.index, ignore);
  expect(keptFromIn(state.encodeCommitted())).toBe(4);
});

test("Full members are never told that entries may go which can still be replaced", () => {
  const state = State.empty(10);
  create(state, "orders");
  state.commit(state.end.index, ignore);
  propose(state, records(state, "orders", 0));
  change(state, { kind: "delete", name: "orders" });
  expect(state.keptFromAt(state.end.index)).toBe(2);
});

test("A truncated commit of a consumer group leaves the offsets as they were", () => {
  const state = State.empty(10);
  const commit = (offset: number) => {
    const offsets = [{ partition: 0, offset, metadata: "" }] as never;
    const committed = { kind: "commit", group: "g", by: null, offsets } as const;
    propose(state, control({ kind: "group", change: committed }));
  };
  commit(4);
  const before = state.encodeLatest();
  commit(7);
  expect(state.encodeLatest()).not.toEqual(before);
  state.truncate(2 as LogIndex);
  expect(state.encodeLatest()).toEqual(before);
});

/** What one step of a run does; numbers choose among what exists. */
const step = fc.tuple(fc.integer({ min: 0, max: 7 }), fc.nat({ max: 5 }), fc.nat({ max: 3 }));

function apply(state: State, [act, which, count]: [number, number, number]): void {
  const name = `t${which % 3}`;
  const place = { name, partition: which % 2 };
  const found = state.topics.lastPartition(place);
  const exists = !isFault(found) || found.code === "unknown-partition";
  if (act === 0 && !exists) create(state, name, 1 + (which % 2));
  else if (act === 1 && exists) change(state, { kind: "delete", name });
  else if (act === 2 && exists) {
    const settings = { retentionMs: count + 1 };
    change(state, { kind: "configure", name, partitions: 2, settings });
  } else if (isFault(found)) propose(state, { ...control({ kind: "fence", token: "" }) });
  else if (act === 3) {
    const partition = { id: found.id, keptFrom: found.keptFrom };
    propose(state, control({ kind: "trim", startOffset: found.startOffset, partition }));
  } else if (act === 4) {
    propose(state, control({ kind: "fence", token: `${count}`, partition: found.id }));
  } else {
    const producer = act === 5 ? { producerId: 1 + state.end.index } : {};
    propose(state, records(state, name, place.partition, { count: count + 1, ...producer }));
  }
}

const machine = new Uint8Array(0) as never;

/** The id of the topic with this name; null if there is none. */
const idOf = (state: State, name: string) =>
  state.topics.infos(null).find((topic) => topic.name === name)?.id ?? null;

test("a client that knows a topic's id reaches the topic until it is deleted, and no other one", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const state = State.empty(10);
      /** Each topic that there was, with the partition that its id leads to. */
      const known = new Map<number, { name: string; partition: PartitionId }>();
      for (const one of steps) {
        apply(state, one);
        state.commit(state.end.index, ignore);
        for (const name of ["t0", "t1", "t2"]) {
          const found = state.topics.committedPartition({ name, partition: 0 });
          const id = idOf(state, name);
          if (id !== null && "id" in found && !known.has(id)) {
            known.set(id, { name, partition: found.id });
          }
        }
        const restored = State.restore(10, state.committed, state.encodeCommitted()) as State;
        for (const [id, { name, partition }] of known) {
          const expected = idOf(state, name) === id ? { id: partition } : { code: "topic-deleted" };
          const place = { name, partition: 0, id };
          expect(state.topics.lastPartition(place)).toMatchObject(expected);
          expect(restored.topics.committedPartition(place)).toMatchObject(expected);
        }
      }
    }),
    { numRuns: cases(100) },
  );
});

describe("a checkpoint", () => {
  test("is the same whatever was appended after it, and whatever was truncated", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), fc.array(step), fc.nat(), (kept, lost, at) => {
        const state = State.empty(10);
        for (const one of kept) apply(state, one);
        const { index } = state.end;
        for (const one of lost) apply(state, one);
        if (state.end.index > index) state.truncate((index + 1) as LogIndex);
        const plain = State.empty(10);
        for (const one of kept) apply(plain, one);
        // What the next append is checked against.
        expect(state.encodeLatest()).toEqual(plain.encodeLatest());
        const middle = (index === 0 ? 0 : at % (index + 1)) as LogIndex;
        plain.commit(middle, ignore);
        const expected = encodeStateAt(plain.stateAt(middle), machine);
        state.commit(index, ignore);
        const bytes = encodeStateAt(state.stateAt(middle), machine);
        expect(bytes).toEqual(expected);
        const point = state.stateAt(middle).at;
        const restored = State.restore(10, point, bytes);
        expect(restored?.encodeCommitted()).toEqual(bytes);
        const needed = restored?.topics.keptFrom ?? null;
        expect(keptFromIn(bytes)).toBe(needed === null ? null : Math.min(needed, middle + 1));
      }),
      { numRuns: cases(200) },
    );
  });
});

test("names may differ only by case if that is asked for", () => {
  const state = State.empty(10);
  const twin = { kind: "create", name: "Orders", partitions: 1, settings: TOPIC_SETTINGS } as const;
  const admit = (change: TopicChange) =>
    state.admit(control({ kind: "topic", change }), ANYWHERE).kind;
  create(state, "orders");
  expect([admit(twin), admit({ ...twin, isCaseSensitive: true })]).toEqual(["refused", "new"]);
  change(state, twin);
  state.commit(state.end.index, ignore);
  const { topics } = State.restore(10, state.end, state.encodeCommitted()) as State;
  expect([topics.partitionsOf("orders"), topics.partitionsOf("Orders")]).toEqual([[1], [2]]);
});

describe("a producer of Kafka", () => {
  const producerId = 2 ** 50;
  function send(state: State, name: string, more: Partial<Draft>, mayResume = false): string {
    const draft = records(state, name, 0, { producerId, ...more });
    const admission = state.admit(draft, { ...ANYWHERE, mayResume });
    if (admission.kind === "new") propose(state, draft);
    state.commit(state.end.index, ignore);
    return admission.kind === "refused" ? admission.fault.code : admission.kind;
  }

  test("wraps its sequence, and repeats are found on both sides", () => {
    const state = State.empty(10);
    create(state, "t");
    const last = { sequence: 2 ** 31 - 2, count: 5 };
    const sent = [
      { count: last.sequence },
      last,
      { sequence: 3 },
      last,
      { sequence: 3 },
      { sequence: 5 },
    ];
    expect(sent.map((each) => send(state, "t", each)).join()).toBe(
      "new,new,new,duplicate,duplicate,sequence-gap",
    );
  });

  test("begins at any sequence only if its broker allows that", () => {
    const state = State.empty(10);
    create(state, "t");
    expect([1, 0].map((sequence) => send(state, "t", { sequence }))).toEqual([
      "sequence-gap",
      "new",
    ]);
    create(state, "u");
    const resumed = [7, 9].map((sequence) => send(state, "u", { sequence }, true));
    expect(resumed).toEqual(["new", "sequence-gap"]);
  });

  test("leaves a full table after five idle minutes, and can continue afterwards", () => {
    const state = State.empty(1);
    const at = (minutes: number) => (minutes * 60_000) as WallMs;
    expect(send(state, "default", {})).toBe("new");
    expect(send(state, "default", { producerId: 7, timestamp: at(4) })).toBe("overloaded");
    expect(send(state, "default", { producerId: 7, timestamp: at(5) })).toBe("new");
    expect(send(state, "default", { sequence: 1, timestamp: at(64) }, true)).toBe("overloaded");
    expect(send(state, "default", { sequence: 1, timestamp: at(65) }, true)).toBe("new");
  });
});
