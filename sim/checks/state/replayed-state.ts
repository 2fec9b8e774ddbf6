// Replays the committed log at the end of a run, with truncations and restarts from checkpoints in
// between, and compares the state with a model. replicated-state.ts compares the nodes with each
// other, so it cannot see a bug that all of them have.

import {
  EMPTY_BYTES,
  equalBytes,
  type FrozenBytes,
} from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { decodeCheckpoint } from "../../../src/core/state/checkpoint.ts";
import { CURSORS_MAX, encodeStateAt, State } from "../../../src/core/state/state.ts";
import { decodePages } from "../../../src/core/state/topics-checkpoint.ts";
import type { CheckFinding } from "../violation.ts";
import { StateModel, type StateParts } from "./state-model.ts";

/** Checkpoints of longer logs have fewer batches of producers than the model. */
const ENTRIES_MAX = 16_000;
/** The log is cut into this many parts. */
const PARTS = 3;

/** The first difference, or null. `log` begins at index 1. */
export function checkReplay(log: readonly EntryHead[], producersMax: number): CheckFinding | null {
  const heads = log.slice(0, ENTRIES_MAX);
  // No run fills the table of cursors, so some replays have a small one.
  const cursorsMax = [CURSORS_MAX, 1, 2][heads.length % 3] as number;
  const model = new StateModel(producersMax, cursorsMax);
  const endOf = (part: number) => Math.ceil((heads.length * Math.min(part, PARTS)) / PARTS);
  let state = State.empty(producersMax, cursorsMax);
  let before = state.encodeCommitted();
  for (let part = 1; part <= PARTS; part++) {
    const [from, to] = [endOf(part - 1) as LogIndex, endOf(part) as LogIndex];
    for (const head of heads.slice(from, to)) model.apply(head);
    // The next part is appended too, and stays uncommitted.
    for (const head of heads.slice(from, endOf(part + 1))) state.append(head);
    state.commit(to, () => undefined);
    const bytes = state.encodeCommitted();
    const wrong = difference(partsOf(bytes), model.parts(), "state");
    if (wrong !== null) return found(to, wrong);
    if (!equalBytes(encodeStateAt(state.stateAt(from), EMPTY_BYTES), before)) {
      return found(from, `it is another one once the entries up to ${to} are committed`);
    }
    state.truncate((to + 1) as LogIndex);
    if (!equalBytes(state.encodeLatest(), bytes)) {
      return found(to, "it is another one after later entries were truncated");
    }
    const restored = State.restore(producersMax, state.committed, bytes, cursorsMax);
    if (restored === null) return found(to, "it cannot be restored");
    state = restored;
    before = bytes;
  }
  return null;
}

function found(index: LogIndex, second: string): CheckFinding {
  const first = `the committed entries up to index ${index} determine the state`;
  return { property: "state-agrees", facts: [first, second], node: null };
}

export function partsOf(bytes: FrozenBytes): StateParts {
  const state = decodeCheckpoint(bytes);
  if (state?.topics == null) return { ...state };
  const { nextPartition, keptFrom, producers: topicProducers } = state.topics;
  const pages = decodePages(state.topics) ?? [];
  const topics = pages.flatMap((page) => page.topics).sort((a, b) => (a.name < b.name ? -1 : 1));
  const partitions = pages.flatMap((page) => page.partitions);
  return { ...state, nextPartition, keptFrom, topicProducers, topics, partitions };
}

/** The first value of `expected` that `own` does not have, in words; null if there is none. */
export function difference(own: unknown, expected: unknown, path: string): string | null {
  const steps: string[] = [];
  const values = firstUnequal(own, expected, steps);
  if (values === null) return null;
  const [is, should] = values.map((value) => JSON.stringify(value));
  return `${[path, ...steps].join(".")} is ${is}, and by the entries ${should}`;
}

function firstUnequal(own: unknown, expected: unknown, steps: string[]): unknown[] | null {
  if (own === expected) return null;
  if (!isObject(own) || !isObject(expected)) return [own, expected];
  const keys = Object.keys(expected);
  if (Array.isArray(expected)) keys.unshift("length");
  for (const key of keys) {
    const values = firstUnequal(own[key], expected[key], steps);
    if (values === null) continue;
    steps.unshift(key);
    return values;
  }
  return null;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
