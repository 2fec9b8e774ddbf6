// The names of the files in a data directory. Segments are named after their first index,
// checkpoints after their own, with 20 digits, so that names sort in log order. Other files, such
// as the lock, are ignored.

import type { LogIndex } from "../../base/ids.ts";

export const MANIFEST_FILE = "manifest";
export const HARD_STATE_FILE = "hard-state";
/** The seals of all segments that will not change (catalogue.ts). */
export const CATALOGUE_FILE = "catalogue";
/** Disk space that is released when the disk is full (disk-space.ts). */
export const RESERVE_FILE = "reserve";
/** Ending of a file that is not complete yet. Leftovers of a crash are removed on opening. */
export const TEMPORARY_SUFFIX = ".tmp";
/** The two copies of the list of archive files (archive/manifest.ts). */
export const ARCHIVE_MANIFESTS = ["archive-0", "archive-1"] as const;

const DIGITS = 20;
const TEMPORARY_CHECKPOINT = `.checkpoint${TEMPORARY_SUFFIX}`;

export function storeFile(baseIndex: LogIndex): string {
  return `${digits(baseIndex)}.store`;
}

export function indexFile(baseIndex: LogIndex): string {
  return `${digits(baseIndex)}.index`;
}

export function sealFile(baseIndex: LogIndex): string {
  return `${digits(baseIndex)}.seal`;
}

/** A cache of where the segment's records of topics are (topic-file.ts). */
export function topicFile(baseIndex: LogIndex): string {
  return `${digits(baseIndex)}.topics`;
}

export function checkpointFile(index: LogIndex): string {
  return `${digits(index)}.checkpoint`;
}

/** A checkpoint that is replacing the whole log: everything else in the directory is obsolete. */
export function installFile(index: LogIndex): string {
  return `${digits(index)}.install`;
}

/** A checkpoint that is being received from another member. */
export function incomingFile(index: LogIndex): string {
  return `${digits(index)}.incoming`;
}

export function archiveFile(id: number): string {
  return `${digits(id)}.archive`;
}

/** A cache of where the frames of an archive file are (archive/table.ts). */
export function tableFile(id: number): string {
  return `${digits(id)}.table`;
}

/** The id in the name of an archive file or its table; null for other files. */
export function idOfArchived(file: string): number | null {
  return numberIn(file, ".archive") ?? numberIn(file, ".table");
}

function digits(index: number): string {
  return index.toString().padStart(DIGITS, "0");
}

/** The base index in the name of a store file; null for other files. */
export function baseOfStore(file: string): LogIndex | null {
  return numberIn(file, ".store");
}

/** The base index in the name of an index file; null for other files. */
export function baseOfIndex(file: string): LogIndex | null {
  return numberIn(file, ".index");
}

/** The base index in the name of a seal; null for other files. */
export function baseOfSeal(file: string): LogIndex | null {
  return numberIn(file, ".seal");
}

/** The base index in the name of a topic file; null for other files. */
export function baseOfTopics(file: string): LogIndex | null {
  return numberIn(file, ".topics");
}

/** The index in the name of a checkpoint; null for other files. */
export function indexOfCheckpoint(file: string): LogIndex | null {
  return numberIn(file, ".checkpoint");
}

/** The index in the name of a checkpoint that was not complete yet; null for other files. */
export function indexOfUnfinished(file: string): LogIndex | null {
  return numberIn(file, TEMPORARY_CHECKPOINT);
}

/** The index in the name of a checkpoint that is replacing the log; null for other files. */
export function indexOfInstall(file: string): LogIndex | null {
  return numberIn(file, ".install");
}

/** The index in the name of a checkpoint that is being received; null for other files. */
export function indexOfIncoming(file: string): LogIndex | null {
  return numberIn(file, ".incoming");
}

/** PERF: opening calls this several times for each of thousands of names. */
function numberIn(file: string, suffix: string): LogIndex | null {
  if (file.length !== DIGITS + suffix.length || !file.endsWith(suffix)) return null;
  let index = 0;
  for (let at = 0; at < DIGITS; at++) {
    const digit = file.charCodeAt(at) - 48;
    if (digit < 0 || digit > 9) return null;
    index = 10 * index + digit;
  }
  return Number.isSafeInteger(index) && index > 0 ? (index as LogIndex) : null;
}

/** Whether a file was not complete when the node died. */
export function isLeftover(file: string): boolean {
  if (!file.endsWith(TEMPORARY_SUFFIX)) return false;
  const whole = file.slice(0, -TEMPORARY_SUFFIX.length);
  if ([MANIFEST_FILE, CATALOGUE_FILE].includes(whole)) return true;
  if (baseOfStore(whole) !== null || baseOfTopics(whole) !== null) return true;
  return indexOfCheckpoint(whole) !== null || indexOfInstall(whole) !== null;
}
