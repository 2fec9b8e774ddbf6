// Hashes passwords one at a time, because fsyncs need the same thread pool. Addresses take turns, so
// a client that guesses passwords delays the login of another address by one hash.

const WAITING_MAX = 1024;
const WAITING_OF_HOST_MAX = 256;

/** Whether one more may wait. Each address gets one place, whatever the others have taken. */
export function hasPlace(ofHost: number, ofAll: number): boolean {
  return ofHost === 0 || (ofHost < WAITING_OF_HOST_MAX && ofAll < WAITING_MAX);
}

export class HashQueue {
  /** The first address has the turn. */
  readonly #byHost = new Map<string, (() => Promise<void>)[]>();
  #size = 0;

  /** Null if too many wait. */
  add<Result>(host: string, hash: () => Promise<Result>): Promise<Result> | null {
    const jobs = this.#byHost.get(host) ?? [];
    if (!hasPlace(jobs.length, this.#size)) return null;
    return new Promise((resolve, reject) => {
      jobs.push(() => hash().then(resolve, reject));
      this.#byHost.set(host, jobs);
      if (this.#size++ === 0) void this.#run();
    });
  }

  async #run(): Promise<void> {
    for (const [host, jobs] of this.#byHost) {
      await jobs.shift()?.();
      this.#size--;
      this.#byHost.delete(host);
      if (jobs.length > 0) this.#byHost.set(host, jobs);
    }
  }
}
