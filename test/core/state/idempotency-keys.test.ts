// The table of idempotency keys: its bytes, and what a truncation undoes. row-bytes.slow.test.ts has its memory.

import { expect, test } from "vitest";
import type { LogIndex, Term, WallMs } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { clockDraft, type Draft, headOf } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { decodeFrame, FRAME_LIMITS, sealFrame } from "../../../src/core/log/format/frame.ts";
import { IdleRows } from "../../../src/core/state/idle-rows.ts";
import { splitSections } from "../../../src/core/state/sections.ts";
import { State } from "../../../src/core/state/state.ts";

const NOW = 1_800_000_000_000 as WallMs;
const hash = (nth: number) => `fffe${nth.toString(16).padStart(20, "0")}`;
const expiry = (...keys: string[]) =>
  controlDraft({ kind: "expiry", producers: [], groups: [], keys }, NOW);

function keyed(nth: number, digest = 2 ** 48 - 1): Draft {
  const idempotency = { keyHash: hash(nth), digest, partitions: 1000 };
  return { ...draftOf([{ value: Uint8Array.of(1) }], NOW), idempotency };
}

/** Applies the entry as a follower gets it, from its bytes. */
function append(state: State, draft: Draft): void {
  const head = headOf(draft, (state.end.index + 1) as LogIndex, 1 as Term, state.end);
  const decoded = decodeFrame(sealFrame(head, draft.bytes), 0, FRAME_LIMITS);
  if (decoded.kind !== "entry") expect.fail(decoded.kind);
  state.append(decoded.entry);
}

function commit(state: State): void {
  state.commit(state.end.index, () => undefined);
  state.release(state.end.index);
}

const listKeys = (state?: State | null) =>
  state?.keys.topics().flatMap(({ order }) => order.values()) ?? [];

test("a key has the documented bytes in its frame, and is no producer", () => {
  const state = State.empty(10);
  const draft = keyed(1, 0x0102_0304_0506);
  append(state, draft);
  const hex = (from: number, to: number) => draft.bytes.subarray(from, to).toHex();
  expect([hex(2, 3), hex(64, 76), hex(80, 88)]).toEqual(["a0", hash(1), "03e8010203040506"]);
  expect(state.keys.get(hash(1))).toMatchObject({ ...draft.idempotency, offset: 0, index: 1 });
  expect(state.producerCount).toBe(0);
});

test("an append without a key takes no row, and a key makes no frame longer", () => {
  const state = State.empty(10);
  const plain = draftOf([{ value: Uint8Array.of(1) }], NOW);
  append(state, plain);
  expect(state.keys.size).toBe(0);
  const draft = keyed(1);
  const head = headOf(draft, 2 as LogIndex, 1 as Term, state.end);
  expect(sealFrame(head, draft.bytes)).toHaveLength(plain.bytes.length);
});

test("a truncation undoes new, replaced and expired keys", () => {
  const state = State.empty(10);
  for (const nth of [1, 2, 3]) append(state, keyed(nth));
  const before = listKeys(state);
  for (const draft of [keyed(1, 7), expiry(hash(2)), keyed(4)]) append(state, draft);
  expect(listKeys(state).map(({ keyHash }) => keyHash)).toEqual([3, 1, 4].map(hash));
  state.truncate(4 as LogIndex);
  expect(listKeys(state)).toEqual(before);
});

test("a checkpoint has the keys in their order, and no section without any", () => {
  const state = State.empty(10);
  for (const nth of [2, 1, 2]) append(state, keyed(nth));
  append(state, clockDraft(1000 as WallMs));
  commit(state);
  const restored = State.restore(10, state.committed, state.encodeCommitted());
  expect(listKeys(restored)).toEqual(listKeys(state));
  expect(restored?.keys.get(hash(2))).toMatchObject({ offset: 2, timestamp: 1000 });
  append(state, expiry(hash(1), hash(2)));
  commit(state);
  expect(splitSections(state.encodeCommitted()).sections.keys).toBeUndefined();
});

test("a key of a topic without a window is spare after two minutes, and expires after a day", () => {
  const state = State.empty(10);
  append(state, keyed(1));
  const countAt = (ms: number, list: "spare" | "expired") => {
    let count = 0;
    new IdleRows(state, (NOW + ms) as WallMs).keys[list](() => ++count > 0);
    return count;
  };
  expect([countAt(119_999, "spare"), countAt(120_000, "spare")]).toEqual([0, 1]);
  for (let hour = 1; hour < 24; hour++)
    append(state, draftOf([{ value: Uint8Array.of(1) }], (NOW + hour * 3_600_000) as WallMs));
  expect([countAt(86_399_999, "expired"), countAt(86_400_000, "expired")]).toEqual([0, 1]);
});
