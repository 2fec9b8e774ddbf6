// Selects what `cairn consume` prints by the offsets and times of the records themselves. The cluster
// finds records only by the time of their append.

import type { ReadRecord } from "../../client/client.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { type PlaceInLog, placeOf } from "../../terminal/notation/place.ts";

/** The exclusive end of the output. */
export type SelectionEnd = Exclude<PlaceInLog, "begin">;

export function parseUntil(text: string, from: PlaceInLog, nowMs: number): SelectionEnd {
  const until = placeOf(text, nowMs, "--until");
  const areAlike = typeof from === typeof until && typeof until !== "string";
  if (until === "begin" || (areAlike && until < from))
    throw new CommandError(`--until: ${text} is before the first record to read`, EXIT.usage);
  return until;
}

export function isBefore({ offset, timestampMs }: ReadRecord, until: SelectionEnd | null): boolean {
  if (typeof until === "number") return offset < until;
  return !(until instanceof Date) || timestampMs < until.getTime();
}

/** Whether `select` filters by time, and so may skip records in the middle of a read. */
export function skipsRecords(from: PlaceInLog, until: SelectionEnd | null): boolean {
  return from instanceof Date || until instanceof Date;
}

/** At most `count` records from `from` to `until`. Times may be in any order, so no time ends the read. */
export async function* select<Item extends ReadRecord>(
  records: AsyncIterable<Item>,
  from: PlaceInLog,
  until: SelectionEnd | null,
  count: number | null,
): AsyncGenerator<Item, void, undefined> {
  let left = count ?? Infinity;
  if (left === 0) return;
  for await (const record of records) {
    if (!isBefore(record, until)) {
      if (typeof until === "number") return;
    } else if (!(from instanceof Date) || record.timestampMs >= from.getTime()) {
      yield record;
      if (--left === 0) return;
    }
  }
}
