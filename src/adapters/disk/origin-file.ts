// Recognises a data directory that was copied, or overwritten with an older copy. The file
// `.origin` contains its own inode number and birth time, which a copy cannot keep. It is replaced
// at each start and stop, so an older text does not match either when it is written in place.
// Snapshots of a whole file system or block device keep both values, and are not recognised.

import { type BigIntStats, readFileSync, statSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { syncDirectory } from "./durable-files.ts";

const ORIGIN_FILE = ".origin";
/** Longer than a tick of the clock that the kernel uses for file times. */
const TICK_MS = 15;
const MODE = 0o640;

/**
 * False without the file: the directory is new, from a build before 0.1c, or trusted by an
 * operator.
 */
export function isCopiedDirectory(directory: string): boolean {
  const file = path.join(directory, ORIGIN_FILE);
  const stats = statSync(file, { bigint: true, throwIfNoEntry: false });
  if (stats === undefined) return false;
  return ![textOf(stats, true), textOf(stats, false)].includes(readFileSync(file, "utf8"));
}

/** Marks the directory as the original. If this fails, the old mark stays. */
export async function markAsOriginal(directory: string): Promise<void> {
  const file = path.join(directory, ORIGIN_FILE);
  const temporary = `${file}.new`;
  await rm(temporary, { force: true });
  const handle = await open(temporary, "wx", MODE);
  try {
    // Some systems report the time of the last change as the birth time.
    const before = await handle.stat({ bigint: true });
    await sleep(TICK_MS);
    await handle.write("\n", 0);
    const stats = await handle.stat({ bigint: true });
    await handle.write(textOf(stats, stats.birthtimeNs === before.birthtimeNs), 0);
    await handle.sync();
  } finally {
    await handle.close();
  }
  await rename(temporary, file);
  await syncDirectory(directory);
}

function textOf({ ino, birthtimeNs }: BigIntStats, hasBirthTime: boolean): string {
  return hasBirthTime ? `${ino} ${birthtimeNs}\n` : `${ino}\n`;
}
