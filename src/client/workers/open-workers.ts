// The workers of a client that have not ended, so that `close` can let them commit first.

import type { CairnError } from "../errors.ts";

export class OpenWorkers {
  /** The promise of each worker, by the controller that stops it. */
  readonly #running = new Map<AbortController, Promise<void>>();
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
  }

  /** Resolves when all have ended. Later workers reject with `closed`. */
  async stop(closed: CairnError): Promise<void> {
    this.#closed = closed;
    for (const stop of this.#running.keys()) stop.abort();
    await Promise.allSettled(this.#running.values());
  }
}
