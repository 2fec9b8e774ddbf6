// Reads the archived frames of a stopped node in log order, and continues after those that are lost
// or corrupt. `cairn log` and `cairn recover` use it.

import { OverlayDisk } from "../../adapters/disk/overlay-disk.ts";
import { BackupDamage, framesIn, rangeOfFrames } from "../../api/backup-format/files.ts";
import { BACKUP_MANIFEST_FILE } from "../../api/backup-format/manifest.ts";
import { Failure } from "../../core/base/failure.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import type { ArchiveGap } from "../../core/log/archive/gaps.ts";
import type { IndexRange, StartOf } from "../../core/log/archive/summary.ts";
import { listedAs } from "../../core/log/archive/table.ts";
import type { LogFiles } from "./log-files.ts";
import { type KeptFrames, OfflineLog, OfflineLogError } from "./offline-log.ts";
import { trialOptions } from "./trial-opening.ts";

export interface FoundFrames extends Pick<KeptFrames, "entries" | "through"> {
  /** The unreadable ranges up to `through`. One that concerns a single partition may overlap the entries. */
  readonly lost: readonly ArchiveGap[];
}

/** Reads the archived frames of a range. With `range.only`, it reads those of that id, and ignores damage in others. */
export async function* framesOf(
  log: OfflineLog,
  range: ArchiveGap,
  startOf?: StartOf,
): AsyncGenerator<FoundFrames> {
  for (let { after } = range; after < range.last;) {
    const found = await nextFrames(log, { ...range, after }, startOf);
    after = found.through;
    yield found;
  }
}

async function nextFrames(
  log: OfflineLog,
  range: ArchiveGap,
  startOf?: StartOf,
): Promise<FoundFrames> {
  const gap = firstGap(log, range);
  if (gap?.after === range.after) {
    const { only } = range;
    const head = log.corruptEntries.find(({ index }) => index === gap.last);
    const isOfOther = only !== undefined && head !== undefined && listedAs(head) !== only;
    return { entries: [], through: gap.last, lost: isOfOther ? [] : [gap] };
  }
  const intact = { ...range, last: gap?.after ?? range.last };
  try {
    const { entries, through, holes } = await log.frames(intact, startOf);
    return {
      entries,
      through,
      lost: holes.map((hole) => within({ ...intact, only: hole.id }, hole)),
    };
  } catch (error) {
    // The read may have found more damage.
    if (firstGap(log, intact) === null) throw error;
    return nextFrames(log, intact, startOf);
  }
}

/** Finds the first stretch of `range` that is entirely unreadable. */
function firstGap(log: OfflineLog, range: ArchiveGap): ArchiveGap | null {
  const corrupt = log.corruptEntries.map(({ index }) => ({ after: index - 1, last: index }));
  const whole = log.archiveGaps.filter(({ only, isUnsound }) => only === undefined && !isUnsound);
  const gaps = [...whole, ...corrupt]
    .map((gap) => within(range, gap as IndexRange))
    .filter((gap) => gap.after < gap.last);
  return gaps.sort((a, b) => a.after - b.after)[0] ?? null;
}

function within(range: ArchiveGap, { after, last }: IndexRange): ArchiveGap {
  const shared = { after: Math.max(range.after, after), last: Math.min(range.last, last) };
  return { ...range, ...(shared as IndexRange) };
}

/** The frames before the first segment of a data directory or a backup, from the entry `from` on. */
export async function* archivedFrames(
  files: LogFiles,
  from = 1,
  finish?: (log: OfflineLog) => void,
): AsyncGenerator<FoundFrames> {
  try {
    for (const name of files.sizes.keys()) {
      const through = rangeOfFrames(name)?.last;
      if (through === undefined || through < from) continue;
      const entries = framesIn(name, await files.readWhole(name));
      yield { entries: entries.filter(({ index }) => index >= from), through, lost: [] };
    }
    if (files.hasArchive && !files.sizes.has(BACKUP_MANIFEST_FILE))
      yield* fromArchive(files, from, finish);
  } catch (error) {
    const isDamage = error instanceof BackupDamage || error instanceof OfflineLogError;
    throw isDamage ? new Failure(`the archive cannot be read: ${error.message}`) : error;
  }
}

async function* fromArchive(
  files: LogFiles,
  from: number,
  finish?: (log: OfflineLog) => void,
): AsyncGenerator<FoundFrames> {
  const last = ((files.bases[0] ?? Infinity) - 1) as LogIndex;
  if (from > last) return;
  const identity = (await files.manifest())?.identity;
  if (identity === undefined) throw new OfflineLogError("the directory's manifest is corrupt");
  await using disk = new OverlayDisk(files.directory);
  const options = {
    ...trialOptions(identity, files),
    mayRepair: () => true,
    mayRepairOnline: () => true,
  };
  const { log, opened } = await OfflineLog.open(disk, options);
  const after = Math.max(from - 1, log.summary.origin.index) as LogIndex;
  yield* framesOf(log, { after, last: Math.min(last, opened.base.index) as LogIndex });
  finish?.(log);
}

export function describeRange({ after, last, only }: ArchiveGap): string {
  if (after + 1 === last) return `entry ${last}`;
  return `${only === undefined ? "" : "a pack among "}entries ${after + 1} to ${last}`;
}
