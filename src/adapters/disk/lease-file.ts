// Shows that a directory is in use where a socket cannot: on file systems without sockets, and across
// machines. The holder rewrites the file `.lease` twice a second, and removes it at the end. Another
// process that finds the file watches whether it changes. So a holder that is frozen goes unnoticed.

import { randomBytes } from "node:crypto";
import { type FileHandle, open, readFile, rm } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const LEASE_FILE = ".lease";
const RENEWAL_MS = 500;
/** A lease that stays the same for this long was left by a crash. */
const WATCH_MS = 4000;
const POLL_MS = 100;

/** Whether another process renews the directory's lease. Waits only if there is one. */
export async function isLeased(directory: string): Promise<boolean> {
  const file = path.join(directory, LEASE_FILE);
  const first = await textOf(file);
  for (let waitedMs = 0; first !== null && waitedMs < WATCH_MS; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
    const text = await textOf(file);
    if (text !== first) return text !== null;
  }
  return false;
}

export class Lease {
  readonly #file: string;
  readonly #handle: FileHandle;
  readonly #holder = randomBytes(8).toString("hex");
  readonly #ending = new AbortController();
  #renewals = 0;
  #ended: Promise<void> = Promise.resolve();

  private constructor(file: string, handle: FileHandle) {
    this.#file = file;
    this.#handle = handle;
  }

  /** Call it after `isLeased`. Null if another process has taken the lease at the same time. */
  static async take(directory: string): Promise<Lease | null> {
    const file = path.join(directory, LEASE_FILE);
    await rm(file, { force: true });
    const lease = new Lease(file, await open(file, "w", 0o640));
    try {
      await lease.#renew();
      // Of two processes that start together, the last one's text stays.
      await sleep(RENEWAL_MS);
      if ((await textOf(file))?.startsWith(lease.#holder) !== true) {
        await lease.#handle.close();
        return null;
      }
    } catch (error) {
      await lease.release();
      throw error;
    }
    lease.#ended = lease.#run();
    return lease;
  }

  async release(): Promise<void> {
    this.#ending.abort();
    await this.#ended;
    await this.#handle.close();
    await removeLease(path.dirname(this.#file));
  }

  async #run(): Promise<void> {
    const { signal } = this.#ending;
    while (!signal.aborted) {
      // The node itself reports a disk that fails.
      await this.#renew().catch(() => undefined);
      await sleep(RENEWAL_MS, undefined, { signal, ref: false }).catch(() => undefined);
    }
  }

  /** Other machines see the text only after the fsync. */
  async #renew(): Promise<void> {
    await this.#handle.write(`${this.#holder} ${this.#renewals++}\n`, 0);
    await this.#handle.datasync();
  }
}

/** A lease that cannot be removed only delays the next start. */
export function removeLease(directory: string): Promise<void> {
  return rm(path.join(directory, LEASE_FILE), { force: true }).catch(() => undefined);
}

function textOf(file: string): Promise<string | null> {
  return readFile(file, "latin1").catch(() => null);
}
