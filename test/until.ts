import { setTimeout as sleep } from "node:timers/promises";

type Poll<Value> = () => Promise<Value | false | null> | Value | false | null;

/** Polls another process until the result is neither false nor null, and returns it. */
export async function until<Value>(poll: Poll<Value>, withinMs = 60_000): Promise<Value> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    const value = await poll();
    if (value !== false && value !== null) return value;
    if (performance.now() > deadline) throw new Error(`timed out after ${withinMs} ms: ${poll}`);
    await sleep(50);
  }
}
