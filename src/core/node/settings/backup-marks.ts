// Says in the log that records were removed by hand, and how far the backups reach. Both are settings
// that operators can neither see nor change, so every member has them after a restart or a failover.
// removal-wait.ts acts on them.

import { type LogIndex, NO_INDEX, type WallMs } from "../../base/ids.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";

const INDEX = "removal-index";
const TIME = "removal-time";
const BACKED_UP = "backed-up-index";

type Numbers = Readonly<Record<string, number | null>>;

/** The entry before the first removal that no backup has. Later removals share it. */
export interface RemovalMark {
  readonly index: LogIndex;
  readonly timeMs: WallMs;
  /** A backup has the entries up to here. It may be an old one. */
  readonly backedUpIndex: LogIndex;
}

/** Null if a backup has followed the last mark. */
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
