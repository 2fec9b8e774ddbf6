// What the parts of the reader share: their view of the log, and the form of requests and answers.

import type { Fault } from "../../base/faults.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Entry, LogPoint } from "../../entries/entry.ts";
import type { JoinFormat } from "../../entries/joining/joined-batch.ts";
import type { Archive } from "../archive/archive.ts";
import type { LogContext } from "../context.ts";
import { FRAME_LIMITS, type FrameLimits } from "../format/frame.ts";
import type { LogOptions, ReadFrom } from "../protocol.ts";

/** The bounds may change whenever a flow waits for the disk. */
export interface ReadContext
  extends Pick<LogContext, "options" | "segments" | "corruptEntries" | "resident" | "bounds"> {
  readonly archive: Archive;
}

export interface Read<Kind extends ReadFrom["kind"] = ReadFrom["kind"]> {
  readonly from: Extract<ReadFrom, { kind: Kind }>;
  /** Not after the end of the log. */
  readonly last: LogIndex;
  /** Limit in frame bytes; but at least one entry is returned. */
  readonly bytesMax: number;
  readonly joins?: JoinFormat | undefined;
}

export interface Failed {
  readonly kind: "failed";
  readonly fault: Fault;
}

export type LogReadAnswer<Batch = Entry> =
  | { readonly kind: "entries"; readonly entries: readonly Batch[]; readonly through?: LogIndex }
  | Failed;

export const NOTHING: LogReadAnswer = { kind: "entries", entries: [] };
/** The read needs an entry that is corrupt or lost here. Other members have it. */
export const MISSING: Failed = { kind: "failed", fault: { code: "not-serving", state: "mending" } };

export function outOfRange(offset: number, start: LogPoint, end: LogPoint): Failed {
  const [startOffset, endOffset] = [start.endOffset, end.endOffset];
  return { kind: "failed", fault: { code: "offset-out-of-range", offset, startOffset, endOffset } };
}

/** What a read of a segment verifies in each frame. */
export function frameLimitsOf({ areBodiesUnverified = false }: LogOptions): FrameLimits {
  return { ...FRAME_LIMITS, isBodyUnverified: areBodiesUnverified };
}
