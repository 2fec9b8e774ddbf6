// The workers of a client that have not ended, so that `close` can let them commit first.

import type { CairnError } from "../errors.ts";

export class OpenWorkers {
  /** The promise of each worker, by the controller that stops it. */
  readonly #running = new Map<AbortController, Promise<void>>();
  /** Those that `stop` has ended, and their own program had not. */
  readonly #interrupted = new WeakSet<AbortController>();
  #closed: CairnError | null = null;

  get hasOpen(): boolean {
    return this.#running.size > 0;
  }

  /** Runs a worker, which must end after its controller is aborted. */
  async run(work: (stop: AbortController) => Promise<void>): Promise<void> {
    if (this.#closed !== null) throw this.#closed;
    const stop = new AbortController();
    const ended = work(stop);
    this.#running.set(stop, ended);
    await ended.finally(() => this.#running.delete(stop));
    if (this.#interrupted.has(stop)) throw this.#closed;
  }

  /** Resolves when all have ended. Those that were not stopping yet then reject with `closed`. */
  async stop(closed: CairnError): Promise<void> {
    this.#closed = closed;
    for (const stop of this.#running.keys()) {
      if (!stop.signal.aborted) this.#interrupted.add(stop);
      stop.abort();
    }
    await Promise.allSettled(this.#running.values());
  }
}
