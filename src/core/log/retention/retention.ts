// Which records are old enough to be removed: a pure decision over the segments, proposed by the
// leader and applied alike on every member. src/core/node/retention/retention.ts gives the time, and
// maintenance.ts removes the files.

import type { LogIndex, Offset, PartitionId, WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";

export interface RetentionLimits {
  /** A segment may be removed once the later ones have this size together; null for never. */
  readonly bytesMax: number | null;
  /** A segment may be removed once its last entry is older than this; null for never. */
  readonly ageMsMax: number | null;
}

/** The limits of one partition; `bytesMax` counts frames. */
export interface PartitionLimits extends RetentionLimits {
  readonly partition: PartitionId;
  /** Records before this offset are trimmed already. */
  readonly startOffset: Offset;
  /** Entries before this one have no records of the partition that must be kept. */
  readonly since: LogIndex;
  /** Whether the excess must say its `bytes`, for which the search reads older tables, too. */
  readonly countsBytes?: boolean;
}

/** A trim that keeps the limits. */
export interface PartitionExcess {
  readonly partition: PartitionId;
  readonly startOffset: Offset;
  /** After the trim, entries before this one have no records of the partition that must be kept. */
  readonly keptFrom: LogIndex;
  /** About how many frame bytes the trim removes; only with `countsBytes`. */
  readonly bytes?: number;
}

/** One segment: the log positions before its first and after its last entry, and its size. */
export interface SegmentExtent {
  readonly before: LogPoint;
  readonly last: LogPoint;
  readonly bytes: number;
}

/** What may be removed now, and when more may be. */
export interface Retained {
  /** Trim the records before this offset, which are those of whole segments; null if none. */
  readonly offset: Offset | null;
  /**
   * When the next records will be too old if nothing is written until then; null if none will be.
   */
  readonly dueAt: WallMs | null;
}

/** A clock that jumps forward by more than this may be wrong. */
export const LEAP_MS = 24 * 3_600_000;

/**
 * The latest time at which the newest record of each segment may have been written, even if clocks
 * were ahead:
 * - An entry with a time in the future was written before the entry that follows it.
 * - No entry is older than those before it, even if log time was set back.
 */
export function newestOf(segments: readonly SegmentExtent[], now: WallMs): readonly number[] {
  const newest: number[] = [];
  let next: number = now;
  for (const { last } of segments.toReversed()) {
    if (last.timestamp <= now) next = last.timestamp;
    newest.push(next);
  }
  let latest = 0;
  return newest.toReversed().map((time) => {
    latest = Math.max(latest, time);
    return latest;
  });
}

/**
 * `segments` ascend. The last one is active, and stays until all its records are too old; then a
 * new one begins, so that it can be removed. `now` is the time of the clocks that stamp entries.
 */
export function retained(
  segments: readonly SegmentExtent[],
  { bytesMax, ageMsMax }: RetentionLimits,
  now: WallMs,
): Retained {
  let bytes = 0;
  for (const segment of segments) bytes += segment.bytes;
  let offset: Offset | null = null;
  const newest = newestOf(segments, now);
  const isTooOld = (time: number) => ageMsMax !== null && now - time > ageMsMax;
  const dueAfter = (time: number) => {
    return ageMsMax === null ? null : ((time + ageMsMax + 1) as WallMs);
  };
  let at = 0;
  for (const { last, bytes: freed } of segments.slice(0, -1)) {
    const time = newest[at++] as number;
    const isTooMuch = bytesMax !== null && bytes - freed >= bytesMax;
    if (!isTooMuch && !isTooOld(time)) return { offset, dueAt: dueAfter(time) };
    bytes -= freed;
    offset = last.endOffset;
  }
  const active = segments.at(-1);
  if (active === undefined || active.last.endOffset === active.before.endOffset) {
    return { offset, dueAt: null };
  }
  const time = newest.at(-1) as number;
  return isTooOld(time)
    ? { offset: active.last.endOffset, dueAt: null }
    : { offset, dueAt: dueAfter(time) };
}
