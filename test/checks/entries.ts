// Committed logs for the tests of checkers: batches of records, cursors and fences in one word
// each, at the next index, offset and log time.

import type { CallOutcome, ClientQuestion, Facts, HistoryCall } from "../../sim/clients/history.ts";
import {
  type Instant,
  type LogIndex,
  NO_TERM,
  type NodeId,
  type Offset,
  type Term,
  type WallMs,
} from "../../src/core/base/ids.ts";
import type { Control, EntryHead } from "../../src/core/entries/entry.ts";

/** One entry: its control, or how many records; by a producer's epoch, where one is named. */
export interface Written {
  readonly time: number;
  readonly control?: Control;
  readonly count?: number;
  readonly epoch?: number;
  /** It sets log time back to its own. */
  readonly isClock?: boolean;
}

/** Their heads, one after another. */
export function headsOf(...entries: readonly Written[]): EntryHead[] {
  let offset = 0;
  return entries.map(({ time, control, count = 0, epoch, isClock }, at) => {
    const head: EntryHead = {
      kind: isClock === true ? "clock" : (control?.kind ?? "records"),
      codec: 0,
      critical: true,
      index: (at + 1) as LogIndex,
      term: 1 as Term,
      prevTerm: at === 0 ? NO_TERM : (1 as Term),
      offset: offset as Offset,
      count,
      timestamp: time as WallMs,
      bodyLength: 0,
      bodyCrc: 0,
      rawLength: 0,
      producerId: epoch === undefined ? 0 : 7,
      epoch: epoch ?? 0,
      sequence: 0,
      ...(control === undefined ? {} : { control }),
    };
    offset += count;
    return head;
  });
}

export function cursorAt(offset: number | null, ttlMs: number, name = "a"): Control {
  return { kind: "cursor", name, offset: offset as Offset | null, ttlMs };
}

interface Asked {
  readonly question: ClientQuestion;
  readonly span: readonly [number, number];
  readonly outcome?: CallOutcome;
  readonly facts?: Facts | null;
}

let calls = 0;

/**
 * A call of a client, over from `span[0]` to `span[1]`; acknowledged where nothing else is said.
 */
export function asked({ question, span, outcome = "ok", facts = null }: Asked): HistoryCall {
  calls += 1;
  const [start, end] = [span[0] as Instant, span[1] as Instant];
  return {
    id: calls,
    client: 1,
    session: 0,
    question,
    start,
    end,
    outcome,
    facts,
    attempts: 1,
    answeredAs: null,
  };
}

/** Acknowledged as the entry at `index`. */
export function appendedAt(index: number, offset = 0): Facts {
  const place = { offset: offset as Offset, index: index as LogIndex, term: 1 as Term };
  return { kind: "appended", ...place, duplicate: false };
}

export const NODE = "n1" as NodeId;
