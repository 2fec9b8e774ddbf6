// What an open log keeps in memory about its files. Assertions and the fuzzer of the log read it.

import type { LogIndex } from "../base/ids.ts";
import type { HardState, LogPoint, TermRun } from "../entries/entry.ts";
import type { DiskSpace } from "./disk-space.ts";
import type { CorruptEntry } from "./repair/corrupt-entries.ts";
import type { Trimmed } from "./retention/trimmed.ts";
import type { Segment } from "./segment.ts";

/** Valid until the log gets its next event. */
export interface LogMemory {
  readonly start: LogPoint;
  /** With everything that was requested, durable or not. */
  readonly end: LogPoint;
  readonly termRuns: readonly TermRun[];
  /** Ascending; the last one is active. */
  readonly segments: readonly Readonly<Segment>[];
  readonly checkpoints: readonly LogIndex[];
  readonly hardState: HardState;
  /** Whether each kind of work is in progress. Such work waits only for the disk, or for room. */
  readonly work: Readonly<Record<string, boolean>>;
  /** Whether files are kept for a backup. */
  readonly isPinned: boolean;
  /** What the host has said to be trimmed. */
  readonly trimmed: Trimmed;
  readonly corruptEntries: readonly CorruptEntry[];
  readonly space: Pick<DiskSpace, "hasWaiters" | "lacksReserve" | "wantsReserve">;
}
