// Makes the checkpoint with which a salvaged log begins: the state at the end of the old one, changed
// so that it claims no record that is lost.

import { EMPTY_BYTES, type FrozenBytes } from "../../../core/base/encoding/bytes.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type PartitionId,
} from "../../../core/base/ids.ts";
import type { PartitionSpan } from "../../../core/entries/entry.ts";
import type { Checkpoint } from "../../../core/log/format/checkpoint.ts";
import type { ProducerState } from "../../../core/state/producers.ts";
import { encodeStateAt, type State, type StateAt } from "../../../core/state/state.ts";
import { pagesOf } from "../../../core/state/topic-pages.ts";
import type { RebuiltAborts } from "./aborts.ts";
import type { DefaultRun } from "./default-run.ts";

export interface SalvageLosses {
  readonly gaps: readonly PartitionSpan[];
  readonly run: DefaultRun;
  readonly aborts: Pick<RebuiltAborts, "rangesOf">;
  readonly isTableStale: boolean;
  /** Trims have removed all files up to this entry. */
  readonly originIndex: LogIndex;
}

export function baseOf(
  state: State,
  losses: SalvageLosses,
  machine: FrozenBytes = EMPTY_BYTES,
): Checkpoint {
  const { topics, committed } = state;
  const { startOffset, endOffset } = losses.run;
  const at = { ...committed, endOffset };
  const count = committed.endOffset - endOffset;
  const cut = count > 0 ? [{ id: DEFAULT_PARTITION, offset: endOffset, count }] : [];
  const gaps = new Map<PartitionId, PartitionSpan[]>();
  for (const gap of [...losses.gaps, ...cut]) gaps.set(gap.id, [...(gaps.get(gap.id) ?? []), gap]);
  // Checks of backups accept gaps only before a topic's last change.
  const marked = topics.all.map((topic) =>
    topic.partitions.some((id) => gaps.has(id)) ? { ...topic, changedIndex: at.index } : topic,
  );
  // A reader would wait at a gap if the records could be in files that a trim has removed.
  const keptFromMin = (losses.originIndex + 1) as LogIndex;
  const partitions = marked
    .flatMap((topic) => topic.partitions)
    .map((id) => {
      const records = topics.recordsAt(id);
      const keptFrom = Math.max(records.keptFrom, keptFromMin) as LogIndex;
      return [id, gaps.has(id) ? { ...records, keptFrom } : records] as const;
    });
  const end = state.stateAt(at.index);
  const intact = (all: readonly ProducerState[]): ProducerState[] =>
    all.flatMap((producer) => withoutLost(producer, gaps.get(producer.partition) ?? []));
  const ranges = end.transactions.ranges.map((each) => losses.aborts.rangesOf(each, at.index));
  const table = losses.isTableStale ? { producers: [], markers: [] } : end.transactions;
  const changed = {
    ...end,
    ...(count > 0 && withPositionsIn(end, endOffset)),
    at,
    startOffset,
    producers: intact(end.producers),
    keys: end.keys?.filter(
      ({ partition, offset }) => !isLost({ offset, count: 1 }, gaps.get(partition)),
    ),
    topics: end.topics && {
      ...end.topics,
      pages: pagesOf(marked, new Map(partitions)),
      producers: intact(end.topics.producers),
    },
    transactions: { ...table, ranges },
  };
  return { at, state: encodeStateAt(changed, machine) };
}

/** A position beyond the end of `default` would skip the new records that get those offsets. */
function withPositionsIn(
  { cursors, groups }: StateAt,
  endOffset: Offset,
): Pick<StateAt, "cursors" | "groups"> {
  const limited = <Position extends { readonly offset: Offset }>(each: Position): Position =>
    each.offset > endOffset ? { ...each, offset: endOffset } : each;
  return {
    cursors: cursors.map(limited),
    groups: groups.map((group) => ({
      ...group,
      offsets: group.offsets.map((each) =>
        each.partition === DEFAULT_PARTITION ? limited(each) : each,
      ),
    })),
  };
}

function isLost(batch: Omit<PartitionSpan, "id">, gaps: readonly PartitionSpan[] = []): boolean {
  return gaps.some(
    ({ offset, count }) => batch.offset < offset + count && offset < batch.offset + batch.count,
  );
}

/** The retry of a lost batch must not pass for a duplicate. If it was the last, it is stored again. */
function withoutLost(producer: ProducerState, gaps: readonly PartitionSpan[]): ProducerState[] {
  const batches = producer.batches.filter((batch) => !isLost(batch, gaps));
  const last = batches.at(-1);
  if (last === undefined) return [];
  const next = producer.batches[producer.batches.indexOf(last) + 1];
  return [{ ...producer, batches, nextSequence: next?.sequence ?? producer.nextSequence }];
}
