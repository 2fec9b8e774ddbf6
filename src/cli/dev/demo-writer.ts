// The demo's producer. Appends each line on its own, with a limited number in flight, and keeps the
// acknowledged offsets and times.

import type { CairnClient } from "../../client/client.ts";
import type { Line } from "../../terminal/lines.ts";

/** Lines in flight. The client joins waiting lines into one batch. */
const LINES_IN_FLIGHT = 64;

export class DemoWriter {
  /** The acknowledged offset of each line, or null. */
  readonly offsets: (number | null)[];
  readonly #client: CairnClient;
  readonly #lines: readonly Line[];
  readonly #progressed: (acknowledged: number) => void;
  readonly #begunMs = performance.now();
  #acknowledged = 0;
  #underWay = 0;
  #lastMs: number | null = null;
  #longestGapMs = 0;
  #endedMs: number | null = null;
  #failure: unknown = null;
  /** Wake the sender, and the code that waits for the moment to kill the leader. */
  #waiters: (() => void)[] = [];

  constructor(
    client: CairnClient,
    lines: readonly Line[],
    progressed: (acknowledged: number) => void,
  ) {
    this.#client = client;
    this.#lines = lines;
    this.#progressed = progressed;
    this.offsets = new Array<number | null>(lines.length).fill(null);
  }

  get acknowledgedCount(): number {
    return this.#acknowledged;
  }

  /** The longest time between two acknowledgements. */
  get longestGapMs(): number {
    return this.#longestGapMs;
  }

  get elapsedMs(): number {
    return (this.#endedMs ?? performance.now()) - this.#begunMs;
  }

  /** Acknowledged lines per second. */
  get rate(): number {
    return Math.round((this.#acknowledged * 1000) / Math.max(1, this.elapsedMs));
  }

  /** Resolves when all lines are acknowledged. Throws the first error of an append. */
  async run(): Promise<void> {
    for (const [at, line] of this.#lines.entries()) {
      while (this.#underWay >= LINES_IN_FLIGHT) await this.#change();
      this.#underWay++;
      this.#wakeAll();
      void this.#append(at, line);
    }
    while (this.#underWay > 0) await this.#change();
    this.#endedMs = performance.now();
  }

  /** Resolves when a line is in flight, or none is left to send. */
  async inFlight(): Promise<void> {
    while (this.#underWay === 0 && this.#acknowledged < this.#lines.length) await this.#change();
  }

  async #append(at: number, { bytes }: Line): Promise<void> {
    try {
      const { offset } = await this.#client.append([{ value: bytes }]);
      this.offsets[at] = offset;
      this.#acknowledged++;
      const now = performance.now();
      this.#longestGapMs = Math.max(this.#longestGapMs, now - (this.#lastMs ?? now));
      this.#lastMs = now;
      this.#progressed(this.#acknowledged);
    } catch (error) {
      this.#failure ??= error;
    } finally {
      this.#underWay--;
      this.#wakeAll();
    }
  }

  #wakeAll(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  async #change(): Promise<void> {
    if (this.#failure === null) {
      await new Promise<void>((resolve) => {
        this.#waiters.push(resolve);
      });
    }
    if (this.#failure !== null) throw this.#failure;
  }
}
