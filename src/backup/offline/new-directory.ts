// Fills a directory completely or not at all, for backups, restores and recoveries. The directory
// may be a mount point or a link, which a rename cannot replace. So the files are written inside it:
//
//   DIR/.unfinished/   while they are written; the next attempt deletes them
//   DIR/.finished/     while they are moved up; the next run completes an interrupted move
//
// A directory that does not exist yet is filled as DIR.unfinished, and renamed at the end.
//
// A recovery in place replaces a log. It builds first, and moves last:
//
//   DIR/.replaced/     is created once .unfinished is complete; from then on, any run completes the work
//   DIR/before-recovery-TIME/   is its name at the end, and has the old files

import { createReadStream, existsSync, lstatSync, readdirSync } from "node:fs";
import { lchown, readdir, rename, rm, rmdir, stat } from "node:fs/promises";
import path from "node:path";
import { lockDataDirectory } from "../../adapters/disk/data-lock.ts";
import { makeDirectory, syncDirectory } from "../../adapters/disk/durable-files.ts";
import { describeError, Failure } from "../../core/base/failure.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import {
  HARD_STATE_FILE,
  indexFile,
  isLeftover,
  MANIFEST_FILE,
  RESERVE_FILE,
  storeFile,
} from "../../core/log/format/file-names.ts";
import { SEGMENT_HEADER_BYTES } from "../../core/log/format/segment-header.ts";
import { FINISHED, isLogFile, REPLACED, UNFINISHED } from "./directory-names.ts";

const OLD_FILES = "before-recovery-";
const FIRST = 1 as LogIndex;
/** What an agent writes while it waits for a cluster. */
const EMPTY_LOG = [
  MANIFEST_FILE,
  HARD_STATE_FILE,
  RESERVE_FILE,
  storeFile(FIRST),
  indexFile(FIRST),
];

/** A log may replace an empty log, and locks its directory against agents. */
type Content = "log" | "backup";

/** The names in a directory, without hidden files and `lost+found`; none if it is missing. */
function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).filter((name) => {
      return (
        name === FINISHED || name === REPLACED || (!name.startsWith(".") && name !== "lost+found")
      );
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new Failure(`${directory}: ${describeError(error)}`, "bad-input");
  }
}

/** True for a missing directory and for a new volume. False if it cannot be read. */
export function isEmptyDirectory(directory: string): boolean {
  try {
    return namesIn(directory).length === 0;
  } catch {
    return false;
  }
}

/** Whether the directory has at most a log without entries. */
async function isVacant(directory: string): Promise<boolean> {
  const names = namesIn(directory);
  if (!names.every((name) => EMPTY_LOG.includes(name) || isLeftover(name))) return false;
  if (!names.includes(storeFile(FIRST))) return true;
  // All of it is read: a corrupt log may have records behind a zeroed first entry.
  const store = path.join(directory, storeFile(FIRST));
  for await (const part of createReadStream(store, { start: SEGMENT_HEADER_BYTES })) {
    if (!Buffer.alloc(part.length).equals(part)) return false;
  }
  return true;
}

export async function hasLogEntries(directory: string): Promise<boolean> {
  const isLog = namesIn(directory).some((name) =>
    [MANIFEST_FILE, FINISHED, REPLACED].includes(name),
  );
  return isLog && !(await isVacant(directory));
}

/** Returns the absolute path, or throws if it is occupied. `named` is how the user gave it. */
export async function freeDirectory(
  directory: string,
  named: string,
  content: Content,
): Promise<string> {
  const into = path.resolve(directory);
  const refusal = (why: string) => new Failure(`${named}: ${why}`, "bad-input");
  const isFree = content === "log" ? await isVacant(into) : namesIn(into).length === 0;
  if (!isFree && content === "log" && hasLogFiles(into))
    throw refusal("the directory has a log; move its files away, or choose another one");
  if (!isFree) throw refusal("the directory is not empty, choose another one");
  if (existsSync(into) || lstatSync(into, { throwIfNoEntry: false }) === undefined) return into;
  throw refusal("the link's target does not exist; is its volume mounted?");
}

/** `fill` writes and fsyncs files in the folder that it is given. If it throws, nothing is left. */
export async function fillDirectory<Result>(
  into: string,
  content: Content,
  fill: (folder: string) => Promise<Result>,
): Promise<Result> {
  const isNew = !existsSync(into);
  const home = isNew ? into + UNFINISHED : into;
  const folder = path.join(home, UNFINISHED);
  // The directory may have been created since a killed attempt.
  if (content === "log" && !isNew && existsSync(path.join(into + UNFINISHED, UNFINISHED)))
    await removeAbandoned(into + UNFINISHED);
  await using _lock = content === "log" ? await lockDataDirectory(home) : null;
  try {
    // An agent may have filled it before the lock was taken.
    if (!isNew) await freeDirectory(into, into, content);
    const replaced = namesIn(home).map((name) => path.join(home, name));
    await remove(folder);
    await makeDirectory(folder);
    const result = await fill(folder);
    if (content === "log") await inheritOwner(folder);
    await syncDirectory(folder);
    for (const file of replaced) await remove(file);
    await syncDirectory(home);
    await rename(folder, path.join(home, FINISHED));
    await moveUp(home);
    if (isNew) {
      await rename(home, into);
      await syncDirectory(path.dirname(into));
    }
    return result;
  } catch (error) {
    await remove(isNew ? home : folder);
    throw error;
  }
}

/** Removes a folder of this user that has files, unless a process holds its lock. Returns whether it did. */
export async function removeAbandoned(folder: string): Promise<boolean> {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  if (found?.isDirectory() !== true || ![0, found.uid].includes(process.getuid?.() ?? -1))
    return false;
  // An empty folder may be a new one, whose process is about to lock it.
  if ((await readdir(folder).catch(() => [])).length === 0) return false;
  await using lock = await lockDataDirectory(folder).catch(() => null);
  if (lock === null) return false;
  await remove(folder);
  return true;
}

/** Like `fillDirectory`, for a directory that has a log. Call it with the lock. */
export async function replaceLog<Result>(
  directory: string,
  fill: (folder: string) => Promise<Result>,
): Promise<Result> {
  const folder = path.join(directory, UNFINISHED);
  let result: Result;
  try {
    await remove(folder);
    await makeDirectory(folder);
    result = await fill(folder);
    await inheritOwner(folder);
    await syncDirectory(folder);
  } catch (error) {
    await remove(folder);
    throw error;
  }
  await makeDirectory(path.join(directory, REPLACED));
  await inheritOwner(path.join(directory, REPLACED));
  await completeMoves(directory);
  return result;
}

/** Completes what a restore or recovery has begun to move. Returns whether there was any such. */
export async function completeMoves(directory: string): Promise<boolean> {
  const [unfinished, finished, replaced] = [UNFINISHED, FINISHED, REPLACED].map((name) =>
    path.join(directory, name),
  ) as [string, string, string];
  const isReplacing = existsSync(replaced);
  if (isReplacing && existsSync(unfinished)) {
    for (const name of (await readdir(directory)).filter(isLogFile))
      await rename(path.join(directory, name), path.join(replaced, name));
    await syncDirectory(replaced);
    await syncDirectory(directory);
    await rename(unfinished, finished);
  }
  const isMoving = existsSync(finished);
  if (isMoving) await moveUp(directory);
  if (!isReplacing) return isMoving;
  const stamp = new Date().toISOString().replace(/[:.]/g, "-");
  await rename(replaced, path.join(directory, OLD_FILES + stamp));
  await syncDirectory(directory);
  return true;
}

/** Whether some files of a log are in another folder, until `completeMoves` has run. */
export function isHalfMoved(directory: string): boolean {
  return [FINISHED, REPLACED].some((name) => existsSync(path.join(directory, name)));
}

/** Deletes what an interrupted restore or recovery has written. Call it after `completeMoves`. */
export function discardUnfinished(directory: string): Promise<void> {
  return remove(path.join(directory, UNFINISHED));
}

/** The folders with the files that recoveries in place have replaced, oldest first. */
export function oldFolders(directory: string): string[] {
  const names = namesIn(directory).filter((name) => name.startsWith(OLD_FILES));
  return names.sort().map((name) => path.join(directory, name));
}

/** Whether the directory has any file of a log. */
export function hasLogFiles(directory: string): boolean {
  return namesIn(directory).some((name) => isLogFile(name) || name === REPLACED);
}

/** Call it with the lock, before a node opens its directory. */
export async function finishRestore(directory: string): Promise<void> {
  await completeMoves(directory);
  const folder = path.join(directory, UNFINISHED);
  if (!existsSync(folder)) return;
  const remedy = `run it again, or delete ${folder} to start without it`;
  throw new Failure(`data-dir: a restore or recovery was interrupted: ${remedy}`);
}

async function moveUp(directory: string): Promise<void> {
  const folder = path.join(directory, FINISHED);
  await syncDirectory(directory);
  // Segments begin with digits, so they are moved before the manifest.
  for (const name of (await readdir(folder)).sort()) {
    await rename(path.join(folder, name), path.join(directory, name));
  }
  await syncDirectory(directory);
  await rmdir(folder);
  await syncDirectory(directory);
}

/** After `sudo cairn restore`, the agent's user must still be able to open its files. */
async function inheritOwner(folder: string): Promise<void> {
  const { uid, gid } = await stat(path.dirname(folder));
  if (uid === 0 || (await stat(folder)).uid !== 0) return;
  for (const name of [...(await readdir(folder)), "."]) {
    await lchown(path.join(folder, name), uid, gid).catch((error: NodeJS.ErrnoException) => {
      // Root lacks this right in some containers. The agent then says how to change the owner.
      if (error.code !== "EPERM") throw error;
    });
  }
}

function remove(file: string): Promise<void> {
  return rm(file, { recursive: true, force: true });
}
