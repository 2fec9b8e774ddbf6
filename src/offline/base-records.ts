// The records of topics that lie before the base checkpoint of a log. Later entries normally trim
// them. If they do not, files were lost, and a new cluster must trim them or readers would wait.

import { trimOf } from "../base/control.ts";
import { type Control, partitionOf } from "../base/entry.ts";
import type { LogIndex } from "../base/ids.ts";
import type { State } from "../state/state.ts";

export type TopicTrim = Extract<Control, { kind: "trim" }>;

/** Trims that remove all records that this state has. */
export function trimsOfAll({ topics, committed }: State): TopicTrim[] {
  const keptFrom = (committed.index + 1) as LogIndex;
  const ids = topics.all.flatMap(({ partitions }) => partitions);
  return ids.flatMap((id) => {
    const { startOffset, endOffset } = topics.committedRecords(id);
    return startOffset === endOffset ? [] : trimOf(id, endOffset, keptFrom);
  });
}

/** Those that still remove records in a later state. */
export function outstanding(trims: readonly TopicTrim[], { topics }: State): TopicTrim[] {
  return trims.filter((control) => {
    const id = partitionOf({ control });
    return (
      topics.placeOf(id) !== null && topics.committedRecords(id).startOffset < control.startOffset
    );
  });
}
