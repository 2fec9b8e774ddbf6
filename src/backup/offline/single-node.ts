// What commands need to know about the damaged directory of a node without peers.

import { OverlayDisk } from "../../adapters/disk/overlay-disk.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { MANIFEST_FILE } from "../../core/log/format/file-names.ts";
import { decodeManifest } from "../../core/log/format/manifest.ts";
import { decodeCheckpoint } from "../../core/state/checkpoint.ts";
import { DirectoryFiles } from "./damaged-files.ts";
import { OfflineLog, OfflineLogError } from "./offline-log.ts";
import { offlineOptions } from "./offline-options.ts";
import { finish } from "./procedure.ts";
import { readDirectory, readWhole } from "./salvage/directory.ts";

/** Whether the newest readable checkpoint has one member. Null if there is no checkpoint. */
export async function isSingleNode(directory: string): Promise<boolean | null> {
  await using files = await DirectoryFiles.open(directory);
  const found = await finish(readDirectory(files));
  if (found === null) return false;
  const state = found.checkpoint && decodeCheckpoint(found.checkpoint.state);
  return state && state.membership.members.length === 1;
}

/** Whether a node without peers would refuse to start. It changes nothing. */
export async function isRefused(directory: string, files: DirectoryFiles): Promise<boolean> {
  const decoded = decodeManifest(await finish(readWhole(files, MANIFEST_FILE)));
  if (decoded.kind !== "manifest") return true;
  await using disk = new OverlayDisk(directory);
  try {
    const options = { ...offlineOptions(decoded.manifest.identity), preallocateBytes: 0 };
    await OfflineLog.open(disk, options);
    return false;
  } catch (error) {
    if (error instanceof OfflineLogError) return true;
    throw error;
  }
}

export function recoverCommand(directory: string): string {
  return `cairn recover ${quoted(directory)} --in-place`;
}
