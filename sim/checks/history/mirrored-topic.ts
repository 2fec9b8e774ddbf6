// What the manual promises of a mirror's copy. It knows what was written to the source, what a client
// reads at the target, and what the mirror has reported, but nothing of the mirror's cursors.

import { type CheckFinding, violated } from "../violation.ts";

/** A committed record of the source. */
export interface Written {
  /** Counts the records of a run in the order in which they were written. */
  readonly serial: number;
  readonly partition: number;
  readonly offset: number;
  readonly key: string;
  /** Null for a tombstone. */
  readonly value: string | null;
  /** The committed record before it in its partition. */
  readonly previous: Written | null;
  isTrimmed: boolean;
}

/** A record that a client has read at the target. */
export type Copied = Pick<Written, "serial" | "partition" | "key" | "value">;

export class MirroredHistory {
  readonly name: string;
  readonly isCompacted: boolean;
  /** The last record of each partition that the source's topic has now. */
  tails: (Written | null)[] = [];
  /** The losses that the mirror has reported for this copy, and then continued. */
  readonly reported: Set<"gap-skipped" | "deletions-skipped"> = new Set();
  /** The codes with which the mirror has had a cause to stop. */
  readonly causes: Set<string> = new Set();
  /** Whether a late append may have met another program's appends, which can repeat a batch. */
  mayRepeat = false;
  /** Also has the records of deleted topics, and those that a restore has lost. */
  readonly #written = new Map<number, Written>();

  constructor(name: string, isCompacted: boolean) {
    this.name = name;
    this.isCompacted = isCompacted;
  }

  committed(record: Omit<Written, "previous" | "isTrimmed">): void {
    const written = { ...record, previous: this.tails[record.partition] ?? null, isTrimmed: false };
    this.#written.set(record.serial, written);
    this.tails[record.partition] = written;
  }

  /** The source's records of a partition, oldest first. */
  list(partition: number): Written[] {
    return listUpTo(this.tails[partition] ?? null);
  }

  /** Holds at any time: the copy has only committed records, in order, and has skipped none. */
  checkPart(copy: readonly Copied[]): CheckFinding | null {
    const seen = new Set<number>();
    const lasts = new Map<number, number>();
    const serials = new Set(copy.map(({ serial }) => serial));
    for (const { serial, partition, key, value } of copy) {
      const written = this.#written.get(serial);
      const has = `${this.name}/${partition} has record ${serial} at the target`;
      if (written?.partition !== partition || written.key !== key || written.value !== value)
        return violated("mirror-order", has, "the source has committed no such record");
      if (seen.has(serial) && this.mayRepeat) continue;
      const last = lasts.get(partition) ?? 0;
      if (serial <= last) return violated("mirror-order", has, `it follows record ${last} there`);
      seen.add(serial);
      lasts.set(partition, serial);
      const lost = this.isCompacted ? undefined : this.#findLost(listUpTo(written), serials);
      if (lost !== undefined) return violated("mirror-whole", has, `it lacks ${describe(lost)}`);
    }
    return null;
  }

  /** Holds once the mirror has caught up, unless it has stopped the topic. */
  checkWhole(copy: readonly Copied[]): CheckFinding | null {
    const serials = new Set(copy.map(({ serial }) => serial));
    for (const partition of this.tails.keys()) {
      const records = this.list(partition);
      const own = copy.filter((record) => record.partition === partition);
      const lost = this.isCompacted
        ? this.#findOutdated(records, own)
        : this.#findLost(records, serials);
      const done = `the mirror has neither stopped ${this.name} nor reported a loss`;
      if (lost !== undefined)
        return violated("mirror-whole", done, `the target lacks ${describe(lost)}`);
    }
    return null;
  }

  checkStop(code: string, message: string): CheckFinding | null {
    if (this.causes.has(code)) return null;
    const stopped = `the mirror has stopped ${this.name}: ${message}`;
    return violated("mirror-stop", stopped, `nothing that happened is a cause for "${code}"`);
  }

  /** A trimmed record may be missing if the copy began after it, or if the mirror has said so. */
  #findLost(records: readonly Written[], serials: ReadonlySet<number>): Written | undefined {
    let hasBegun = false;
    return records.find(({ serial, isTrimmed }) => {
      hasBegun ||= serials.has(serial);
      if (serials.has(serial)) return false;
      return !isTrimmed || (hasBegun && !this.reported.has("gap-skipped"));
    });
  }

  /** Finds a key's latest record that is not its latest one in the copy. */
  #findOutdated(records: readonly Written[], copy: readonly Copied[]): Written | undefined {
    const own = new Set(records.map(({ serial }) => serial));
    const copied = new Map(copy.map((record) => [record.key, record]));
    const latest = new Map(records.map((record) => [record.key, record]));
    return latest.values().find(({ key, serial, value, isTrimmed }) => {
      const last = copied.get(key);
      if (last?.serial === serial) return false;
      // The copy keeps the keys of an earlier topic of this name.
      const hasKey = last !== undefined && last.value !== null && own.has(last.serial);
      if (isTrimmed && (!hasKey || this.reported.has("gap-skipped"))) return false;
      return value !== null || (hasKey && !this.reported.has("deletions-skipped"));
    });
  }
}

function listUpTo(last: Written | null): Written[] {
  const records: Written[] = [];
  for (let record = last; record !== null; record = record.previous) records.push(record);
  return records.reverse();
}

function describe({ serial, partition, offset, key, value }: Written): string {
  const what = value === null ? "the deletion" : "a value";
  return `record ${serial}, ${what} of ${key} at offset ${offset} of partition ${partition}`;
}
