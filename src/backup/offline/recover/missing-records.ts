// Finds the offsets of the records that no directory has. Compaction leaves gaps, too, so a gap counts
// only if frames of its partition are lost between the batches around it.

import { DEFAULT_PARTITION, type Offset, type PartitionId } from "../../../core/base/ids.ts";
import { type PartitionSpan, spanOf } from "../../../core/entries/entry.ts";
import type { ArchiveGap } from "../../../core/log/archive/gaps.ts";
import type { State } from "../../../core/state/state.ts";
import type { FoundFrames } from "../archived-frames.ts";

export class MissingRecords {
  /** The ranges that no directory has. */
  readonly lost: ArchiveGap[] = [];
  /** The last batch of each partition so far. */
  readonly #lasts = new Map<PartitionId, { readonly end: number; readonly index: number }>();
  readonly #gaps: PartitionSpan[] = [];

  /** Takes the next frames in log order. */
  add({ entries, lost }: FoundFrames): void {
    for (const gap of lost) this.lost.push(gap);
    for (const entry of entries) {
      const span = spanOf(entry);
      if (span === null) continue;
      this.#gaps.push(...this.#gapBefore(span.id, span.offset, entry.index));
      this.#lasts.set(span.id, { end: span.offset + span.count, index: entry.index });
    }
  }

  /** Returns the lost offsets of named topics, without trimmed ones. The state is that after the last frame. */
  ofNamedTopics({ topics }: State): PartitionSpan[] {
    const ids = topics.all.flatMap(({ partitions }) => partitions);
    const atEnds = ids.flatMap((id) =>
      this.#gapBefore(id, topics.recordsAt(id).endOffset, Infinity),
    );
    const named = new Set(ids.filter((id) => id !== DEFAULT_PARTITION));
    return [...this.#gaps, ...atEnds].flatMap(({ id, offset: first, count }) => {
      if (!named.has(id)) return [];
      const offset = Math.max(first, topics.recordsAt(id).startOffset) as Offset;
      return offset < first + count ? { id, offset, count: first + count - offset } : [];
    });
  }

  #gapBefore(id: PartitionId, offset: number, index: number): PartitionSpan[] {
    const { end, index: after } = this.#lasts.get(id) ?? { end: 0, index: 0 };
    const isBetween = (gap: ArchiveGap) =>
      (gap.only ?? id) === id && gap.last > after && gap.after < index - 1;
    if (offset <= end || !this.lost.some(isBetween)) return [];
    return [{ id, offset: end as Offset, count: offset - end }];
  }
}
