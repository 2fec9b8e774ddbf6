// Records in the log that a client has removed records, and how far the backups reach. Both marks are
// hidden cluster settings, so every member has them after a restart or a failover. removal-wait.ts acts
// on them.

import { type LogIndex, NO_INDEX, type WallMs } from "../../base/ids.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";

const INDEX = "removal-index";
const TIME = "removal-time";
const BACKED_UP = "backed-up-index";

type Numbers = Readonly<Record<string, number | null>>;

/** Marks the entry before the first removal that no backup covers. Later removals share the mark. */
export interface RemovalMark {
  readonly index: LogIndex;
  readonly timeMs: WallMs;
  /** The last index that a backup covers. That backup may be old. */
  readonly backedUpIndex: LogIndex;
}

/** Returns the pending mark, or null if a backup has covered it. */
export function findRemovalMark(changes: SettingChanges): RemovalMark | null {
  const index = ((changes as Numbers)[INDEX] ?? NO_INDEX) as LogIndex;
  const backedUpIndex = findBackedUpIndex(changes) ?? NO_INDEX;
  if (index <= backedUpIndex) return null;
  return { index, timeMs: ((changes as Numbers)[TIME] ?? 0) as WallMs, backedUpIndex };
}

export function findBackedUpIndex(changes: SettingChanges): LogIndex | null {
  return ((changes as Numbers)[BACKED_UP] ?? null) as LogIndex | null;
}

/** The changes of the entry at `index` that marks a removal. */
export function markRemoval(index: LogIndex, timeMs: WallMs): SettingChanges {
  return { [INDEX]: index, [TIME]: timeMs } as SettingChanges;
}

/** The changes that say that a stored backup has the entries up to `lastIndex`. */
export function markBackup(lastIndex: number): SettingChanges {
  return { [BACKED_UP]: lastIndex } as SettingChanges;
}
