// Follows the intact batches of each partition, and notes the offsets that damage has taken.

import type { Offset, PartitionId } from "../../../core/base/ids.ts";
import { FRAME_HEADER_BYTES, type PartitionSpan, spanOf } from "../../../core/entries/entry.ts";
import { SLOT_BYTES } from "../../../core/log/archive/table.ts";
import type { State } from "../../../core/state/state.ts";
import type { Found } from "./log-walk.ts";

interface Followed {
  /** The end of its last batch, and that entry. */
  end: number;
  index: number;
  readonly gaps: { offset: number; end: number }[];
}

export class Gaps {
  /** About what the intact frames will take in the new log, with their tables. */
  keptBytes = 0;
  readonly #state: State;
  readonly #partitions = new Map<PartitionId, Followed>();
  /** Entries up to here may have been lost. */
  #lostIndex = 0;

  /** `state` is being replayed meanwhile. */
  constructor(state: State) {
    this.#state = state;
  }

  take({ head, entry, lostBytes, packedBytes }: Found): void {
    if (lostBytes > 0) this.#lostIndex = head.index - 1;
    const span = spanOf(head);
    const isKept = span === null || this.#state.topics.isKept(span);
    if (entry !== null && isKept)
      this.keptBytes += packedBytes ?? FRAME_HEADER_BYTES + head.bodyLength + SLOT_BYTES;
    if (span === null) return;
    const { id, offset, count } = span;
    const followed = this.#reach(id, offset);
    if (entry === null) addGap(followed, offset, offset + count);
    followed.end = offset + count;
    followed.index = head.index;
  }

  /** Returns the gaps among the records that the final state keeps, by partition and offset. */
  finish(hasLostEnd: boolean): PartitionSpan[] {
    const { topics } = this.#state;
    if (hasLostEnd) this.#lostIndex = Infinity;
    const ids = topics.all.flatMap(({ partitions }) => partitions).sort((a, b) => a - b);
    return ids.flatMap((id) => {
      const { startOffset, endOffset } = topics.recordsAt(id);
      return this.#reach(id, endOffset).gaps.flatMap(({ offset: first, end }) => {
        const offset = Math.max(first, startOffset) as Offset;
        return offset < end ? { id, offset, count: end - offset } : [];
      });
    });
  }

  #reach(id: PartitionId, offset: number): Followed {
    const followed = this.#partitions.get(id) ?? { end: 0, index: 0, gaps: [] };
    this.#partitions.set(id, followed);
    const isJump = offset > followed.end;
    if (isJump && (this.#lostIndex > followed.index || this.#isGaplessAfter(id, followed.index)))
      addGap(followed, followed.end, offset);
    return followed;
  }

  /** Compaction and earlier recoveries leave gaps, too, but none after a topic's last change. */
  #isGaplessAfter(id: PartitionId, index: number): boolean {
    const { topics } = this.#state;
    const topic = topics.get(topics.placeOf(id)?.topic ?? "");
    if (topic?.settings.cleanup !== "delete") return false;
    return topic.changedIndex === topic.createdIndex || index > topic.changedIndex;
  }
}

function addGap({ gaps }: Followed, offset: number, end: number): void {
  const last = gaps.at(-1);
  if (last?.end === offset) last.end = end;
  else gaps.push({ offset, end });
}
