import { setTimeout } from "node:timers/promises";

export const SECOND = 1000;

export function sleep(ms: number): Promise<void> {
  return setTimeout(ms);
}

type Poll<Value> = () => Promise<Value | false | null> | Value | false | null;

/** Polls until the result is neither false nor null. Returns null if the time ends first. */
export async function within<Value>(
  ms: number,
  poll: Poll<Value>,
  intervalMs = 500,
): Promise<Value | null> {
  const deadline = Date.now() + ms;
  for (;;) {
    const value = await poll();
    if (value !== false && value !== null) return value;
    if (Date.now() >= deadline) return null;
    await sleep(intervalMs);
  }
}

/** Whether the work ends in time. Throws if it fails in time. */
export async function endsWithin(ms: number, work: Promise<unknown>): Promise<boolean> {
  const timer = new AbortController();
  try {
    const late = setTimeout(ms, false, { signal: timer.signal });
    return await Promise.race([work.then(() => true), late]);
  } finally {
    timer.abort();
  }
}

export function secondsOf(ms: number): string {
  return (ms / SECOND).toFixed(0);
}

/** The time of day in UTC, as in the agents' logs. */
export function clockOf(ms: number): string {
  return new Date(ms).toISOString().slice(11, 19);
}
