// The archive's part of retention. A merged file may span weeks, so limits apply to single entries.

import type { LogIndex, WallMs } from "../../base/ids.ts";
import { LOG_START, type LogPoint } from "../../entries/entry.ts";
import type { Flow } from "../flow.ts";
import {
  newestOf,
  type PartitionExcess,
  type PartitionLimits,
  type SegmentExtent,
} from "../retention/retention.ts";
import { type Archive, bytesOf } from "./archive.ts";
import { ifReadable } from "./file-reader.ts";
import { filesFrom, findTime } from "./reads.ts";
import type { Row } from "./table.ts";

/** The archive's files as if they were segments, followed by the segments. */
export function withArchived(
  archive: Archive,
  segments: readonly SegmentExtent[],
): readonly SegmentExtent[] {
  const { files, end, summary } = archive.manifest;
  if (files.length === 0) return segments;
  const { leaps } = summary;
  const archived = files.map((file, nth) => ({
    before: files[nth - 1]?.last ?? summary.origin,
    last: file.last,
    bytes: bytesOf([file]),
    leaps,
  }));
  return [...archived, emptyAt(end), ...segments];
}

function emptyAt(point: LogPoint): SegmentExtent {
  return { before: point, last: point, bytes: 0 };
}

/** The archived records that exceed a partition's limits. The log has `newerBytes` more of it. */
export function* archivedExcess(
  archive: Archive,
  limits: PartitionLimits,
  newerBytes: number,
  now: WallMs,
  segments: readonly SegmentExtent[],
): Flow<PartitionExcess | null> {
  const { partition, since, startOffset, bytesMax } = limits;
  if (since > archive.manifest.end.index || archive.isInstalling) return null;
  const young = (yield* ifReadable(firstYoung(archive, limits, now, segments))) ?? 0;
  let bytes = newerBytes;
  for (const file of filesFrom(archive, since).toReversed()) {
    if (bytesMax === null && file.after >= young) continue;
    const extent = yield* ifReadable(archive.reader.extentOf(file, partition));
    if (extent === null) continue;
    bytes += extent.bytes;
    // An entry goes once the newer ones alone reach the limit.
    const stays = (row: Row) =>
      row.index >= young && bytes - row.bytesBefore - row.length < (bytesMax ?? Infinity);
    const { nth } = yield* archive.reader.firstRow(file, extent, stays);
    const [last] = nth === 0 ? [] : yield* archive.reader.rows(file, extent, nth - 1, 1);
    if (last === undefined) continue;
    if (last.endOffset <= startOffset) return null;
    return { partition, startOffset: last.endOffset, keptFrom: (last.index + 1) as LogIndex };
  }
  return null;
}

/** The partition's archived entries before this index are too old. */
function* firstYoung(
  archive: Archive,
  { partition, since, ageMsMax }: PartitionLimits,
  now: WallMs,
  segments: readonly SegmentExtent[],
): Flow<number> {
  if (ageMsMax === null) return 0;
  const { end, summary } = archive.manifest;
  // After a leap of the clocks, even the oldest possible record counts as young for a while.
  const oldest = { ...emptyAt(LOG_START), leaps: summary.leaps };
  const [held = now] = newestOf([oldest, emptyAt(end), ...segments], now, ageMsMax);
  if (now - held <= ageMsMax) return 0;
  const place = yield* findTime(archive, partition, since, (now - ageMsMax) as WallMs);
  if (place === null) return Infinity;
  return (yield* archive.reader.rows(place.file, place.extent, place.nth, 1))[0]?.index ?? 0;
}
