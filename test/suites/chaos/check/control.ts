// The control of a run: spoils a good final view in several ways, which the checker must all find.

import { checkView, type History, lastOfEachKey } from "./checker.ts";
import { type Acknowledged, isVisible } from "./ledger.ts";
import { nameOf, type TopicName } from "./topics.ts";
import { type Part, partOf, type Row, type View } from "./view.ts";
import type { Violation } from "./violations.ts";

/** Returns the changed fields. If the run lacks the records for it, it changes nothing. */
type Spoil = (rows: readonly Row[], written: readonly Acknowledged[]) => Partial<Part>;

const SPOILS: readonly (readonly [Violation, TopicName, Spoil])[] = [
  ["lost", "keep", (rows) => ({ rows: rows.toSpliced(rows.length >> 1, 1) })],
  ["lost", "cold", (rows) => ({ rows: rows.slice(1) })],
  ["doubled", "keep", (rows) => ({ rows: [...rows, ...rows.slice(-1).map(moved)] })],
  ["reordered", "keep", (rows) => ({ rows: [...rows.slice(0, 2).reverse(), ...rows.slice(2)] })],
  ["moved", "keep", (rows) => ({ rows: rows.map(moved) })],
  ["torn-transaction", "input", (rows) => ({ rows: rows.slice(1) })],
  ["aborted-read", "input", showAborted],
  ["deleted-key-back", "keyed", showDeleted],
  ["refused-but-stored", "probe", (rows) => ({ rows: rows.map(refused) })],
  ["pipeline-differs", "output", (rows) => ({ rows: rows.slice(0, -1) })],
  ["ends-early", "input", () => ({ rows: [], end: 0 })],
];

/** The violations that the checker misses. */
export function blindSpots(view: View, history: History): Violation[] {
  const missed = SPOILS.filter(([violation, topic, spoil]) => {
    const part = partOf(view, { topic, partition: 0 });
    const spoiled = { ...part, ...spoil(part.rows, history.get(nameOf(part)) ?? []) };
    const parts = new Map(view.parts).set(nameOf(part), spoiled);
    const found = new Set<Violation>();
    checkView({ ...view, parts }, history, (kind) => found.add(kind));
    return !found.has(violation);
  });
  return missed.map(([violation]) => violation);
}

function moved({ offset, record }: Row): Row {
  return { offset: offset + 1, record };
}

function refused({ offset, record }: Row): Row {
  return { offset, record: { ...record, isRefused: true } };
}

function showAborted(rows: readonly Row[], written: readonly Acknowledged[]): Partial<Part> {
  const aborted = written.find((record) => !isVisible(record));
  return aborted === undefined ? {} : { rows: including(rows, aborted) };
}

function showDeleted(rows: readonly Row[], written: readonly Acknowledged[]): Partial<Part> {
  const visible = written.filter(isVisible);
  const last = lastOfEachKey(visible);
  const deleted = visible.find(({ key, size }) => size !== null && last.get(key)?.size === null);
  if (deleted === undefined) return {};
  const others = rows.filter(({ record }) => record.key !== deleted.key);
  return { rows: including(others, deleted) };
}

function including(rows: readonly Row[], record: Acknowledged): Row[] {
  const added = { offset: record.acknowledgement.offset, record };
  return [...rows, added].sort((a, b) => a.offset - b.offset);
}
