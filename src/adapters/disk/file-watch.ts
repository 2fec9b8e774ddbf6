// Reports when one of a few files has changed. It compares them every five seconds, because the system's
// notifications miss some cases, such as files on network disks. A notification about a file or its
// folder makes it look every second, until the files have settled.

import { type FSWatcher, watch } from "node:fs";
import { stat } from "node:fs/promises";
import path from "node:path";
import { FILE_BULKHEADS } from "../bulkhead.ts";

import { SharedInterval } from "../shared-interval.ts";

const POLL_INTERVAL_MS = 1000;

export class FileWatch {
  readonly #files: readonly string[];
  readonly #changed: () => Promise<boolean>;
  readonly #interval: SharedInterval;
  /** The state that was reported last; null if none was. */
  #reported: string | null = null;
  #seen: string | null = null;
  #isPolling = false;
  #isClosed = false;
  /** The last check found what was reported, and no notification has come since it began. */
  #isQuiet = false;
  #notifications = 0;
  #watchers: readonly FSWatcher[] = [];

  /**
   * `changed` is called once the files are the same in two checks in a row, one call at a time. The
   * first call comes soon after the start, to cover changes between the caller's first read and the
   * first check. If it returns false, the files could not be used, and it is called again: the
   * reason may be elsewhere (too many open files, a network disk that is not available).
   */
  constructor(
    files: readonly string[],
    changed: () => Promise<boolean>,
    everyMs = POLL_INTERVAL_MS,
  ) {
    this.#files = files;
    this.#changed = changed;
    const dueInMs = (): number => (this.#isQuiet ? Infinity : 0);
    this.#interval = new SharedInterval(everyMs, () => void this.poll(), dueInMs);
  }

  /** Checks once; does nothing while another check is in progress. */
  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const notifications = this.#notifications;
    try {
      const now = (await Promise.all(this.#files.map(traceOf))).join("\n");
      // They may still be written, or only one of a pair is replaced: the next check will show.
      const isSettled = now === this.#seen;
      this.#seen = now;
      if (!isSettled) this.#watchAgain();
      if (this.#isClosed || !isSettled || now === this.#reported) return;
      this.#reported = now;
      if (!(await this.#changed())) this.#reported = null;
    } finally {
      this.#isPolling = false;
      this.#isQuiet = this.#seen === this.#reported && notifications === this.#notifications;
      if (!this.#isQuiet) this.#interval.wake();
    }
  }

  /** A file that was replaced needs a new watcher. Without one, as beyond the system's limit, changes are only seen later. */
  #watchAgain(): void {
    for (const watcher of this.#watchers) watcher.close();
    const places = new Set(
      this.#isClosed ? [] : this.#files.flatMap((file) => [file, path.dirname(file)]),
    );
    this.#watchers = [...places].flatMap((place) => {
      try {
        const notified = (): void => this.#notified();
        return watch(place, { persistent: false }, notified).on("error", notified);
      } catch {
        return [];
      }
    });
  }

  #notified(): void {
    this.#notifications++;
    this.#isQuiet = false;
    this.#interval.wake();
  }

  /** A check that is in progress reports nothing. */
  close(): void {
    this.#isClosed = true;
    this.#interval.stop();
    for (const watcher of this.#watchers) watcher.close();
  }
}

/**
 * Differs whenever the contents may differ. In nanoseconds, because two writes fit into one
 * millisecond.
 */
export async function traceOf(file: string): Promise<string> {
  try {
    const { dev, ino, size, mtimeNs, ctimeNs } = await FILE_BULKHEADS.watches.run(() =>
      stat(file, { bigint: true }),
    );
    return `${dev} ${ino} ${size} ${mtimeNs} ${ctimeNs}`;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? "unreadable";
  }
}
