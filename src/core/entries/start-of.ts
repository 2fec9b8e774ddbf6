// What the state tells the archive about the entries that it still needs.

import type { Offset, PartitionId } from "../base/ids.ts";
import type { EntryHead } from "./entry.ts";

/**
 * The first record of a partition that is kept; null if the partition was deleted. The id of its
 * abort lists (`listsOf`) gives the same result.
 */
export interface StartOf {
  (partition: PartitionId): Offset | null;
  /** Whether an entry is a fence that was replaced, or a change of a topic that was deleted. */
  readonly isObsolete?: (head: EntryHead) => boolean;
}
