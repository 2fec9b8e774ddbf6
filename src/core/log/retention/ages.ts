// Finds the entries that are older than an age limit, also inside a file: a quiet cluster may not
// fill a segment for days. `newestOf` (retention.ts) keeps wrong clocks from making entries old.

import { type LogIndex, NO_INDEX, type WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { type Archive, unpackedBytesOf } from "../archive/archive.ts";
import { ifReadable } from "../archive/file-reader.ts";
import { filesFrom, timeAscendsFrom } from "../archive/reads.ts";
import type { Flow } from "../flow.ts";
import type { ReadContext } from "../reads/context.ts";
import type { Lookup } from "../reads/lookup.ts";
import { newestOf, type SegmentExtent } from "./retention.ts";

/** An entry is too old if it is before `index`, or if it is archived and older than `time`. */
export interface AgeLimit {
  readonly index: number;
  readonly time: number;
  /** No entry after this index is too old. */
  readonly youngAfter: number;
}

export const NO_EXPIRY: AgeLimit = { index: 0, time: 0, youngAfter: 0 };

/** For the entries of the segments. */
export function* logExpiry(
  { segments, bounds }: ReadContext,
  lookup: Lookup,
  now: WallMs,
  ageMsMax: number,
): Flow<AgeLimit> {
  const upTo = (last: number) => ({ index: last + 1, time: 0, youngAfter: last });
  const isYoung = (time: number) => now - time <= ageMsMax;
  const { start, end } = bounds;
  const extents = segments.extents(end);
  const nth = newestOf(extents, now).findIndex(isYoung);
  const extent = extents[nth];
  if (extent === undefined) return upTo(end.index);
  // Only the last entry of a segment can set log time back, so the times before it ascend.
  let last = extent.before.index;
  let low = Math.max(last, start.index);
  for (let high = Math.min(extent.last.index, end.index); low + 1 < high;) {
    const index = Math.floor((low + high) / 2) as LogIndex;
    // An installation may remove the segment meanwhile.
    if (index < segments.first.baseIndex) return upTo(extent.before.index);
    // While a snapshot is installed, the log ends after its segments.
    const timestamp = index > segments.active.lastIndex ? now : yield* lookup.timestampOf(index);
    if (isYoung(timestamp)) high = index;
    else [low, last] = [index, index];
  }
  return upTo(last);
}

/** For the entries of the archive. */
export function* archiveExpiry(
  { archive }: ReadContext,
  now: WallMs,
  ageMsMax: number,
): Flow<AgeLimit> {
  if (archive.files.length === 0 || archive.isInstalling) return NO_EXPIRY;
  const time = (now - ageMsMax) as WallMs;
  const index = yield* ifReadable(timeAscendsFrom(archive, NO_INDEX, time));
  if (index === null) return NO_EXPIRY;
  return { index, time, youngAfter: filesFrom(archive, index)[0]?.last.index ?? Infinity };
}

/** The archive's files as if they were segments, followed by the segments. */
export function withArchived(
  archive: Archive,
  segments: readonly SegmentExtent[],
): readonly SegmentExtent[] {
  const { files, end, summary } = archive.manifest;
  if (files.length === 0) return segments;
  const archived = files.map((file, nth) => ({
    before: files[nth - 1]?.last ?? summary.origin,
    last: file.last,
    bytes: unpackedBytesOf([file]),
  }));
  return [...archived, emptyAt(end), ...segments];
}

function emptyAt(point: LogPoint): SegmentExtent {
  return { before: point, last: point, bytes: 0 };
}
