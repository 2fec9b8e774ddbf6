// Cuts the log of a backup at a time, and finds the records of that time that the backup lacks. A
// trim, deletion or compaction after the cut is left out, but may already have removed records:
//
//   base | a | b (emptied) | c |  cut  | trim of b |
//
// The state at the cut says that b exists. Records before the base can be missing in the same way.

import { trimOf } from "../base/control.ts";
import { type Control, type Entry, type LogPoint, partitionOf, pointAfter } from "../base/entry.ts";
import type { LogIndex, Offset, PartitionId } from "../base/ids.ts";
import { CommandError, EXIT } from "../console/exit.ts";
import type { Checkpoint } from "../log/format/checkpoint.ts";
import type { BackupContent } from "../service/backup-files.ts";
import { PRODUCERS_MAX } from "../state/producers.ts";
import { State } from "../state/state.ts";
import { trimsOfAll } from "./base-records.ts";

/** The offsets from the first to the last record that a partition lacks. */
export interface Gap {
  readonly topic: string;
  readonly partition: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

export interface Losses {
  /** Trimmed or deleted after the cut. */
  readonly missing: Gap[];
  /** Compacted, either before or after the cut: the log does not say when. */
  readonly compacted: Gap[];
  /** They let the partitions begin after `missing`, since readers would wait for those records. */
  readonly trims: Control[];
}

/** Adjacent records of a partition that were removed, wholly or in part. */
interface Removed {
  readonly startOffset: number;
  endOffset: number;
  /** The entry of the last one. */
  index: number;
}

export class PointInTime {
  readonly #untilMs: number;
  readonly #exactIndex: number;
  readonly #removed = new Map<PartitionId, Removed[]>();
  #state = State.empty(PRODUCERS_MAX);
  #base = this.#state.committed;
  #isOver = false;
  #hasRecords = false;
  /** The first records after the cut. */
  #firstLater: Entry | null = null;

  /** The entries up to `exactIndex` are from a backup that ended before the cut; 0 if none are. */
  constructor(untilMs: number, exactIndex: number) {
    this.#untilMs = untilMs;
    this.#exactIndex = exactIndex;
  }

  /** After the last entry before the cut. */
  get point(): LogPoint {
    return this.#state.committed;
  }

  /** Returns the part of the next file that lies before the cut. */
  take(content: BackupContent): BackupContent {
    if (content.kind === "checkpoint") {
      this.#begin(content.checkpoint);
      return content;
    }
    const entries: Entry[] = [];
    for (const entry of content.entries) {
      const hasRecords = entry.kind === "records" || entry.kind === "topic-records";
      this.#isOver ||= pointAfter(entry).timestamp > this.#untilMs;
      if (!this.#isOver) {
        this.#hasRecords ||= hasRecords;
        this.#apply(entry);
        entries.push(entry);
      } else if (hasRecords) this.#firstLater ??= entry;
    }
    this.#state.release(this.point.index);
    return { kind: "entries", entries };
  }

  #begin({ at, state }: Checkpoint): void {
    if (at.timestamp > this.#untilMs) {
      const what = `the backup begins with the log of ${new Date(at.timestamp).toISOString()}`;
      throw new CommandError(`--until: ${what}; an older backup may have more`, EXIT.usage);
    }
    // BackupCheck has read the same bytes.
    this.#state = State.restore(PRODUCERS_MAX, at, state) as State;
    this.#base = at;
    for (const control of trimsOfAll(this.#state)) {
      const { startOffset: endOffset } = control;
      this.#removed.set(partitionOf({ control }), [{ startOffset: 0, endOffset, index: at.index }]);
    }
  }

  #apply(entry: Entry): void {
    const { index, partition, isCompacted } = entry;
    this.#state.append(entry);
    this.#state.commit(index, () => undefined);
    if (partition === undefined || isCompacted !== true || index <= this.#exactIndex) return;
    const { id, offset, count } = partition;
    const runs = this.#removed.get(id) ?? [];
    this.#removed.set(id, runs);
    const last = runs.at(-1);
    const end = { endOffset: offset + count, index };
    if (last?.endOffset === offset && last.index > this.#base.index) Object.assign(last, end);
    else runs.push({ startOffset: offset, ...end });
  }

  /** `final` is the state at the end of the backup. Throws if the cut is before all its records. */
  end(final: State): Losses {
    if (!this.#hasRecords && this.#firstLater !== null) {
      const first = new Date(pointAfter(this.#firstLater).timestamp).toISOString();
      throw new CommandError(`--until: the first record is of ${first}`, EXIT.usage);
    }
    const losses: Losses = { missing: [], compacted: [], trims: [] };
    for (const { partitions, settings } of this.#state.topics.all) {
      for (const id of partitions)
        this.#addLosses(losses, id, settings.cleanup === "compact", final);
    }
    return losses;
  }

  #addLosses(losses: Losses, id: PartitionId, onlyCompacts: boolean, final: State): void {
    const { topics } = this.#state;
    const then = topics.committedRecords(id);
    const runs = this.#removed.get(id)?.filter((run) => run.endOffset > then.startOffset) ?? [];
    const place = topics.placeOf(id);
    if (runs.length === 0 || place === null) return;
    const gapOf = (some: readonly Removed[]): Gap => ({
      ...place,
      startOffset: Math.max(then.startOffset, some[0]?.startOffset ?? 0),
      endOffset: some.at(-1)?.endOffset ?? 0,
    });
    const later = final.topics.placeOf(id) === null ? null : final.topics.committedRecords(id);
    const gone = runs.filter(({ startOffset, index }) => {
      if (later === null || index <= this.#base.index) return true;
      // Compaction also trims, once the first records are replaced.
      return !onlyCompacts && later.startOffset > Math.max(startOffset, then.startOffset);
    });
    const last = gone.at(-1);
    if (last !== undefined) {
      losses.missing.push(gapOf(gone));
      losses.trims.push(trimOf(id, last.endOffset as Offset, (last.index + 1) as LogIndex));
    }
    // An older backup may have a value whose tombstone was removed from the newer one.
    const isDoubtful = this.#exactIndex > 0 || later?.changedIndex !== then.changedIndex;
    const rest = runs.slice(gone.length);
    if (isDoubtful && rest.length > 0) losses.compacted.push(gapOf(rest));
  }
}
