// Divides a log with unreadable entries into the intact parts between them, and chooses one for a
// new log. A log has no gaps, so every unreadable entry ends one part and begins another.

import type { LogIndex, Offset } from "../../../core/base/ids.ts";
import type { EntryHead, LogPoint } from "../../../core/entries/entry.ts";

/** Entries without a gap, and the offsets of their records that readers may have. */
export interface LogPart {
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly startOffset: Offset;
  /** Exclusive. */
  readonly endOffset: Offset;
  /** The records of other topics than the default one; absent if they were not counted. */
  readonly topicRecords?: number;
}

/** The log from after `start` to `end`; records before `trimmedTo` are trimmed. */
export interface LogExtent {
  readonly start: LogPoint;
  readonly end: LogPoint;
  readonly trimmedTo: Offset;
}

/** The parts between the missing entries, in order; none is empty. */
export function partsOf(
  { start, end, trimmedTo }: LogExtent,
  lacking: readonly EntryHead[],
): LogPart[] {
  const readable = (offset: number) => Math.max(offset, trimmedTo) as Offset;
  const parts: LogPart[] = [];
  let firstIndex = (start.index + 1) as LogIndex;
  let from = start.endOffset;
  const endAt = (lastIndex: number, to: Offset): void => {
    if (lastIndex < firstIndex) return;
    const offsets = { startOffset: readable(from), endOffset: readable(to) };
    parts.push({ firstIndex, lastIndex: lastIndex as LogIndex, ...offsets });
  };
  for (const { index, offset, count } of lacking) {
    endAt(index - 1, offset);
    firstIndex = (index + 1) as LogIndex;
    from = (offset + count) as Offset;
  }
  endAt(end.index, end.endOffset);
  return parts;
}

export const recordsIn = ({ startOffset, endOffset, topicRecords = 0 }: LogPart): number =>
  endOffset - startOffset + topicRecords;

/** The part with the most records; of equal ones the last, with which consumers continue. */
export function largest(parts: readonly [LogPart, ...LogPart[]]): LogPart {
  return parts.reduce((a, b) => (recordsIn(b) >= recordsIn(a) ? b : a));
}
