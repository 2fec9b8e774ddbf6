// Handles errors that mean that the system lacks descriptors or memory. They say nothing about the
// disk, so the operation is repeated until it succeeds, and the operator gets a notice.

import { setTimeout as pause } from "node:timers/promises";

import type { Telemetry } from "../../core/ports/telemetry.ts";

const SHORTAGES: ReadonlySet<string> = new Set(["EMFILE", "ENFILE", "ENOMEM", "ENOBUFS", "EAGAIN"]);
const RETRY_MS = 50;
const REMEDY =
  "the node waits and retries; close other programs' files or raise the limit (ulimit -n, LimitNOFILE)";

/** A failed sync is not a shortage: the system reports it once, and the lost bytes stay lost. */
const SYNCS: ReadonlySet<string> = new Set(["fsync", "fdatasync"]);

export function isShortage(error: unknown): boolean {
  const { code = "", syscall = "" } = (error ?? {}) as NodeJS.ErrnoException;
  return SHORTAGES.has(code) && !SYNCS.has(syscall);
}

export class Shortages {
  readonly #telemetry: Telemetry;
  /** Operations that wait now; there is a notice for the first one and after the last one. */
  #waiting = 0;
  #hasGivenUp = false;

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry;
  }

  /** Stops waiting: operations now fail with the system's error. */
  giveUp(): void {
    this.#hasGivenUp = true;
  }

  /**
   * Repeats an operation that has failed with `first`, as long as the error is a shortage.
   * `relieve` frees a resource of our own, and returns whether it did.
   */
  async persist<Result>(
    first: unknown,
    attempt: () => Promise<Result>,
    relieve: () => Promise<boolean>,
  ): Promise<Result> {
    let hasWaited = false;
    let isRelieved = false;
    try {
      for (let error = first; ;) {
        if (!isShortage(error) || this.#hasGivenUp) throw error;
        // If freeing something did not help, wait before the next attempt.
        isRelieved = !isRelieved && (await relieve());
        if (!isRelieved) {
          if (!hasWaited && this.#waiting++ === 0) this.#reportBegin(error);
          hasWaited = true;
          await pause(RETRY_MS);
        }
        try {
          return await attempt();
        } catch (again) {
          error = again;
        }
      }
    } finally {
      if (hasWaited && --this.#waiting === 0) this.#reportEnd();
    }
  }

  #reportBegin(error: unknown): void {
    const why = error instanceof Error ? error.message : String(error);
    this.#telemetry.notice({ level: "error", what: "disk-waits", facts: { why, remedy: REMEDY } });
  }

  #reportEnd(): void {
    this.#telemetry.notice({ level: "info", what: "disk-goes-on", facts: {} });
  }
}
