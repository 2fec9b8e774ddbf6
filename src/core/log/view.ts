// What the host may ask of a log between two events. Nothing here touches the disk. Until the log
// is open, it answers like an empty one. README.md defines the terms.

import type { Fault } from "../base/faults.ts";
import type { LogIndex, Micros, WallMs } from "../base/ids.ts";
import type { Entry, LogPoint, SegmentDigest } from "../entries/entry.ts";
import type { ArchiveLoss } from "./archive/file-reader.ts";
import type { ArchiveGap } from "./archive/gaps.ts";
import type { Absence, ArchiveSummary } from "./archive/summary.ts";
import type { LogRoom, LogStatus, SpaceFigures, WantedEntries } from "./protocol.ts";
import type { CorruptEntry } from "./repair/corrupt-entries.ts";
import type { Retained, RetentionLimits, SegmentExtent } from "./retention/retention.ts";
import type { Trimmed } from "./retention/trimmed.ts";
import type { Segment } from "./segment.ts";

export interface LogView {
  /** When the next step of background work is due, counted from the start of this one (pace.ts). */
  periodOf(work: number): Micros;
  status(): LogStatus;

  // ---- entries ----

  /** The log position up to which neither the log nor the archive has anything. */
  readonly origin: LogPoint;
  /** The log position before the first entry, and its index. */
  readonly start: LogPoint;
  readonly startsAfter: LogIndex;
  /** Entries up to here are durable, and no requested truncation removes them. */
  readonly durableIndex: LogIndex;
  /** Reads these entries if the whole result is in memory; otherwise null. */
  readResident(from: LogIndex, lastIndex: LogIndex, bytesMax: number): readonly Entry[] | null;
  /** The digest of the sealed segment that ends at this entry; null if none does. */
  segmentDigest(lastIndex: LogIndex): SegmentDigest | null;
  /** The digest of these entries; null if they are not all written yet, or no longer known. */
  digestOf(first: LogIndex, last: LogIndex): number | null;

  // ---- disk space ----

  readonly room: LogRoom;
  /** Frame bytes that wait for the disk. */
  readonly backlogBytes: number;
  /** Null while the free space is not known. */
  readonly spaceFigures: SpaceFigures | null;

  // ---- trims, checkpoints and snapshots ----

  /** The files of the archive and the segments, oldest first. */
  readonly extents: readonly SegmentExtent[];
  /** What a leader would propose to trim at the time `now` to keep the limits. */
  retained(limits: RetentionLimits, now: WallMs): Retained;
  /** The trims that were recorded in the hard state while the disk was full, committed or not. */
  readonly notedTrim: Trimmed;
  /**
   * The furthest of: the last sealed entry, the newest checkpoint and the last entry of a topic.
   * Once a trim has passed it, trimming further frees no more files.
   */
  readonly lastDroppableIndex: LogIndex;
  /** The newest checkpoint that is durable; NO_INDEX if there is none. */
  readonly checkpointIndex: LogIndex;
  /** The number of durable checkpoints from which the log's entries lead to its end. */
  readonly checkpointCount: number;
  /** Whether a checkpoint is needed to remove trimmed files, or for a snapshot. */
  readonly awaitsCheckpoint: boolean;
  /** Whether no snapshot or backup can be made until the next checkpoint. */
  readonly lacksCheckpoint: boolean;
  /** The checkpoint that is being received from a peer; NO_INDEX if there is none. */
  readonly incomingIndex: LogIndex;
  /** Whether all frames of the snapshot at `index` are durable, so that it may be installed. */
  hasFramesFor(index: LogIndex): boolean;
  /** Whether a snapshot is about to replace the log. */
  readonly isInstalling: boolean;

  // ---- the archive ----

  readonly summary: ArchiveSummary;
  readonly absence: Absence | undefined;
  /** Only for a log that has been opened. */
  readonly merges: MergeView;

  // ---- damage ----

  /** Entries whose bodies are corrupt, ascending. */
  readonly corruptEntries: readonly CorruptEntry[];
  /** Whether files at the log's start are lost, and peers must refill them. */
  readonly lacksStart: boolean;
  /** The entries that the refill needs next; null if it needs none now. */
  readonly wanted: WantedEntries | null;
  /** The ranges that the archive cannot read, ascending. A lost start comes last. */
  readonly archiveGaps: readonly ArchiveGap[];
  /** `archiveGaps` without the ranges that peers have already sent. */
  readonly wantedGaps: readonly ArchiveGap[];
  /** Whether a damaged file has all that it needs from peers, and waits for "mend-archive". */
  readonly isRepairCopyDue: boolean;
  /** The records in damaged archive files. */
  readonly archiveLosses: readonly ArchiveLoss[];
  /** Whether there is anything to scrub. */
  readonly hasSealed: boolean;
  /** How often all sealed segments were scrubbed. */
  readonly scrubPasses: number;
}

/** What the host needs to know to schedule adoptions and merges. */
export interface MergeView {
  readonly firstSegment: Readonly<Pick<Segment, "baseOffset">>;
  readonly activeSegment: Readonly<Pick<Segment, "before" | "end" | "hasDead">>;
  /** How often the archive has taken frames from peers. */
  readonly generation: number;
  /** Since when an archive file has had dead records; infinite if none has. */
  readonly deadSince: number;
  /** When another merge should look for files to pack, in log time; infinite if none waits. */
  readonly packsDueAt: number;
  /** Whether the last merge has packed some files, and left others that are due. */
  readonly hasMoreToPack: boolean;
  /** The last pass was urgent, has freed space, and has left more for the next one. */
  readonly hasMoreToFree: boolean;
  /** Whether an adoption or a merge is in progress. */
  readonly isRunning: boolean;
  /** The checkpoint whose trims the last merge has followed; 0 if it left work undone. */
  readonly mergedAt: LogIndex;
  /** Up to this entry the last merge has removed every replaced record; or 0. */
  readonly compactedTo: LogIndex;
  /** Why an adoption or a merge has failed since the last call; or null. */
  takeFault(): Fault | null;
}
