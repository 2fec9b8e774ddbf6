// Finds the aborted records for a restore to a time (rewind.ts). The backups may have records whose
// outcome the later state no longer knows, because they were trimmed or deleted since. So a batch
// counts as aborted unless something proves otherwise: an abort list, a state that knows its
// offset, or its commit marker with no frame missing in between. The restore reports the batches
// that it hides without a proof.
//
// The abort lists before the cut stay in the restored log as far as none is missing. The ranges of
// the others return to the state, and the new leader lists them again.

import { Failure } from "../../core/base/failure.ts";
import type { Offset, PartitionId } from "../../core/base/ids.ts";
import { type AbortList, decodeAbortList } from "../../core/entries/abort-list.ts";
import {
  bodyOf,
  type Entry,
  isEmptied,
  isMarker,
  type PartitionSpan,
} from "../../core/entries/entry.ts";
import type { AbortedRange } from "../../core/entries/transactions.ts";
import type { State } from "../../core/state/state.ts";
import { ListCoverage } from "../offline/list-coverage.ts";

export const END = Number.MAX_SAFE_INTEGER as Offset;

/** `isMarked`: an abort marker ends it. */
type UncertainRange = AbortedRange & { readonly isMarked?: true };

export interface PartitionAborts {
  /** The end of the lists that are restored. */
  readonly listedTo: Offset;
  /** The ranges that those lists lack. */
  readonly aborted: AbortedRange[];
  /** The ranges whose outcome is unknown. */
  readonly unproven: AbortedRange[];
}

interface Followed {
  /** The end of the frames so far, and of the records that are restored. */
  endOffset: number;
  restoredTo: number;
  /** By producer: the first record that waits for its marker. */
  readonly unmarked: Map<number, Offset>;
  /** Records that no commit marker or list has decided. */
  uncertain: UncertainRange[];
  /** The ranges of the lists that are not restored. */
  readonly aborted: AbortedRange[];
  /** The end of the last list that is restored. */
  listedTo: Offset;
  /** The first batch that the later state has. A trim, and so a list, may begin in its middle. */
  firstKept?: PartitionSpan;
  /** Null once a list was left out. */
  coverage: ListCoverage | null;
}

export class RewoundAborts {
  readonly #later: State;
  readonly #partitions = new Map<PartitionId, Followed>();

  constructor(later: State) {
    this.#later = later;
  }

  /** Takes the frames of both backups in log order. Returns whether this one is restored. */
  take(entry: Entry, isAfterCut: boolean): boolean {
    if (entry.kind === "abort-list") {
      const list = decodeAbortList(entry, bodyOf(entry));
      if (list === null) throw new Failure(`entry ${entry.index} cannot be read`);
      return this.#takeList(list, isAfterCut);
    }
    if (entry.partition !== undefined) this.#takeRecords(entry, entry.partition, isAfterCut);
    return !isAfterCut;
  }

  #takeRecords(entry: Entry, span: PartitionSpan, isAfterCut: boolean): void {
    const { id, offset, count } = span;
    const { producerId, transaction } = entry;
    const followed = this.#followed(id);
    const { unmarked, uncertain } = followed;
    if (offset > followed.endOffset) loseMarkers(followed, offset);
    followed.endOffset = offset + count;
    if (!isAfterCut && !isEmptied(entry)) followed.restoredTo = offset + count;
    const firstOffset = unmarked.get(producerId);
    if (isMarker(entry) && firstOffset !== undefined) {
      unmarked.delete(producerId);
      if (transaction === "abort")
        uncertain.push({ producerId, firstOffset, endOffset: offset, isMarked: true });
    }
    if (transaction !== "records" || isAfterCut) return;
    followed.coverage?.addBatch(span);
    const { topics } = this.#later;
    if (topics.isKept(span)) followed.firstKept ??= span;
    const isKnownLater = topics.isKept(span) && !topics.ranges.isListed(span);
    if (firstOffset === undefined && !isKnownLater) unmarked.set(producerId, offset);
  }

  #takeList(list: AbortList, isAfterCut: boolean): boolean {
    const { id, offset, count, ranges } = list;
    const end = (offset + count) as Offset;
    const followed = this.#followed(id);
    const { unmarked, coverage } = followed;
    // New records will follow the restored ones, so no list may reach beyond those.
    const isRestored =
      !isAfterCut && end <= followed.restoredTo && coverage?.lacksBefore(offset) === false;
    for (const [producerId, firstOffset] of unmarked) {
      if (firstOffset >= end) continue;
      followed.uncertain.push({ producerId, firstOffset, endOffset: end });
      unmarked.set(producerId, end);
    }
    if (isRestored) {
      coverage.addList(list);
      followed.listedTo = end;
    } else {
      followed.coverage = null;
      // Compaction has removed the records of most ranges.
      for (const range of overlapping(ranges, followed.uncertain)) followed.aborted.push(range);
    }
    const { firstKept = list } = followed;
    const from =
      offset < firstKept.offset + firstKept.count ? Math.min(offset, firstKept.offset) : offset;
    followed.uncertain = followed.uncertain.flatMap((range) => without(range, from, end));
    return isRestored;
  }

  #followed(id: PartitionId): Followed {
    const followed = this.#partitions.get(id) ?? {
      endOffset: 0,
      restoredTo: 0,
      unmarked: new Map(),
      uncertain: [],
      aborted: [],
      listedTo: 0 as Offset,
      coverage: new ListCoverage(),
    };
    this.#partitions.set(id, followed);
    return followed;
  }

  /** All frames were taken. `earlier` are states before the cut. */
  end(id: PartitionId, earlier: readonly State[]): PartitionAborts {
    const followed = this.#followed(id);
    loseMarkers(followed, END);
    const { listedTo } = followed;
    const uncertain: UncertainRange[] = earlier.reduce(
      (ranges, state) => ranges.flatMap(unknownTo(state, id)),
      followed.uncertain,
    );
    const known = [...earlier, this.#later].flatMap(({ topics }) => {
      // A range before a state's own lists is in none of them: an earlier restore has left it there.
      const ownTo = topics.ranges.listedTo(id);
      return topics.ranges
        .abortedIn(id)
        .flatMap((range) => (range.endOffset <= ownTo ? range : without(range, 0, listedTo)));
    });
    const found = [...followed.aborted, ...uncertain].flatMap((range) =>
      without(range, 0, listedTo),
    );
    const unproven = uncertain.flatMap((range) =>
      range.isMarked ? [] : without(range, 0, listedTo),
    );
    return { listedTo, aborted: [...found, ...known], unproven };
  }
}

/** Frames are missing before `endOffset`. One of them may have been an abort marker. */
function loseMarkers({ unmarked, uncertain }: Followed, endOffset: Offset): void {
  for (const [producerId, firstOffset] of unmarked)
    uncertain.push({ producerId, firstOffset, endOffset });
  unmarked.clear();
}

/** Gives the parts of a range whose outcome is not in `state`. */
function unknownTo({ topics }: State, id: PartitionId): (range: AbortedRange) => AbortedRange[] {
  const { startOffset, endOffset } = topics.committedRecords(id);
  const from = Math.max(startOffset, topics.ranges.listedTo(id)) as Offset;
  const open = new Map(topics.ranges.openIn(id).map((each) => [each.producerId, each.firstOffset]));
  return (range) => without(range, from, open.get(range.producerId) ?? endOffset);
}

/** The parts of a range before `from`, and from `to` on. */
export function without(range: AbortedRange, from: number, to: number): AbortedRange[] {
  if (from >= to) return [range];
  return [
    { ...range, endOffset: Math.min(range.endOffset, from) as Offset },
    { ...range, firstOffset: Math.max(range.firstOffset, to) as Offset },
  ].filter(({ firstOffset, endOffset }) => firstOffset < endOffset);
}

/** The items of `ranges` that share an offset with one of `others` of the same producer. */
function overlapping(
  ranges: readonly AbortedRange[],
  others: readonly AbortedRange[],
): AbortedRange[] {
  const byProducer = new Map<number, AbortedRange[]>();
  for (const other of others) {
    const own = byProducer.get(other.producerId) ?? [];
    own.push(other);
    byProducer.set(other.producerId, own);
  }
  return ranges.filter(({ producerId, firstOffset, endOffset }) =>
    byProducer
      .get(producerId)
      ?.some((other) => other.firstOffset < endOffset && firstOffset < other.endOffset),
  );
}
