// Waits that have a limit, and that end when their run does.

import { setTimeout as sleep } from "node:timers/promises";

export const POLL_MS = 20;

/** Returns the result, or null after `ms`. Rejects when the signal is aborted. */
export async function within<Result>(
  ms: number,
  work: Promise<Result>,
  signal?: AbortSignal,
): Promise<Result | null> {
  signal?.throwIfAborted();
  const timer = new AbortController();
  const abort = (): void => timer.abort();
  signal?.addEventListener("abort", abort);
  try {
    return await Promise.race([work, sleep(ms, null, { signal: timer.signal })]);
  } finally {
    signal?.removeEventListener("abort", abort);
    abort();
  }
}

/** Polls the condition, and returns false if it does not hold within `ms`. */
export async function until(
  ms: number,
  condition: () => boolean | Promise<boolean>,
  signal: AbortSignal,
): Promise<boolean> {
  const deadline = performance.now() + ms;
  while (!(await condition())) {
    if (performance.now() >= deadline) return false;
    await sleep(POLL_MS, null, { signal });
  }
  return true;
}

export function seconds(ms: number): string {
  return `${Number((ms / 1000).toFixed(1))} s`;
}
