// The records of topics that lie before the base checkpoint of a log. Later entries normally trim
// them. If they do not, files were lost, and a new cluster must trim them or readers would wait.

import type { Control, PartitionTrim } from "../base/entry.ts";
import type { LogIndex } from "../base/ids.ts";
import type { State } from "../state/state.ts";

export type TopicTrim = Extract<Control, { kind: "trim" }> & { readonly partition: PartitionTrim };

/** Trims that remove all records of topics that this state has. */
export function trimsOfAll({ topics, committed }: State): TopicTrim[] {
  const keptFrom = (committed.index + 1) as LogIndex;
  const ids = topics.all.flatMap(({ partitions }) => partitions);
  return ids.flatMap((id) => {
    const { startOffset, endOffset } = topics.committedRecords(id);
    if (startOffset === endOffset) return [];
    return { kind: "trim", startOffset: endOffset, partition: { id, keptFrom } };
  });
}

/** Those that still remove records in a later state. */
export function outstanding(trims: readonly TopicTrim[], { topics }: State): TopicTrim[] {
  return trims.filter(({ startOffset, partition: { id } }) => {
    return topics.placeOf(id) !== null && topics.committedRecords(id).startOffset < startOffset;
  });
}
