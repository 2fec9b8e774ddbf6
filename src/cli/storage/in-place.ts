// What `cairn recover --in-place` does before and after it writes the new log, and `--delete-old`.

import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { type DataLock, lockDataDirectory } from "../../adapters/disk/data-lock.ts";
import { freeBytesAt } from "../../adapters/disk/free-space.ts";
import { BACKUP_MANIFEST_FILE } from "../../api/backup-format/manifest.ts";
import { DirectoryFiles } from "../../backup/offline/damaged-files.ts";
import { mebibytes } from "../../backup/offline/log-files.ts";
import {
  completeMoves,
  hasLogFiles,
  isHalfMoved,
  oldFolders,
} from "../../backup/offline/new-directory.ts";
import { MANIFEST_FILE } from "../../core/log/format/file-names.ts";
import { type ConfirmFlags, confirm } from "../../terminal/confirm.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { printResult } from "../../terminal/terminal.ts";
import { programName, quoted } from "../hints.ts";

const MIB = 1024 * 1024;

export async function lockDirectory(directory: string): Promise<DataLock> {
  try {
    return await lockDataDirectory(directory);
  } catch (error) {
    throw new CommandError(describeError(error));
  }
}

/** Completes a recovery that was killed while it moved files. Returns whether there was one. */
export async function completeRecovery(directory: string): Promise<boolean> {
  if (!hasLogFiles(directory)) return false;
  await using _lock = await lockDirectory(directory);
  return await completeMoves(directory);
}

/** A backup has segments, but no manifest. So it would look like a damaged log, and a recovery would ruin it. */
export function refuseBackup(directory: string): void {
  const has = (file: string): boolean => existsSync(path.join(directory, file));
  if (!has(BACKUP_MANIFEST_FILE) || has(MANIFEST_FILE)) return;
  const [program, given] = [programName(), quoted(directory)];
  throw new CommandError(
    [
      `${directory} is a backup, not the data directory of a node`,
      `check it with \`${program} backup verify ${given}\`, or use it with \`${program} restore\``,
    ],
    EXIT.usage,
  );
}

/** The files that were moved would count as lost. */
export function refuseHalfMoved(directory: string): void {
  if (!isHalfMoved(directory)) return;
  throw new CommandError([
    `${directory}: a recovery or restore was interrupted while it moved files`,
    `complete it with \`${programName()} recover ${quoted(directory)} --in-place\``,
  ]);
}

/** Throws unless a log of this size fits at `into`, and a node then has room to take appends. */
export async function checkRoom(
  into: string,
  logBytes: number,
  unpackedBytes: number = logBytes,
): Promise<void> {
  let existing = path.resolve(into);
  while (!existsSync(existing)) existing = path.dirname(existing);
  // A node with default settings keeps its reserve, room for control entries, and room to copy a file without packs.
  const headroomBytes = 16 * MIB + Math.min(unpackedBytes, 64 * MIB) + logBytes / 32;
  const [freeBytes, neededBytes] = [await freeBytesAt(existing), logBytes + headroomBytes];
  if (freeBytes >= neededBytes) return;
  throw new CommandError([
    `the new log needs ${mebibytes(neededBytes)} with a node's headroom, and ${existing} has ${mebibytes(freeBytes)} free`,
    "nothing was changed: add space, or write it to another volume with --into DIR",
  ]);
}

export function describeInPlace(
  directory: string,
  isSuspended: boolean,
  lostMembers: readonly string[] = [],
): string[] {
  const command = `${programName()} recover ${quoted(directory)} --delete-old`;
  return [
    `${directory} is recovered. The next steps:`,
    ...(lostMembers.length === 0 ? [] : describeLost(lostMembers)),
    "- Start the node as usual, restart the applications, and run `cairn doctor`.",
    ...(isSuspended ? ["- Check `cairn access list`, and run `cairn access resume`."] : []),
    "- Earlier backups cannot fill gaps in the new log. With backup-to, the node takes one within a minute; otherwise take one.",
    `- The old files are in ${oldFolders(directory).at(-1)}. When all is well, delete them with`,
    `  ${command}`,
    "  Until then, you can recover from them again, with --into and another --backup.",
  ];
}

function describeLost(members: readonly string[]): string[] {
  return [
    `- Make sure that the old machines of ${members.join(" and ")} never return with their agents running.`,
    "- Once this node is up, start each of them with an empty directory, and run `cairn admin add NAME ADDRESS`.",
  ];
}

/** It needs no lock, because no node uses these files. */
export async function deleteOld(
  directory: string,
  flags: ConfirmFlags & { readonly json?: boolean },
): Promise<void> {
  if (!hasLogFiles(directory))
    throw new CommandError(`${directory}: not the data directory of a node`, EXIT.usage);
  const folders = oldFolders(directory);
  let bytes = 0;
  for (const folder of folders) bytes += (await DirectoryFiles.open(folder)).bytes;
  const what = `${folders.join(", ")} (${mebibytes(bytes)})`;
  if (folders.length > 0) await confirm(`Delete ${what}?`, `this would delete ${what}`, flags);
  for (const folder of folders) await rm(folder, { recursive: true });
  await printResult(flags, { deleted: folders, bytes }, [
    folders.length === 0 ? `${directory} has no files from before a recovery.` : `Deleted ${what}.`,
  ]);
}
