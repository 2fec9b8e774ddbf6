// Ends a run whose program loops without letting virtual time pass. No timer can fire then, so a
// thread watches the run's clock.
//
// A loop of promises is stopped at its next `await`, and the run fails as any other does. Nothing can
// stop another loop safely, so the thread prints the plan and the stack, and ends the process.

import { createHook } from "node:async_hooks";
import { getHeapStatistics } from "node:v8";
import { threadId, Worker } from "node:worker_threads";
import type { EventLoop } from "../../../programs/event-loop.ts";
import { type AppProcess, CURRENT } from "../process.ts";
import { userFrames } from "./call-site.ts";
import { SPIN_THREAD, type SpinOrder } from "./spin-thread.ts";

/** A loop makes this many more promises after the limit. Code that only computes for long does not. */
const PROMISES_MAX = 10_000;
/** Among as many further promises, one is made by the program's own code, unless a library loops. */
const SAMPLES_MAX = 1000;

/** A loop may fill the heap before the limit, so that is checked after every so many promises. */
const PROMISES_PER_CHECK = 100_000;

/** The low bits of the run's clock, and whether it has stood still for too long. */
const cells = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
const [NOW, IS_LATE] = [0, 1];
/** One thread serves all runs. Null if it cannot start, as under the permission model of Node.js. */
let thread: Worker | null | undefined;

/** Call it before the run, in which no thread can start. */
export function prepareSpinWatch(): void {
  if (thread === undefined) thread = maybeStart();
}

function maybeStart(): Worker | null {
  try {
    // The thread must not load what the process was started with.
    const options = { eval: true, workerData: { cells, threadId }, execArgv: [], env: {} };
    const started = new Worker(SPIN_THREAD, options).on("error", () => undefined);
    started.unref();
    return started;
  } catch {
    return null;
  }
}

/**
 * Call it inside the run. `spins` is called once, with the lines of the loop. The returned function ends
 * the watch before the run does.
 */
export function watchSpins(
  loop: EventLoop,
  order: SpinOrder,
  now: () => number,
  spins: (process: AppProcess, frames: readonly string[]) => void,
): () => void {
  /** Both count promises since time last passed; the second only those after the limit. */
  let [promises, late] = [0, 0];
  const beat = (): void => {
    if (cells[NOW] !== (now() | 0)) {
      cells[NOW] = now();
      cells[IS_LATE] = promises = late = 0;
    }
    loop.afterNextEvent(beat);
  };
  const init = (): void => {
    if (++promises % PROMISES_PER_CHECK === 0 && isHeapHalfFull()) late = PROMISES_MAX;
    else if (cells[IS_LATE] === 1 || late >= PROMISES_MAX) late++;
    if (late < PROMISES_MAX) return;
    const process = CURRENT.getStore();
    if (process === undefined) return;
    const frames = userFrames();
    if (frames.length === 0 && late < PROMISES_MAX + SAMPLES_MAX) return;
    hook.disable();
    haltPromises(loop);
    loop.soon(() => spins(process, frames));
  };
  const hook = createHook({ init }).enable();
  const end = (): void => {
    hook.disable();
    thread?.postMessage(null);
  };
  loop.atEnd(end);
  cells[IS_LATE] = 0;
  thread?.postMessage(order);
  beat();
  return end;
}

function isHeapHalfFull(): boolean {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  return used > limit / 2;
}

/** No process gets past an `await` again. `await` calls `then` if a promise has another constructor. */
function haltPromises(loop: EventLoop): void {
  const { then } = Promise.prototype;
  loop.replace(Promise.prototype, "constructor", undefined);
  loop.replace(Promise.prototype, "then", function (this: Promise<unknown>, ...handlers: []) {
    if (CURRENT.getStore() === undefined) return then.apply(this, handlers);
    then.call(this, undefined, () => undefined);
    return new Promise(() => undefined);
  });
}
