// Node.js has one pool of threads for all files and name lookups, and the log needs it. A call that
// hangs cannot be cancelled and keeps its thread. So each dependency may use only a part of the pool.

const POOL_THREADS = Number(process.env["UV_THREADPOOL_SIZE"]) || 4;
const HUNG_MS = 5000;

export interface Waiter {
  /** Removes the call if it has not begun. A call that has begun counts until it returns. */
  readonly signal: AbortSignal;
  /** This call or one ahead of it has returned. */
  moved(): void;
}

export class Bulkhead {
  readonly #threads: number;
  readonly #running = new Set<{ readonly sinceMs: number }>();
  readonly #waiting = new Map<() => void, Waiter | undefined>();

  constructor(threads: number = Math.max(1, Math.floor(POOL_THREADS / 4))) {
    this.#threads = threads;
  }

  get isHung(): boolean {
    const [oldest] = this.#running;
    return oldest !== undefined && performance.now() - oldest.sinceMs > HUNG_MS;
  }

  /** Calls begin in order. Each must use one thread at a time. */
  run<Result>(call: () => Promise<Result>, waiter?: Waiter): Promise<Result> {
    return new Promise((resolve, reject) => {
      const signal = waiter?.signal;
      signal?.throwIfAborted();
      const leave = (): void => {
        this.#waiting.delete(begin);
        reject(signal?.reason);
      };
      const begin = (): void => {
        this.#waiting.delete(begin);
        signal?.removeEventListener("abort", leave);
        resolve(this.#occupy(call, waiter));
      };
      if (this.#running.size < this.#threads) return begin();
      this.#waiting.set(begin, waiter);
      signal?.addEventListener("abort", leave);
    });
  }

  async #occupy<Result>(call: () => Promise<Result>, waiter?: Waiter): Promise<Result> {
    const running = { sinceMs: performance.now() };
    this.#running.add(running);
    try {
      return await call();
    } finally {
      this.#running.delete(running);
      const waiters = [waiter, ...this.#waiting.values()];
      const [next] = this.#waiting.keys();
      next?.();
      for (const each of waiters) each?.moved();
    }
  }
}

/** For the whole process, like the pool. */
export const FILE_BULKHEADS: Readonly<Record<"offload" | "output" | "watches", Bulkhead>> = {
  offload: new Bulkhead(),
  output: new Bulkhead(),
  watches: new Bulkhead(),
};
