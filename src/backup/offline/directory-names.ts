// What the names in a data directory say about it. It reads no files, so the simulator uses it too.

/** The folders of a restore or recovery that is under way (new-directory.ts). */
export const UNFINISHED = ".unfinished";
export const FINISHED = ".finished";
export const REPLACED = ".replaced";
/** `cairn prepare` writes this file, and the first start removes it. */
export const PREPARED_FILE = ".prepared";

const LOG_FILE =
  /^(\d{20}\.\w+|manifest|hard-state|archive-[01]|catalogue|reserve|time-index|recovered\.json)(\.tmp)?$/;

/** False for other files that a data directory may have, such as a configuration. */
export function isLogFile(name: string): boolean {
  return LOG_FILE.test(name);
}

/** Whether a directory has any part of a log, also of one that is being restored. */
export function holdsLog(names: readonly string[]): boolean {
  return names.some((name) => isLogFile(name) || [UNFINISHED, FINISHED, REPLACED].includes(name));
}

/** Whether a directory has neither a log nor the mark of `cairn prepare`, like a mount point without its disk. */
export function isUnprepared(names: readonly string[]): boolean {
  return !holdsLog(names) && !names.includes(PREPARED_FILE);
}
