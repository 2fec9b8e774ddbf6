// The thread that notices a run that hangs (hang-watch.ts), and interrupts it. It counts the time of
// the CPU, so neither a busy machine nor a breakpoint looks like a loop.

import { Session } from "node:inspector/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { workerData } from "node:worker_threads";
import type { HangData } from "./hang-watch.ts";

const { pulse, hangSeconds, key } = workerData as HangData;

const LOOK_MS = 500;
/** A loop that allocates must be interrupted before it has exhausted the heap. */
const GROWTH_BYTES_MAX = 2 ** 30;
/** The checks at the end of a long run take longer, in proportion to the run. */
const SHARE_OF_EARLIER_WORK = 0.1;

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000_000;
}

/** Returns why the run counts as endless, or null if it goes on. */
async function awaitPulse(): Promise<string | null> {
  const [began, bytes] = [cpuSeconds(), process.memoryUsage.rss()];
  for (;;) {
    await sleep(LOOK_MS);
    if (Atomics.exchange(pulse, 0, 0) === 1 || Atomics.load(pulse, 1) === 0) return null;
    const seconds = cpuSeconds() - began;
    if (seconds > hangSeconds + SHARE_OF_EARLIER_WORK * Math.min(began, 600))
      return `the run has used the CPU for ${Math.round(seconds)} s while its own time stood still`;
    if (process.memoryUsage.rss() - bytes > GROWTH_BYTES_MAX)
      return "the run has allocated 1 GiB while its own time stood still";
  }
}

for (;;) {
  const why = await awaitPulse();
  if (why === null) continue;
  const session = new Session();
  session.connectToMainThread();
  const expression = `globalThis[Symbol.for("${key}")].interrupted("${why}")`;
  // A pending answer alone does not keep a thread alive.
  await Promise.all([session.post("Runtime.evaluate", { expression }), sleep(10 * LOOK_MS)]);
  session.disconnect();
}
