// Compares what a table has shown with the committed records of its topic. Each key must be as some
// record has left it, and that record must be no older than what the table has promised to have.

import { describeInstant } from "../../observe/format.ts";
import { type CheckFinding, violated } from "../violation.ts";

/** A committed record, whether or not compaction has removed it. */
export interface TableWrite {
  /** Writes are numbered in the order in which they began. A value is the number of its write. */
  readonly number: number;
  readonly key: string;
  /** False for a tombstone, and for a value that does not decode. */
  readonly isValue: boolean;
  /** True for a value that does not decode. */
  readonly isInvalid?: boolean;
  readonly partition: number;
  readonly offset: number;
  readonly isTrimmed: boolean;
}

/** What a table has shown at one moment. */
export interface Sighting {
  readonly table: string;
  readonly atMs: number;
  readonly rows: ReadonlyMap<string, number>;
  /** The keys whose reads throw. Absent if the table leaves invalid values out. */
  readonly invalid?: ReadonlySet<string> | undefined;
  /** It must have the records before these offsets, by partition. */
  readonly ends: readonly (number | undefined)[];
  /** How many writes had begun. */
  readonly writes: number;
}

/** `log` has each partition's records in order. */
export function checkSighting(sighting: Sighting, log: readonly TableWrite[]): CheckFinding | null {
  const { table, atMs, rows, invalid, ends, writes } = sighting;
  const byKey = Map.groupBy(log, ({ key }) => key);
  const toShown = ({ isValue, isInvalid, number }: TableWrite) => {
    if (isValue) return number;
    return isInvalid && invalid !== undefined ? "invalid" : "none";
  };
  for (const key of new Set([...byKey.keys(), ...rows.keys(), ...(invalid ?? [])])) {
    const begun = (byKey.get(key) ?? []).filter(({ number }) => number <= writes);
    const due = begun.findLastIndex(({ partition, offset }) => offset < (ends[partition] ?? 0));
    const shown = rows.get(key) ?? (invalid?.has(key) ? "invalid" : "none");
    const possible = begun.slice(Math.max(due, 0));
    const values = possible.map(toShown);
    const mayLack = due < 0 || possible.some(({ isTrimmed }) => isTrimmed);
    if (values.includes(shown) || (shown === "none" && mayLack)) continue;
    return violated(
      "table-true",
      `at ${describeInstant(atMs * 1000)}, the table "${table}" has ${key} as ${shown}`,
      `its topic allows: ${values.join(", ") || "none"}`,
    );
  }
  return null;
}
