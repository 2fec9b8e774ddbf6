// Ends the process if a run hangs, with the run's plan and the stack of its loop. This is the main
// thread's side: it starts hang-thread.ts, and shows it through shared memory that the run goes on.
// A run goes on while its virtual time passes, or a fuzzer takes steps.

import { closeSync, writeSync } from "node:fs";
import { setInterval as realSetInterval } from "node:timers";
import { isMainThread, Worker } from "node:worker_threads";
import { programFile } from "../../src/adapters/project-files.ts";
import { framesOf } from "../observe/format.ts";
import type { Violation } from "../observe/observer.ts";
import { RUN_WATCH, type RunWatcher, type WatchedRun } from "../observe/run-watch.ts";
import type { Plan } from "../plan/plan.ts";
import { EXIT_CODES } from "../run.ts";
import { withSourceLines } from "./stacks.ts";

/** Seconds of CPU. The longest single event of a correct run takes about one. */
const HANG_SECONDS = 15;
const BEAT_MS = 500;

/** What the thread gets at its start. */
export interface HangData {
  /** The main thread sets cell 0 to 1, and the thread clears it. Cell 1 counts those who watch. */
  readonly pulse: Int32Array;
  readonly hangSeconds: number;
  /** The key of the global `RunWatch`, for `Symbol.for`. */
  readonly key: string;
}

export interface Hang {
  readonly plan: Plan;
  readonly violation: Violation;
}

/** Returns the last words of the process. The run's globals are still replaced, so it has no timers. */
export type DescribeHang = (hang: Hang) => readonly string[];

class RunWatch implements RunWatcher {
  readonly pulse = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
  describe: DescribeHang | null = null;
  descriptor = 1;
  #run: WatchedRun | null = null;
  #lastAt = 0;

  attach(run: WatchedRun): void {
    this.#run = run;
    this.beat();
  }

  afterTurn(): void {
    const now = this.#run?.now ?? 0;
    if (now !== this.#lastAt) this.beat();
    this.#lastAt = now;
  }

  fuzzerStepped(): void {
    this.beat();
  }

  beat(): void {
    this.pulse[0] = 1;
  }

  /** The thread calls this in the middle of the loop, so the stack is that of the loop. */
  interrupted(why: string): void {
    const run = this.#run;
    if (run === null || this.describe === null) return;
    Error.stackTraceLimit = 20;
    const frames = withSourceLines(framesOf(new Error()).slice(1));
    const node = run.nodes.find(({ isInTurn }) => isInTurn === true)?.name ?? null;
    const violation = { property: "run-ends", facts: [why, ...frames], at: run.now, node };
    writeSync(this.descriptor, `${this.describe({ plan: run.plan, violation }).join("\n")}\n`);
    // Node.js would add that it waits for a debugger, which is the thread.
    closeSync(2);
    process.exit(EXIT_CODES.crash);
  }
}

let watch: RunWatch | null = null;

/**
 * Watches all runs of this process until the returned function is called. The lines of `describe` go
 * to `descriptor`. Only the main thread can be interrupted, so in other threads this does nothing.
 */
export function watchForHangs(describe: DescribeHang, descriptor = 1): () => void {
  if (!isMainThread || !process.features.inspector) return () => undefined;
  watch ??= start();
  const [own, before] = [watch, { describe: watch.describe, descriptor: watch.descriptor }];
  Object.assign(own, { describe, descriptor });
  Atomics.add(own.pulse, 1, 1);
  return () => {
    Atomics.sub(own.pulse, 1, 1);
    Object.assign(own, before);
  };
}

function start(): RunWatch {
  const started = new RunWatch();
  Object.assign(globalThis, { [RUN_WATCH]: started });
  const workerData: HangData = {
    pulse: started.pulse,
    hangSeconds: Number(process.env["CAIRN_SIM_HANG_SECONDS"]) || HANG_SECONDS,
    key: RUN_WATCH.description ?? "",
  };
  realSetInterval(() => started.beat(), BEAT_MS).unref();
  new Worker(programFile("hang-thread"), { workerData, execArgv: [], env: {} })
    .on("error", (error) => process.emitWarning(`endless loops are not detected: ${error}`))
    .unref();
  return started;
}
