// Finds the partitions with records that are too old or too many, from what each segment contains
// of them. The records that a partition has in one segment are removed together. The leader
// proposes the trims.

import type { LogPoint } from "../../base/entry.ts";
import type { LogIndex, WallMs } from "../../base/ids.ts";
import type { Flow } from "../flow.ts";
import type { TopicLookup } from "../reads/topic-lookup.ts";
import type { Segments } from "../segments.ts";
import { newestOf, type PartitionExcess, type PartitionLimits } from "./retention.ts";

/** One partition while the segments are searched. */
interface Search {
  readonly limits: PartitionLimits;
  /** Frame bytes from the current segment on. */
  bytes: number;
  /** The first segment after the current one that has records of the partition begins here. */
  keptFrom: LogIndex;
}

/** Goes from the newest segment to the oldest, as far as partitions have records. */
export function* excessOf(
  wanted: readonly PartitionLimits[],
  now: WallMs,
  { segments, topics, end }: { segments: Segments; topics: TopicLookup; end: LogPoint },
): Flow<readonly PartitionExcess[]> {
  const list = segments.spanning(1 as LogIndex, segments.active.lastIndex);
  const extents = segments.extents(end);
  const isTooOld = ageCheck((ageMsMax) => newestOf(extents, now, ageMsMax), now);
  const found: PartitionExcess[] = [];
  const next = (segments.active.lastIndex + 1) as LogIndex;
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
        if (isTooMuch || isTooOld(nth, ageMsMax)) {
          const { keptFrom } = search;
          if (endOffset > startOffset) found.push({ partition, startOffset: endOffset, keptFrom });
          continue;
        }
        search.keptFrom = segment.baseIndex;
      }
      left.push(search);
    }
    searches = left;
  }
  return found;
}

/** Whether all records of the nth segment are older than `ageMsMax`. */
function ageCheck(
  timesOf: (ageMsMax: number) => readonly number[],
  now: WallMs,
): (nth: number, ageMsMax: number | null) => boolean {
  const times = new Map<number, readonly number[]>();
  return (nth, ageMsMax) => {
    if (ageMsMax === null) return false;
    const known = times.get(ageMsMax) ?? timesOf(ageMsMax);
    times.set(ageMsMax, known);
    return now - (known[nth] ?? now) > ageMsMax;
  };
}
