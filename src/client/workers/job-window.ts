// The records of one partition between the first unfinished one and the last that was read. It knows
// which of them may run, and up to where the group may commit.

import type { LogRecord } from "../reads/reader.ts";

export interface Job {
  readonly offset: number;
  /** Jobs with the same key run in order. Null: it waits for no other. */
  readonly key: string | null;
  /** Null once it is finished, which frees its memory. */
  record: LogRecord | null;
  /** The next job with the same key. */
  next: Job | null;
  /** How often it was tried as a probe during an outage. */
  probes: number;
}

/** The end is exclusive. */
export type OffsetRange = [from: number, end: number];

export class JobWindow {
  readonly #jobs: Job[] = [];
  /** By offset, so that the oldest runs first and the window moves. */
  readonly #ready: Job[] = [];
  readonly #lastOfKey = new Map<string, Job>();

  get size(): number {
    return this.#jobs.length;
  }

  get first(): Job | undefined {
    return this.#jobs[0];
  }

  get last(): Job | undefined {
    return this.#jobs.at(-1);
  }

  /** Whether a new job with this key would have to wait for another. */
  hasKey(key: string | null): boolean {
    return key !== null && this.#lastOfKey.has(key);
  }

  get nextReady(): Job | undefined {
    return this.#ready[0];
  }

  /** Without a record, the job is finished already. */
  add(offset: number, record: LogRecord | null, key: string | null): void {
    const job: Job = { offset, key, record, next: null, probes: 0 };
    this.#jobs.push(job);
    if (record === null) return;
    const before = key === null ? undefined : this.#lastOfKey.get(key);
    if (before === undefined) this.#ready.push(job);
    else before.next = job;
    if (key !== null) this.#lastOfKey.set(key, job);
  }

  takeReady(): Job | undefined {
    return this.#ready.shift();
  }

  /**
   * Takes the job for a probe: the newest of those that were probed least. The oldest may be a run of
   * bad records, which only another record's success can show.
   */
  takeProbe(mayRun: (job: Job) => boolean): Job {
    const job = this.#ready
      .filter(mayRun)
      .reduce((best, each) => (each.probes <= best.probes ? each : best));
    this.#ready.splice(this.#ready.indexOf(job), 1);
    job.probes++;
    return job;
  }

  makeReady(job: Job): void {
    const at = this.#ready.findIndex(({ offset }) => offset > job.offset);
    if (at < 0) this.#ready.push(job);
    else this.#ready.splice(at, 0, job);
  }

  finish(job: Job): void {
    job.record = null;
    if (job.next !== null) this.makeReady(job.next);
    else if (job.key !== null) this.#lastOfKey.delete(job.key);
  }

  /** Removes the finished jobs at the front. Returns the offset after them, or null for none. */
  slide(): number | null {
    let next: number | null = null;
    while (this.#jobs[0]?.record === null) next = (this.#jobs.shift() as Job).offset + 1;
    return next;
  }

  /** The finished jobs that are behind an unfinished one. */
  finishedRanges(): OffsetRange[] {
    const ranges: OffsetRange[] = [];
    let open: OffsetRange | null = null;
    for (const { offset, record } of this.#jobs) {
      if (record !== null) open = null;
      else if (open !== null) open[1] = offset + 1;
      else {
        open = [offset, offset + 1];
        ranges.push(open);
      }
    }
    return ranges;
  }
}
