// Reads the archived frames of a stopped node in log order, and continues after those that are lost
// or corrupt. `cairn log` and `cairn recover` use it.

import { OverlayDisk } from "../../adapters/disk/overlay-disk.ts";
import { BackupDamage, framesIn, rangeOfFrames } from "../../api/backup-format/files.ts";
import { BACKUP_MANIFEST_FILE } from "../../api/backup-format/manifest.ts";
import { Failure } from "../../core/base/failure.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import type { IndexRange, StartOf } from "../../core/log/archive/summary.ts";
import type { LogFiles } from "./log-files.ts";
import { type KeptFrames, OfflineLog, OfflineLogError } from "./offline-log.ts";
import { trialOptions } from "./trial-opening.ts";

export interface FoundFrames extends KeptFrames {
  /** Set instead of entries if this range cannot be read. */
  readonly lost?: IndexRange;
}

export async function* framesOf(
  log: OfflineLog,
  range: IndexRange,
  startOf?: StartOf,
): AsyncGenerator<FoundFrames> {
  for (let { after } = range; after < range.last; ) {
    const found = await nextFrames(log, { after, last: range.last }, startOf);
    after = found.through;
    yield found;
  }
}

async function nextFrames(
  log: OfflineLog,
  range: IndexRange,
  startOf?: StartOf,
): Promise<FoundFrames> {
  const gap = firstGap(log, range);
  if (gap?.after === range.after) return { entries: [], through: gap.last, lost: gap };
  const intact = { after: range.after, last: gap?.after ?? range.last };
  try {
    return await log.frames(intact, startOf);
  } catch (error) {
    // The read may have found more damage.
    if (firstGap(log, intact) === null) throw error;
    return nextFrames(log, intact, startOf);
  }
}

function firstGap(log: OfflineLog, { after, last }: IndexRange): IndexRange | null {
  const corrupt = log.corruptEntries.map(({ index }) => ({ after: index - 1, last: index }));
  const gaps = [...log.archiveGaps, ...corrupt]
    .map(
      (gap) =>
        ({ after: Math.max(gap.after, after), last: Math.min(gap.last, last) }) as IndexRange,
    )
    .filter((gap) => gap.after < gap.last);
  return gaps.sort((a, b) => a.after - b.after)[0] ?? null;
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
      yield { entries: entries.filter(({ index }) => index >= from), through };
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
  const disk = new OverlayDisk(files.directory);
  try {
    const options = {
      ...trialOptions(identity, files),
      mayRepair: () => true,
      mayRepairOnline: () => true,
    };
    const { log, opened } = await OfflineLog.open(disk, options);
    const after = Math.max(from - 1, log.summary.origin.index) as LogIndex;
    yield* framesOf(log, { after, last: Math.min(last, opened.base.index) as LogIndex });
    finish?.(log);
  } finally {
    await disk.close();
  }
}

export function describeRange({ after, last }: IndexRange): string {
  return after + 1 === last ? `entry ${last}` : `entries ${after + 1} to ${last}`;
}
