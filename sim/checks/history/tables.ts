// Compares what a table has shown with the committed records of its topic. Each key must be as some
// record has left it, and that record must be no older than what the table has promised to have.

import { describeInstant } from "../../observe/format.ts";
import { type Finding, violated } from "../violation.ts";

/** A committed record, whether or not compaction has removed it. */
export interface TableWrite {
  /** Writes are numbered in the order in which they began. A value is the number of its write. */
  readonly number: number;
  readonly key: string;
  /** False for a tombstone, and for a value that does not decode. */
  readonly isValue: boolean;
  readonly partition: number;
  readonly offset: number;
  readonly isTrimmed: boolean;
}

/** What a table has shown at one moment. */
export interface Sighting {
  readonly table: string;
  readonly atMs: number;
  readonly rows: ReadonlyMap<string, number>;
  /** It must have the records before these offsets, by partition. */
  readonly ends: readonly (number | undefined)[];
  /** How many writes had begun. */
  readonly writes: number;
}

/** `log` has each partition's records in order. */
export function checkSighting(sighting: Sighting, log: readonly TableWrite[]): Finding | null {
  const { table, atMs, rows, ends, writes } = sighting;
  const byKey = Map.groupBy(log, ({ key }) => key);
  for (const key of new Set([...byKey.keys(), ...rows.keys()])) {
    const begun = (byKey.get(key) ?? []).filter(({ number }) => number <= writes);
    const due = begun.findLastIndex(({ partition, offset }) => offset < (ends[partition] ?? 0));
    const [shown, possible] = [rows.get(key), begun.slice(Math.max(due, 0))];
    const isTrue =
      shown === undefined
        ? due < 0 || possible.some(({ isValue, isTrimmed }) => !isValue || isTrimmed)
        : possible.some(({ isValue, number }) => isValue && number === shown);
    if (isTrue) continue;
    const values = possible.map(({ isValue, number }) => (isValue ? number : "none"));
    return violated(
      "table-true",
      `at ${describeInstant(atMs * 1000)}, the table "${table}" has ${key} as ${shown ?? "none"}`,
      `its topic allows: ${values.join(", ") || "none"}`,
    );
  }
  return null;
}
