// Where an agent keeps its log if `data-dir` is not set: in the user's own folder for data.
// OLD DATA 0.1a: it used the system's temporary folder. A log that is still there is opened there.

import { existsSync, readdirSync, readFileSync, rmdirSync, statSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import path from "node:path";

import { baseOfStore, HARD_STATE_FILE, MANIFEST_FILE } from "../../core/log/format/file-names.ts";
import { decodeManifest } from "../../core/log/format/manifest.ts";
import type { Identity } from "../../core/log/protocol.ts";

/** Throws the system's error if the user has no home directory. */
export function defaultDataDir(): string {
  const { XDG_DATA_HOME: data = "" } = process.env;
  const folder = path.isAbsolute(data) ? data : path.join(homedir(), ".local", "share");
  const place = path.join(folder, "cairn");
  const older = path.join(tmpdir(), "cairn");
  return hasOwnLog(older) && !hasOwnLog(place) ? older : place;
}

export function isTemporaryPlace(dataDir: string): boolean {
  return [tmpdir(), "/tmp", "/var/tmp"].some((folder) => isIn(folder, dataDir));
}

/** The node and the cluster with which the log in a directory began. Null if there is none. */
export function identityOfLog(directory: string): Identity | null {
  try {
    const decoded = decodeManifest(readFileSync(path.join(directory, MANIFEST_FILE)));
    return decoded.kind === "manifest" ? decoded.manifest.identity : null;
  } catch {
    return null;
  }
}

/** The folders that have to be created for this one, itself first. */
export function missingFolders(directory: string): readonly string[] {
  const missing: string[] = [];
  for (let at = directory; !existsSync(at); at = path.dirname(at)) missing.push(at);
  return missing;
}

/** Removes the folders that an agent created before it was refused. Stops at one with files. */
export function removeEmpty(folders: readonly string[]): void {
  try {
    for (const folder of folders) rmdirSync(folder);
  } catch {
    // It has a log now.
  }
}

/**
 * Any user can create a log in the temporary folder, so only one that belongs to this user counts.
 */
function hasOwnLog(directory: string): boolean {
  try {
    const isLog = (name: string) =>
      name === MANIFEST_FILE || name === HARD_STATE_FILE || baseOfStore(name) !== null;
    const isOwn = process.getuid === undefined || statSync(directory).uid === process.getuid();
    return isOwn && readdirSync(directory).some(isLog);
  } catch {
    return false;
  }
}

function isIn(folder: string, file: string): boolean {
  const way = path.relative(folder, file);
  return way !== ".." && !way.startsWith(`..${path.sep}`) && !path.isAbsolute(way);
}
