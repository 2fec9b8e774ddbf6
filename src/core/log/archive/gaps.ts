// Describes what a damaged archive cannot read. Types only.

import type { Offset, PartitionId, Position } from "../../base/ids.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { IndexRange } from "./summary.ts";

/**
 * A pack or a plain frame that cannot be read. It had all frames of the file that are listed under `id`
 * and lie in its range. The range may have intact frames of other ids, too.
 */
export interface Hole extends IndexRange {
  readonly id: PartitionId;
  readonly position: Position;
  readonly length: number;
  readonly frames: number;
  readonly frameBytes: number;
  /** Its records lie between these offsets. */
  readonly offset: Offset;
  readonly endOffset: Offset;
  /** The header of a plain frame of which only the body is corrupt. */
  readonly head?: EntryHead;
}

/** A range of which the archive cannot read all frames. */
export interface ArchiveGap extends IndexRange {
  /** The gap is a hole, and lacks only the frames that are listed under this id. */
  readonly only?: PartitionId;
  /** The range is that of an unsound file, most of which may be readable. */
  readonly isUnsound?: true;
}
