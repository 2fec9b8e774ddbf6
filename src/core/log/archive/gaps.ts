// Types for the parts of a damaged archive that cannot be read.

import type { Offset, PartitionId, Position } from "../../base/ids.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { IndexRange } from "./summary.ts";

/**
 * A pack or plain frame that cannot be read. All frames that the file's table lists under `id` in
 * this index range are lost. Frames of other ids in the range may be intact.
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
  /** Set for a plain frame whose header is intact and whose body is corrupt. */
  readonly head?: EntryHead;
}

/** An index range in which some frames of the archive cannot be read. */
export interface ArchiveGap extends IndexRange {
  /** Set if the gap is a hole: only the frames that are listed under this id are missing. */
  readonly only?: PartitionId;
  /** Set if the range is a whole unsound file, most of which may still be readable. */
  readonly isUnsound?: true;
}
