// Moves the start of the log after a trim, and removes the segments before it.
//
// A trim waits until a durable checkpoint includes it, because the next opening would otherwise miss
// the removed records. On a full disk it is enough that the hard state records it, which needs no
// more room. The log then begins at a durable checkpoint. Segments are removed from the oldest on,
// with the directory synced after each, so that what is left is always a log.

import { assert } from "../../base/assert.ts";
import { type LogIndex, NO_INDEX } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import type { Bounds } from "../bounds.ts";
import { isFull } from "../disk-space.ts";
import type { Flow } from "../flow.ts";
import { checkpointFile } from "../format/file-names.ts";
import type { HardStateSlot } from "../format/hard-state.ts";
import { verifyCheckpoint } from "../recovery/checkpoint-files.ts";
import { removeSegments } from "../repair/refill.ts";
import {
  advanced,
  isBeyond,
  isTrimmed,
  lesser,
  mayDrop,
  NO_TOPICS,
  type Trimmed,
} from "../retention/trimmed.ts";
import { dropFiles } from "../segment-files.ts";

import type { MaintenanceParts } from "./parts.ts";

/** What the opening has found. */
export interface OpenedTrims {
  /** What is trimmed according to the newest checkpoint and the hard state. */
  readonly trimmed: Trimmed;
  /**
   * Segments up to here exist although the log begins later and lacks nothing: a trim removed them
   * from the log, but may not be committed yet. Their files are removed once it is. Null if there
   * are none.
   */
  readonly oldSegments: LogPoint | null;
}

export class Trims {
  /** What is trimmed according to the newest durable checkpoint and the hard state. */
  known: Trimmed;
  /** Trims must not remove entries after this index from the disk; null if they may. */
  keptAfter: LogIndex | null;
  readonly #parts: MaintenanceParts;
  readonly #bounds: Bounds;
  /** The trim that was last written to the hard state. */
  #noted: Trimmed | null = null;
  #oldSegments: LogPoint | null;

  constructor(parts: MaintenanceParts, found: OpenedTrims) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.known = found.trimmed;
    this.keptAfter = parts.options.keepsAtFirst === true ? NO_INDEX : null;
    this.#oldSegments = found.oldSegments;
  }

  moveStart(base: LogPoint): void {
    const { reports, termRuns, corruptEntries, signals } = this.#parts;
    this.#bounds.start = base;
    reports.next.trimmed = { base };
    termRuns.trim(base.index);
    corruptEntries.forget((index) => index <= base.index);
    signals.filesChanged();
  }

  /**
   * Records the trim in the hard state. On a full disk there may be no room for a checkpoint, or
   * the entry that trims may wait for the very room that the trim frees.
   */
  *maybeNoteTrim(): Flow<void> {
    const trimmed = this.#bounds.trimmed;
    if (!isBeyond(trimmed, this.known) || this.#bounds.isInstalling) return;
    if (trimmed === this.#noted) return;
    try {
      yield* this.#parts.hardState.put((current) => withTrim(current, trimmed));
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      return;
    }
    this.#noted = trimmed;
    if (!this.#bounds.isInstalling) this.known = advanced(this.known, trimmed);
  }

  /** Whether a segment that is not needed could be removed if the log began after `at`. */
  freesSegment(at: LogPoint): boolean {
    const { segments } = this.#parts;
    if (!mayDrop(this.#bounds.trimmed, at) || this.#isPinned(at)) return false;
    return segments.count > 1 && segments.first.lastIndex <= at.index;
  }

  /** How far files may be removed: the part of the trim that survives a restart, up to `keptAfter`. */
  get removable(): Trimmed {
    const { trimmed, start } = this.#bounds;
    const known = lesser(trimmed, this.known);
    if (this.keptAfter === null || !isTrimmed(known)) return known;
    // A log without a base gives no backup, so it may always begin at its next checkpoint.
    const bases = this.hasBase ? [] : this.#parts.checkpoints.list();
    const last = later(this.keptAfter, bases.find((index) => index > start.index) ?? NO_INDEX);
    return lesser(known, { ...known, keptFrom: (last + 1) as LogIndex });
  }

  /**
   * The checkpoint at which the log should begin next. Moving the start is worth it if a segment
   * can then be removed, or if no checkpoint covers what is before the log, as can happen after an
   * opening. Otherwise null.
   */
  *nextBase(): Flow<LogPoint | null> {
    const { checkpoints, segments } = this.#parts;
    const removable = this.removable;
    // While nothing is trimmed, control entries before the first record are kept, too.
    if (!isTrimmed(removable) || this.#bounds.isInstalling) return null;
    const base = yield* checkpoints.lastBetween(
      this.#bounds.start,
      removable,
      this.#bounds.pinnedFrom,
    );
    if (base === null) return null;
    const freesSegment = segments.count > 1 && segments.first.lastIndex <= base.index;
    return freesSegment || !this.hasBase ? base : null;
  }

  get hasBase(): boolean {
    if (this.#parts.archive.precedesLog) return true;
    return this.#bounds.start.index === 0 || this.#parts.checkpoints.has(this.#bounds.start.index);
  }

  /** False if the checkpoint is corrupt. It is then dropped, and an earlier one may do. */
  *beginAt(base: LogPoint): Flow<boolean> {
    const { checkpoints, options } = this.#parts;
    // From here on the log depends on this file alone.
    const isWhole = (yield* verifyCheckpoint(checkpointFile(base.index), options.sizes)) !== null;
    // Entries may have been pinned while the checkpoint was read.
    if (this.#bounds.isInstalling || this.#isPinned(base)) return true;
    if (!isWhole) {
      checkpoints.drop(base.index);
      return false;
    }
    // Everything before the new start is trimmed, including any entries that the log has lost.
    this.#parts.refill.giveUp();
    this.moveStart(base);
    return true;
  }

  /**
   * Removes the segments before the start of the log. One of them may have been the last segment
   * until now, because a trim can overtake the creation of the next one.
   */
  *dropTrimmed(): Flow<void> {
    const { segments, space, corruptEntries } = this.#parts;
    while (!this.#bounds.isInstalling && segments.count > 1 && this.hasBase) {
      if (segments.first.lastIndex > this.#bounds.start.index) break;
      // A search that was under way may have found corrupt entries since the start has moved.
      corruptEntries.forget((index) => index <= segments.first.lastIndex);
      const dropped = segments.shift();
      assert(segments.first.before.index <= this.#bounds.start.index, "the start of the log stays");
      yield* dropFiles(dropped);
      space.retry();
    }
  }

  /** Whether a log that begins after `base` would lack pinned entries. */
  #isPinned({ index }: LogPoint): boolean {
    const { pinnedFrom } = this.#bounds;
    return pinnedFrom !== null && (index >= pinnedFrom || this.#parts.archive.precedesLog);
  }

  *removeRemains(): Flow<void> {
    const oldSegments = this.#oldSegments;
    if (oldSegments === null || !mayDrop(this.#bounds.trimmed, oldSegments)) return;
    this.#oldSegments = null;
    this.#parts.segments.assertAfter(oldSegments.index);
    yield* removeSegments((base) => base <= oldSegments.index);
  }
}

/** An earlier note may go further, for a trim that was lost after its files were removed. */
function withTrim(slot: HardStateSlot, { offset, keptFrom }: Trimmed): HardStateSlot {
  const noted = { ...slot, trimOffset: later(offset, slot.trimOffset ?? offset) };
  if (keptFrom === NO_TOPICS) return noted;
  return { ...noted, keptFrom: later(keptFrom, slot.keptFrom ?? keptFrom) };
}

export function later<Place extends number>(one: Place, other: Place): Place {
  return one > other ? one : other;
}
