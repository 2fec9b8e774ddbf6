// Reports when one of a few files has changed. It checks them every second instead of using
// notifications of the system, which miss some cases: symbolic links that are replaced (as
// Kubernetes does with secrets), files renamed into place, or files on network disks.

import { stat } from "node:fs/promises";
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
    this.#interval = new SharedInterval(everyMs, () => void this.poll());
  }

  /** Checks once; does nothing while another check is in progress. */
  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      const now = (await Promise.all(this.#files.map(traceOf))).join("\n");
      // They may still be written, or only one of a pair is replaced: the next check will show.
      const isSettled = now === this.#seen;
      this.#seen = now;
      if (this.#isClosed || !isSettled || now === this.#reported) return;
      this.#reported = now;
      if (!(await this.#changed())) this.#reported = null;
    } finally {
      this.#isPolling = false;
    }
  }

  /** A check that is in progress reports nothing. */
  close(): void {
    this.#isClosed = true;
    this.#interval.stop();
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
