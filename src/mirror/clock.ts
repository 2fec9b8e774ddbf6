// The mirror's only way to time. The simulator and tests give it another clock.

import { untilAborted } from "../client/abort-signals.ts";

export interface MirrorClock {
  /** Never goes back. */
  now(): number;
  /** Milliseconds since 1970, which other processes can compare with theirs. */
  wallNow(): number;
  /** Calls `act` after `ms`, unless the returned function is called before. */
  alarm(ms: number, act: () => void): () => void;
}

export const SYSTEM_CLOCK: MirrorClock = {
  now: () => performance.now(),
  wallNow: () => Date.now(),
  alarm(ms, act) {
    const timer = setTimeout(act, ms);
    return () => clearTimeout(timer);
  },
};

/** Resolves after `ms`, or as soon as `signal` is aborted. */
export function pause(clock: MirrorClock, ms: number, signal: AbortSignal): Promise<void> {
  return untilAborted([signal], (wake) => clock.alarm(ms, wake));
}
