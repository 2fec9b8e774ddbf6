// Names ranges of offsets by topic and partition, for people.

import { DEFAULT_PARTITION } from "../base/ids.ts";
import type { PartitionSpan } from "../entries/entry.ts";
import type { State } from "./state.ts";

export interface PlacedSpan {
  readonly topic: string;
  readonly partition: number;
  readonly startOffset: number;
  /** Exclusive. */
  readonly endOffset: number;
}

/** Leaves out the spans of deleted topics. */
export function placeSpans({ topics }: State, spans: readonly PartitionSpan[]): PlacedSpan[] {
  return spans.flatMap(({ id, offset, count }) => {
    const place =
      id === DEFAULT_PARTITION ? { topic: "default", partition: 0 } : topics.placeOf(id);
    return place === null ? [] : { ...place, startOffset: offset, endOffset: offset + count };
  });
}

export function describeSpan({ topic, partition, startOffset, endOffset }: PlacedSpan): string {
  return `${topic}, partition ${partition}: ${describeOffsets(startOffset, endOffset)}`;
}

/** For a range that is not empty; `endOffset` is exclusive. */
export function describeOffsets(startOffset: number, endOffset: number): string {
  const last = endOffset - 1;
  return last === startOffset ? `offset ${last}` : `offsets ${startOffset} to ${last}`;
}
