// Collects the committed records of a run for history.ts, including those that were
// trimmed: they are remembered before their file is removed, or when a fault destroys it.

import type { LogIndex } from "../../../src/core/base/ids.ts";
import {
  type EntryHead,
  isMarker,
  type LogPoint,
  recordCount,
} from "../../../src/core/entries/entry.ts";
import type { RecordId } from "../../clients/history.ts";
import { recordsIn } from "../../clients/sim-packing.ts";
import { type RecordValues, recordIdOf } from "../../clients/sim-record.ts";
import type { DiskWatch } from "../disk/disk-watch.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import { isSameHead } from "../raft/lineage.ts";
import { MARKER, MISSING, UNREADABLE } from "./client-log.ts";

/** What is read from a disk at the end. */
export type KeptLog = Pick<DiskWatch, "entries">;

/** The records of committed entries, in order; MISSING for those that no disk has any more. */
export type CommittedBatches = ReadonlyMap<LogIndex, readonly RecordId[]>;

export class CommittedRecords {
  readonly #committed: CommittedLog;
  readonly #values: RecordValues;
  /** Records of committed entries that some disk has removed, by index. */
  readonly #records = new Map<LogIndex, readonly RecordId[]>();
  /** Records of committed entries that a fault took from some disk, by index. */
  readonly #destroyed = new Map<LogIndex, readonly RecordId[]>();
  /** Some disk has replaced the entries up to here by a checkpoint. */
  #trimmedIndex = 0;

  constructor(committed: CommittedLog, values: RecordValues) {
    this.#committed = committed;
    this.#values = values;
  }

  /** A restored log has the committed entries of a former one. */
  inherit(former: CommittedBatches): void {
    for (const [index, records] of former)
      if (index <= this.#committed.lastIndex) this.#records.set(index, records);
  }

  /** An entry is about to be removed from a disk. */
  leaves(head: EntryHead, frame: Uint8Array): void {
    const { index, term, isCompacted } = head;
    if (isCompacted === true) return;
    if (recordCount(head) === 0 || this.#records.has(index)) return;
    if (this.#committed.at(index)?.term === term)
      this.#records.set(index, this.#read(frame, head.codec));
  }

  /**
   * A fault took an entry from a disk. Its records count only once the entry is trimmed: a node
   * that got a snapshot instead never had it. Until then some other disk must have it.
   */
  destroyed(head: EntryHead, frame: Uint8Array): void {
    if (head.isCompacted === true || recordCount(head) === 0) return;
    const committed = this.#committed.at(head.index);
    if (committed !== null && isSameHead(committed, head))
      this.#destroyed.set(head.index, this.#read(frame, head.codec));
  }

  /** A disk replaces the entries up to `index` by a checkpoint. */
  trimmed({ index }: Pick<LogPoint, "index">): void {
    this.#trimmedIndex = Math.max(this.#trimmedIndex, index);
  }

  /**
   * The records of each committed entry that has any, from the remembered ones and from `disks`. A
   * disk with an installed snapshot begins later than the others. Entries that all of `disks` have
   * trimmed may still be on `behind`: the disks of nodes that were removed or have failed, or that
   * lack a part of the log.
   */
  byIndex(disks: readonly KeptLog[], behind: readonly KeptLog[] = []): CommittedBatches {
    const kept = new Map<LogIndex, Uint8Array>();
    // The disk may have the log of another cluster. And after the loss of a majority, a term can
    // have two leaders, whose entries at one index differ.
    const keep = (head: EntryHead, frame: Uint8Array) => {
      const committed = this.#committed.at(head.index);
      if (committed !== null && isSameHead(committed, head)) kept.set(head.index, frame);
    };
    for (const { head, frame } of longest(disks)?.entries() ?? []) {
      if (head.isCompacted !== true) keep(head, frame);
    }
    const start = firstIndexOf(longest(disks));
    for (const { head, frame } of behind.flatMap((disk) => [...disk.entries()])) {
      if (head.index < start && head.isCompacted !== true) keep(head, frame);
    }
    const batches = new Map<LogIndex, readonly RecordId[]>();
    for (let at = 1; at <= this.#committed.lastIndex; at++) {
      const index = at as LogIndex;
      const head = this.#committed.at(index);
      const count = head === null ? 0 : recordCount(head);
      if (count === 0) continue;
      if (head !== null && isMarker(head)) {
        batches.set(index, new Array<RecordId>(count).fill(MARKER));
        continue;
      }
      const frame = kept.get(index);
      const own =
        frame === undefined ? this.#remembered(index) : this.#read(frame, head?.codec ?? 0);
      batches.set(index, own ?? new Array<RecordId>(count).fill(MISSING));
    }
    return batches;
  }

  #remembered(index: LogIndex): readonly RecordId[] | undefined {
    const isTrimmed = index <= this.#trimmedIndex;
    return this.#records.get(index) ?? (isTrimmed ? this.#destroyed.get(index) : undefined);
  }

  #read(frame: Uint8Array, codec: number): RecordId[] {
    const batch = recordsIn(frame, codec);
    return batch.map((view) => recordIdOf(this.#values, view) ?? UNREADABLE);
  }
}

function firstIndexOf(disk: KeptLog | null): number {
  for (const { head } of disk?.entries() ?? []) return head.index;
  return Number.POSITIVE_INFINITY;
}

/** The log that begins first. The others may need its entries. */
function longest(disks: readonly KeptLog[]): KeptLog | null {
  let [first, beginning]: [KeptLog | null, number] = [null, Number.POSITIVE_INFINITY];
  for (const disk of disks) {
    for (const { head } of disk.entries()) {
      if (head.index < beginning) [first, beginning] = [disk, head.index];
      break;
    }
  }
  return first;
}
