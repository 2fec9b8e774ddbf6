// Ends requests to a store that have become silent. A request that moves bytes may take any time.
// The limit doubles after each timeout, and shrinks again when the store answers quickly.

import { StoreError, type Watch } from "./object-store.ts";

/** Fewer bytes than this within the limit count as silence, so that a trickle ends. */
const PROGRESS_BYTES = 1024;
const GROWTH_MAX = 10;

export class SilenceLimit {
  readonly firstMs: number;
  readonly #name: string;
  #limitMs: number;

  /** `name` is the subject of the error's message. */
  constructor(name: string, firstMs: number) {
    this.#name = name;
    this.firstMs = firstMs;
    this.#limitMs = firstMs;
  }

  /** The call ends in time even if the work ignores the signal, as a hung file system does. */
  async run<Result>(stop: AbortSignal, work: (watch: Watch) => Promise<Result>): Promise<Result> {
    stop.throwIfAborted();
    const limitMs = this.#limitMs;
    const attempt = new AbortController();
    const { signal } = attempt;
    const timer = setTimeout(() => {
      this.#setLimit(Math.max(this.#limitMs, 2 * limitMs));
      attempt.abort(new StoreError(`${this.#name} was silent for ${limitMs} ms`, true));
    }, limitMs);
    let [movedAtMs, longestMs, newBytes, hasEnded] = [performance.now(), 0, 0, false];
    const moved = (bytes: number = PROGRESS_BYTES): void => {
      newBytes += bytes;
      if (hasEnded || newBytes < PROGRESS_BYTES) return;
      longestMs = Math.max(longestMs, performance.now() - movedAtMs);
      movedAtMs = performance.now();
      newBytes = 0;
      timer.refresh();
    };
    const abort = (): void => attempt.abort(stop.reason);
    stop.addEventListener("abort", abort);
    try {
      const result = await new Promise<Result>((resolve, reject) => {
        signal.addEventListener("abort", () => reject(signal.reason));
        work({ signal, moved }).then(resolve, reject);
      });
      moved();
      this.#setLimit(Math.max(2 * longestMs, 0.95 * this.#limitMs));
      return result;
    } catch (error) {
      // A request that was refused may still hold its connection.
      attempt.abort(error);
      throw error;
    } finally {
      hasEnded = true;
      clearTimeout(timer);
      stop.removeEventListener("abort", abort);
    }
  }

  #setLimit(ms: number): void {
    this.#limitMs = Math.floor(Math.max(this.firstMs, Math.min(ms, GROWTH_MAX * this.firstMs)));
  }
}
