// What the parts of an open log share. Each part picks the fields that it needs.

import type { Bounds } from "./bounds.ts";
import type { CheckpointList } from "./checkpoints.ts";
import type { DiskSpace } from "./disk-space.ts";
import type { DiskError, FlowRunner, Mutex } from "./flow.ts";
import type { HardStateFile } from "./format/hard-state.ts";
import type { BackgroundPace } from "./pace.ts";
import type { LogOptions, OpenRefusal } from "./protocol.ts";
import type { ResidentTail } from "./reads/resident-tail.ts";
import type { CorruptEntries } from "./repair/corrupt-entries.ts";
import type { Reports } from "./reports.ts";
import type { Segments } from "./segments.ts";
import type { TermRuns } from "./term-runs.ts";

/** What every part needs to run flows and to report their results. */
export interface FlowContext {
  readonly options: LogOptions;
  readonly runner: FlowRunner;
  readonly reports: Reports;
  /** Poisons the log, because a write or a sync has failed. May be called more than once. */
  readonly failed: (error: DiskError) => void;
}

export interface LogLifecycle {
  /** False once the log is closing, poisoned or refused. */
  readonly isOpen: boolean;
  /** Tells the host that the directory cannot be used any more. */
  refuse(refusal: OpenRefusal): void;
}

/** The only calls from a part to one that is built after it (parts.ts). */
export interface Signals {
  /** Segments or archive files were added or removed, so running reads must begin again. */
  filesChanged(): void;
  /** There may be something to save or to remove. */
  maintenanceIsDue(): void;
}

export interface LogContext extends FlowContext {
  readonly lifecycle: LogLifecycle;
  readonly pace: BackgroundPace;
  readonly signals: Signals;
  readonly bounds: Bounds;
  readonly segments: Segments;
  readonly resident: ResidentTail;
  readonly termRuns: TermRuns;
  readonly corruptEntries: CorruptEntries;
  readonly checkpoints: CheckpointList;
  readonly hardState: HardStateFile;
  readonly space: DiskSpace;
  /** Held while files of segments, checkpoints or the archive are removed or renamed. */
  readonly mutex: Mutex;
}

/** The view of a part: the flow context, and the named fields. */
export type Sees<Field extends keyof LogContext> = FlowContext & Pick<LogContext, Field>;
