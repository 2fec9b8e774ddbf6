// Cursors and fences while entries are appended, truncated and committed, and in checkpoints.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { LogIndex, Offset, Term, WallMs } from "../../../src/core/base/ids.ts";
import type { Control, EntryHead } from "../../../src/core/entries/entry.ts";
import { State } from "../../../src/core/state/state.ts";
import { cases } from "../../effort.ts";

const ANYWHERE = { expectedEndOffset: null };

function next(state: State, control: Control | null, timestamp = 0): EntryHead {
  const { index, term, endOffset, timestamp: before } = state.end;
  return {
    kind: control?.kind ?? "records",
    codec: 0,
    critical: true,
    index: (index + 1) as LogIndex,
    term: Math.max(term, 1) as Term,
    prevTerm: term,
    offset: endOffset,
    count: control === null ? 1 : 0,
    timestamp: Math.max(before, timestamp) as WallMs,
    bodyLength: 0,
    bodyCrc: 0,
    rawLength: 0,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    ...(control === null ? {} : { control }),
  };
}

const cursor = (name: string, offset: number | null, ttlMs = 0): Control => {
  return { kind: "cursor", name, offset: offset as Offset | null, ttlMs };
};
const append = (state: State, control: Control | null, timestamp = 0) =>
  state.append(next(state, control, timestamp));
const commitAll = (state: State) => state.commit(state.end.index, () => undefined);
const shown = (state: State, names: readonly string[] | null = null) =>
  state.committedCursors(names).map(({ name, offset }) => `${name}=${offset}`);

describe("a cursor", () => {
  test("that an uncommitted entry has deleted is refused when that entry is committed", () => {
    const state = State.empty(10);
    append(state, cursor("a", 5));
    commitAll(state);
    append(state, cursor("a", null));
    for (const control of [cursor("a", null), cursor("a", 7)]) {
      const conditions = { ...ANYWHERE, expectedCursor: 5 as Offset };
      const verdict = state.admit(next(state, control), conditions);
      expect(verdict).toMatchObject({ kind: "refused", dependsOn: 2 });
    }
  });

  test("with a future timestamp expires relative to the time to which log time is set back", () => {
    const state = State.empty(10);
    append(state, cursor("a", 1, 100), 50);
    append(state, cursor("b", 1, 100), 9000);
    commitAll(state);
    expect(shown(state)).toEqual(["b=1"]);
    const clock = () => ({ ...next(state, null), kind: "clock", count: 0 }) as const;
    state.append({ ...clock(), timestamp: 60 as WallMs });
    state.truncate(3 as LogIndex);
    append(state, null, 9099);
    commitAll(state);
    expect(shown(state)).toEqual(["b=1"]);
    state.append({ ...clock(), timestamp: 60 as WallMs });
    expect(shown(state)).toEqual(["b=1"]);
    commitAll(state);
    expect(shown(state)).toEqual(["a=1", "b=1"]);
    append(state, null, 159);
    commitAll(state);
    expect(shown(state)).toEqual(["b=1"]);
    append(state, null, 160);
    commitAll(state);
    expect(shown(state)).toEqual([]);
  });

  test("expires by log time, and then does not exist any more", () => {
    const state = State.empty(10);
    append(state, cursor("a", 5, 100), 1000);
    append(state, null, 1099);
    commitAll(state);
    expect(shown(state)).toEqual(["a=5"]);
    append(state, null, 1100);
    commitAll(state);
    expect(shown(state)).toEqual([]);
    const removed = { ...ANYWHERE, expectedCursor: null };
    expect(state.admit(next(state, cursor("a", 1)), removed).kind).toBe("new");
  });

  test("can be created in a full table only if another one has expired", () => {
    const state = State.empty(10, 2);
    append(state, cursor("late", 1, 500), 1000);
    append(state, cursor("soon", 1, 100), 1000);
    const third = (timestamp: number) =>
      state.admit(next(state, cursor("third", 1), timestamp), ANYWHERE);
    expect(third(1099)).toMatchObject({ fault: { code: "overloaded", what: "cursors" } });
    expect(third(1100).kind).toBe("new");
    append(state, cursor("third", 1), 1100);
    commitAll(state);
    expect(shown(state)).toEqual(["late=1", "third=1"]);
  });

  test("that was removed to make room returns if the new one is truncated", () => {
    const state = State.empty(10, 1);
    append(state, cursor("a", 1, 100), 1000);
    commitAll(state);
    append(state, cursor("b", 1), 1100);
    state.truncate(2 as LogIndex);
    expect(shown(state)).toEqual(["a=1"]);
  });
});

test("a checkpoint restores cursors and fence as they were committed", async () => {
  const steps = fc.array(
    fc.oneof(
      fc.record({ name: fc.constantFrom("a", "b", "ü"), offset: fc.option(fc.nat(9)) }),
      fc.record({ token: fc.constantFrom("", "w1", "w2") }),
    ),
    { maxLength: 12 },
  );
  await fc.assert(
    fc.property(steps, fc.nat(), (list, cut) => {
      const [whole, prefix] = [State.empty(10), State.empty(10)];
      const committed = list.length === 0 ? 0 : cut % (list.length + 1);
      for (const [at, step] of list.entries()) {
        const control: Control =
          "token" in step ? { kind: "fence", token: step.token } : cursor(step.name, step.offset);
        append(whole, control, at);
        if (at < committed) append(prefix, control, at);
      }
      whole.commit(committed as LogIndex, () => undefined);
      commitAll(prefix);
      const bytes = whole.encodeCommitted();
      expect(bytes).toEqual(prefix.encodeCommitted());
      const restored = State.restore(10, whole.committed, bytes);
      expect(restored?.encodeCommitted()).toEqual(bytes);
      expect(restored?.committedCursors(null)).toEqual(whole.committedCursors(null));
      for (let at = 0; at < bytes.length; at++) {
        expect(State.restore(10, whole.committed, bytes.subarray(0, at) as never)).toBeNull();
      }
    }),
    { numRuns: cases(60) },
  );
});
