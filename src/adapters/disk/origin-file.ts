// Recognises a data directory that was copied, or overwritten with an older copy. The file
// `.origin` contains its own inode number and birth time, which a copy cannot keep. It is replaced
// when the node writes, so an older text does not match either when it is written in place.
// Snapshots of a whole file system or block device keep both values, and are not recognised.

import { type BigIntStats, readFileSync, statSync } from "node:fs";
import { open, rename, rm, statfs } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { syncDirectory } from "./durable-files.ts";

const ORIGIN_FILE = ".origin";
/** Longer than a tick of the clock that the kernel uses for file times. */
const TICK_MS = 15;
const MODE = 0o640;
/** The failure model states this as the time after a write from which a copy without it is detected in place. */
const RENEWAL_MS = 10_000;
/** After the last write, the pause between two marks doubles this many times, to about an hour and a half. */
const DOUBLINGS_MAX = 9;
const BTRFS_TYPE = 0x9123683e;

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
async function markAsOriginal(directory: string): Promise<void> {
  const file = path.join(directory, ORIGIN_FILE);
  const temporary = `${file}.new`;
  await rm(temporary, { force: true });
  await writeMark(temporary);
  await rename(temporary, file);
  await syncDirectory(directory);
}

async function writeMark(file: string): Promise<void> {
  await using handle = await open(file, "wx", MODE);
  // Some systems report the time of the last change as the birth time.
  const before = await handle.stat({ bigint: true });
  await sleep(TICK_MS);
  await handle.write("\n", 0);
  const stats = await handle.stat({ bigint: true });
  // Before Linux 6.17, btrfs can lose the birth time of an fsynced file in a power failure. It
  // gives each new file a higher inode number, which is enough.
  const isBtrfs = (await statfs(file)).type === BTRFS_TYPE;
  await handle.write(textOf(stats, !isBtrfs && stats.birthtimeNs === before.birthtimeNs), 0);
  await handle.sync();
}

/**
 * Marks a directory now, after writes, and at the stop. Some marks follow the last write, because a slow
 * copy may read `.origin` long after the log. Renewals never overlap, or one could rename the other's
 * unsynced file.
 */
export class OriginRenewal {
  readonly #directory: string;
  readonly #onFailure: (error: unknown) => void;
  readonly #stopped: Promise<void>;
  #isStopping = false;
  #isFailing = false;
  /** The node has written since the last mark began. */
  #hasWritten = false;
  /** Tells the present pause; null during a renewal. */
  #interrupt: ((why: "write" | "stop") => void) | null = null;

  /** `onFailure` is called for the first of a series of failures, as on a full disk. */
  constructor(directory: string, onFailure: (error: unknown) => void, intervalMs = RENEWAL_MS) {
    this.#directory = directory;
    this.#onFailure = onFailure;
    this.#stopped = this.#run(intervalMs);
  }

  /** PERF: called for each fsync of the log. */
  noteWrite(): void {
    this.#hasWritten = true;
    this.#interrupt?.("write");
  }

  stop(): Promise<void> {
    this.#isStopping = true;
    this.#interrupt?.("stop");
    return this.#stopped;
  }

  async #run(intervalMs: number): Promise<void> {
    // A start that writes nothing needs only its first mark.
    for (let doublings = DOUBLINGS_MAX + 1; !this.#isStopping;) {
      this.#hasWritten = false;
      await this.#renew();
      await this.#pause(intervalMs, false);
      const restMs = doublings > DOUBLINGS_MAX ? Infinity : intervalMs * (2 ** doublings - 1);
      if (!this.#isFailing) await this.#pause(restMs, true);
      doublings = this.#hasWritten ? 0 : doublings + 1;
    }
    await this.#renew();
  }

  #pause(ms: number, endsAtWrite: boolean): Promise<void> {
    if (this.#isStopping || (endsAtWrite && this.#hasWritten)) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#interrupt = null;
        resolve();
      };
      const timer = ms === Infinity ? undefined : setTimeout(end, ms).unref();
      this.#interrupt = (why) => {
        if (endsAtWrite || why === "stop") end();
      };
    });
  }

  async #renew(): Promise<void> {
    try {
      await markAsOriginal(this.#directory);
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) this.#onFailure(error);
      this.#isFailing = true;
    }
  }
}

function textOf({ ino, birthtimeNs }: BigIntStats, hasBirthTime: boolean): string {
  return hasBirthTime ? `${ino} ${birthtimeNs}\n` : `${ino}\n`;
}
