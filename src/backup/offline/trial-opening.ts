// Opens a data directory on trial, without changing it: the log machine itself recovers it, with
// all changes kept in memory (overlay-disk.ts). So `cairn log verify` reports exactly what a node's
// start would do.

import { OverlayDisk } from "../../adapters/disk/overlay-disk.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import { indexFile, RESERVE_FILE } from "../../core/log/format/file-names.ts";
import { INDEX_SLOT_BYTES } from "../../core/log/format/index-file.ts";
import type {
  Identity,
  IncompleteLog,
  LogOpened,
  LogOptions,
  OpenRefusal,
} from "../../core/log/protocol.ts";
import type { Disk } from "../../core/ports/disk.ts";
import type { LogFiles } from "./log-files.ts";
import { OfflineLog, OfflineLogError } from "./offline-log.ts";
import { offlineOptions } from "./offline-options.ts";

/**
 * Options for a trial: nothing is written ahead or cached. Sizes that depend on the node's settings
 * are those of the existing files, so that no file is replaced only because of its size.
 */
export function trialOptions(identity: Identity, { sizes, bases }: LogFiles): LogOptions {
  const options = { ...offlineOptions(identity), preallocateBytes: 0, cacheBytesMax: 0 };
  const indexBytes = sizes.get(indexFile(bases.at(-1) ?? (1 as LogIndex))) ?? 0;
  const slots = Math.floor(indexBytes / INDEX_SLOT_BYTES);
  const reserveBytes = sizes.get(RESERVE_FILE) ?? 0;
  return { ...options, indexEntriesMax: slots || options.indexEntriesMax, reserveBytes };
}

/** As for a node with peers, which can restore corrupt entries; a lost end counts as damage. */
export const onlyBodies = ({ lacks }: IncompleteLog): boolean => lacks === "bodies";

export interface OpenResult {
  readonly opened: LogOpened | null;
  readonly refused: OpenRefusal | null;
}

export interface TrialOpening extends OpenResult {
  /** Files that an opening would write, create or remove; sorted. */
  readonly changed: readonly string[];
}

export async function tryOpening(files: LogFiles, identity: Identity): Promise<TrialOpening> {
  const disk = new OverlayDisk(files.directory);
  const options = { ...trialOptions(identity, files), mayRepair: onlyBodies };
  const end = await outcomeOf(async () => (await OfflineLog.open(disk, options)).opened);
  await disk.close();
  return { ...end, changed: disk.changed };
}

/**
 * Opens and closes the directory, which marks it as cleanly stopped. `disk` is not attached yet.
 */
export function openAndClose(options: LogOptions, disk: Disk): Promise<OpenResult> {
  return outcomeOf(async () => {
    const { log, opened } = await OfflineLog.open(disk, options);
    await log.close();
    return opened;
  });
}

async function outcomeOf(open: () => Promise<LogOpened>): Promise<OpenResult> {
  try {
    return { opened: await open(), refused: null };
  } catch (error) {
    if (error instanceof OfflineLogError && error.refusal !== null) {
      return { opened: null, refused: error.refusal };
    }
    throw error;
  }
}
