// Shows on standard error how far a batch is. A terminal gets one line that overwrites itself, and a
// log gets a line now and then. A timer writes them, so a slow seed does not silence the batch.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { listOf } from "../observe/format.ts";
import { PROGRESS_AFTER_MS } from "./command-line.ts";

const EVERY_MS_IN_LOGS = 15_000;
const ERASE_LINE = "\r\u001b[K";

export class BatchProgress {
  readonly #count: number;
  readonly #what: string;
  readonly #isTerminal = process.stderr.isTTY === true;
  readonly #everyMs = this.#isTerminal ? PROGRESS_AFTER_MS : EVERY_MS_IN_LOGS;
  readonly #began = performance.now();
  readonly #timer = setInterval(() => this.#show(), this.#everyMs);
  readonly #running = new Set<string>();
  #shownAt = this.#began;
  #done = 0;

  /** `what` is the singular of what it counts. */
  constructor(count: number, what: string) {
    this.#count = count;
    this.#what = what;
  }

  began(seed: string): void {
    this.#running.add(seed);
  }

  ended(seed: string): void {
    this.#running.delete(seed);
    this.#done++;
    // Work in this process keeps the timer from running.
    if (performance.now() - this.#shownAt > 2 * this.#everyMs) this.#show();
  }

  /** Call it before other output. */
  clear(): void {
    if (this.#isTerminal) process.stderr.write(ERASE_LINE);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.clear();
  }

  #show(): void {
    this.#shownAt = performance.now();
    const seconds = Math.round((this.#shownAt - this.#began) / 1000);
    const running = this.#running.size === 0 ? "" : `; running ${listOf([...this.#running])}`;
    const line = `${this.#done} of ${plural(this.#count, this.#what)} after ${seconds} s${running}`;
    process.stderr.write(this.#isTerminal ? ERASE_LINE + line : `progress: ${line}\n`);
  }
}
