// With `require-prepared`, a node begins a log only in a directory that `cairn prepare` has marked.
// The mark is on the data disk and lasts for one start. So a disk that is not mounted, or was emptied,
// becomes neither a new cluster nor a new member.

import { chmodSync, existsSync, readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { makeDirectory, replaceFiles, syncDirectory } from "../adapters/disk/durable-files.ts";
import { holdsLog, isUnprepared, PREPARED_FILE } from "../backup/offline/directory-names.ts";
import { quoted } from "../core/base/encoding/shell-word.ts";
import { CommandError } from "../terminal/exit.ts";
import { whyUnusable } from "../terminal/text-file.ts";

const MARK_TEXT = "A node may begin a new log here. Its first start removes this file.\n";
/** Makes the mark world-readable: root often writes it, and the agent checks that it can read every file. */
const MARK_MODE = 0o644;

/** Marks a directory, and creates it if it is missing. False if it has a log, and so needs no mark. */
export async function prepareDirectory(directory: string): Promise<boolean> {
  if (holdsLog(listNames(directory))) return false;
  const file = path.join(directory, PREPARED_FILE);
  try {
    await makeDirectory(directory);
    await replaceFiles({ file, content: MARK_TEXT, mode: MARK_MODE });
    chmodSync(file, MARK_MODE);
  } catch (error) {
    throw new CommandError(whyUnusable(directory, error));
  }
  return true;
}

/**
 * Throws unless the directory has a log or a mark. Supervisors restart after this exit code, so the
 * agent starts once the disk is mounted.
 */
export function checkPrepared(directory: string): void {
  if (!isUnprepared(listNames(directory))) return;
  throw new CommandError([
    `data-dir: ${directory} has no log and was not prepared: is its disk mounted?`,
    "if the disk of the only node is lost, restore a backup with `cairn restore`",
    `for a new node, or a member that gets its log from the others, run: cairn prepare ${quoted(directory)}`,
  ]);
}

/** Removes the mark. Call it once the directory has a log. */
export async function removePreparedMark(directory: string): Promise<void> {
  const file = path.join(directory, PREPARED_FILE);
  if (!existsSync(file)) return;
  await rm(file);
  await syncDirectory(directory);
}

function listNames(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new CommandError(`data-dir: ${whyUnusable(directory, error)}`);
  }
}
