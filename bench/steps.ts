// Measures the longest step of work that pauses, in CPU time.

import { existsSync, readFileSync } from "node:fs";
import { EMPTY_BYTES } from "../src/core/base/encoding/bytes.ts";
import { STEP_BYTES } from "../src/core/node/replica/checkpoints.ts";
import { encodeInSteps } from "../src/core/state/checkpoint.ts";
import type { State } from "../src/core/state/state.ts";
import type { Steps } from "../src/core/state/steps.ts";
import type { Row } from "./row.ts";

const THREAD_TIMES = "/proc/thread-self/schedstat";

/** Of this thread where the system tells it. The collector's other threads block nothing. */
function cpuMs(): number {
  // This call also brings the thread's own count up to date.
  const { user, system } = process.cpuUsage();
  if (!existsSync(THREAD_TIMES)) return (user + system) / 1000;
  return Number.parseInt(readFileSync(THREAD_TIMES, "utf8"), 10) / 1e6;
}

export class StepTimer {
  #began = cpuMs();
  #longestMs = 0;

  /** Ends a step, and returns the longest one so far. */
  lap(): number {
    const now = cpuMs();
    this.#longestMs = Math.max(this.#longestMs, now - this.#began);
    this.#began = now;
    return this.#longestMs;
  }
}

function* checkpointOf(state: State): Steps<unknown> {
  const collected = yield* state.stepsTo(state.committed.index);
  return yield* encodeInSteps({ ...collected, machine: EMPTY_BYTES });
}

export function checkpointStepMs(state: State): number {
  const timer = new StepTimer();
  const steps = checkpointOf(state);
  let step = steps.next();
  for (let bytes = 0; !step.done; step = steps.next()) {
    bytes += step.value;
    if (bytes < STEP_BYTES) continue;
    bytes = 0;
    timer.lap();
  }
  return timer.lap();
}

const SHOWN_STEPS = 5;

/** Marks the longest steps for a table of the manual. */
export function withLongestInBlock(block: string, rows: readonly Row[]): Row[] {
  const steps = rows.filter(({ unit }) => unit === "ms");
  const longest = steps.sort((a, b) => b.value - a.value).slice(0, SHOWN_STEPS);
  return rows.map((one) => (longest.includes(one) ? { ...one, block } : one));
}
