// Finds the partitions with records that are too old or too many, from what each segment contains
// of them. A size limit removes the records of one segment together. An age limit also looks inside
// a segment, which a quiet cluster may not fill for days. The leader proposes the trims.

import type { LogIndex, WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import type { Archive } from "../archive/archive.ts";
import { archivedExcess } from "../archive/retention.ts";
import type { Flow } from "../flow.ts";
import type { Lookup } from "../reads/lookup.ts";
import type { TopicLookup } from "../reads/topic-lookup.ts";
import type { Segments } from "../segments.ts";
import {
  newestOf,
  type PartitionExcess,
  type PartitionLimits,
  type SegmentExtent,
} from "./retention.ts";

/** One partition while the segments are searched. */
interface Search {
  readonly limits: PartitionLimits;
  /** Frame bytes from the current segment on. */
  bytes: number;
  /** The first segment after the current one that has records of the partition begins here. */
  keptFrom: LogIndex;
}

interface SearchedLog {
  readonly segments: Segments;
  readonly topics: TopicLookup;
  readonly lookup: Lookup;
  readonly archive: Archive;
  /** Segments before it are removed without notice, so their entries must not be read. */
  readonly start: LogPoint;
  readonly end: LogPoint;
  /** A full disk takes later entries out of their segment for a while, so the search can miss them. */
  readonly durableIndex: LogIndex;
}

/** Goes from the newest segment to the oldest, as far as partitions have records. */
export function* excessOf(
  wanted: readonly PartitionLimits[],
  now: WallMs,
  { segments, topics, lookup, archive, start, end, durableIndex }: SearchedLog,
): Flow<readonly PartitionExcess[]> {
  const list = segments.spanning(1 as LogIndex, segments.active.lastIndex);
  const extents = segments.extents(end);
  const found: PartitionExcess[] = [];
  const next = (Math.min(segments.active.lastIndex, durableIndex) + 1) as LogIndex;
  const expired = new Map<number | null, number>([[null, 0]]);
  for (const { ageMsMax } of wanted) {
    if (ageMsMax === null || expired.has(ageMsMax)) continue;
    expired.set(ageMsMax, yield* lastExpired(extents, now, ageMsMax, { segments, lookup, start }));
  }
  let searches = wanted.map((limits): Search => ({ limits, bytes: 0, keptFrom: next }));
  for (let nth = list.length - 1; nth >= 0 && searches.length > 0; nth--) {
    const segment = list[nth];
    if (segment === undefined) break;
    const left: Search[] = [];
    for (const search of searches) {
      const { partition, bytesMax, ageMsMax, since, startOffset } = search.limits;
      if (segment.lastIndex < since) continue;
      const part = yield* topics.partOf(segment, partition);
      if (part !== null) {
        const { endOffset, bytes } = part.extent;
        // The newer records alone reach the limit.
        const isTooMuch = bytesMax !== null && search.bytes >= bytesMax;
        search.bytes += bytes;
        const young = ((expired.get(ageMsMax) ?? 0) + 1) as LogIndex;
        const old = young > segment.baseIndex ? yield* topics.firstFrom(part, young) : 0;
        if (isTooMuch || old === part.extent.count) {
          const { keptFrom } = search;
          if (endOffset > startOffset) found.push({ partition, startOffset: endOffset, keptFrom });
          continue;
        }
        const [first] = old > 0 ? yield* topics.rowsFrom(part, old) : [];
        if (first !== undefined) {
          const { offset, index: keptFrom } = first;
          if (offset > startOffset) found.push({ partition, startOffset: offset, keptFrom });
          continue;
        }
        search.keptFrom = segment.baseIndex;
      }
      left.push(search);
    }
    searches = left;
  }
  for (const { limits, bytes } of searches) {
    const excess = yield* archivedExcess(archive, limits, bytes, now, extents);
    if (excess !== null) found.push(excess);
  }
  return found;
}

/** The index up to which all entries are older than `ageMsMax`. */
function* lastExpired(
  extents: readonly SegmentExtent[],
  now: WallMs,
  ageMsMax: number,
  { segments, lookup, start }: Pick<SearchedLog, "segments" | "lookup" | "start">,
): Flow<number> {
  const isYoung = (time: number) => now - time <= ageMsMax;
  const nth = newestOf(extents, now, ageMsMax).findIndex(isYoung);
  const extent = extents[nth];
  if (extent === undefined) return extents.at(-1)?.last.index ?? 0;
  // Only the last entry of a segment can set log time back, so the times before it ascend.
  let last = extent.before;
  let low = Math.max(last.index, start.index);
  for (let high = Math.min(extent.last.index, extents.at(-1)?.last.index ?? 0); low + 1 < high; ) {
    const index = Math.floor((low + high) / 2) as LogIndex;
    // An installation may take the segment meanwhile.
    if (index < segments.first.baseIndex) return extent.before.index;
    // While a snapshot is installed, the log ends behind its segments.
    const timestamp = index > segments.active.lastIndex ? now : yield* lookup.timestampOf(index);
    if (isYoung(timestamp)) high = index;
    else [low, last] = [index, { ...last, index, timestamp }];
  }
  // The guard against wrong clocks judges the old part as if it were a segment.
  const divided = extents.toSpliced(nth, 0, { ...extent, last });
  return isYoung(newestOf(divided, now, ageMsMax)[nth] ?? now) ? extent.before.index : last.index;
}
