// Estimates log time between two batches. It decides only when a member appends a tick. What the machine
// does depends on the time of that tick, which the leader gives it.

/** Cairn takes clocks that differ by less than this as equal (core/node/clocks.ts). */
const SKEW_MS = 2000;
/** How much faster than this member's clock log time may run. */
const DRIFT = 1.01;

/** This process's clocks at one moment. */
export interface ClockReading {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function readClocks(): ClockReading {
  return { monotonicMs: performance.now(), wallMs: Date.now() };
}

/** The monotonic clock stands still while a machine is suspended, and the wall clock can be set back. */
function elapsedMs(from: ClockReading, to: ClockReading): number {
  return Math.max(to.monotonicMs - from.monotonicMs, to.wallMs - from.wallMs);
}

interface Stamp {
  readonly timeMs: number;
  readonly at: ClockReading;
}

export class LogTimeEstimate {
  /** Log time was at least this when the last batch was applied here. */
  #applied: Stamp | null = null;
  /** Log time was at most this when this member's last batch was sent. Another leader has another clock. */
  #sent: (Stamp & { readonly term: number }) | null = null;

  batchApplied(timeMs: number): void {
    this.#applied = { timeMs, at: readClocks() };
  }

  ownBatchApplied(timeMs: number, sentAt: ClockReading, sentInTerm: number): void {
    this.#sent = { timeMs, at: sentAt, term: sentInTerm };
  }

  /** A time that has probably come. The wall clock counts only until a batch has shown how right it is. */
  earliestMs(term: number, now = readClocks()): number {
    const counted = this.#applied ? this.#applied.timeMs + elapsedMs(this.#applied.at, now) : 0;
    return this.#sent?.term === term ? counted : Math.max(counted, now.wallMs);
  }

  /** A time that log time has not passed. */
  latestMs(term: number): number {
    const now = readClocks();
    const earliestMs = this.earliestMs(term, now);
    if (this.#sent?.term !== term) return earliestMs + SKEW_MS;
    return Math.max(earliestMs, this.#sent.timeMs + 1 + DRIFT * elapsedMs(this.#sent.at, now));
  }
}
