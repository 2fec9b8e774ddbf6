// Ends an agent whose main thread hangs, so that its supervisor restarts it. This file is the main
// thread's side: it starts watchdog-thread.ts, and sends it heartbeats through shared memory.

import { Worker } from "node:worker_threads";
import type { Logger } from "pino";
import { programFile } from "../../adapters/project-files.ts";
import { REST_MS, SharedInterval } from "../../adapters/shared-interval.ts";
import { describeError } from "../../core/base/failure.ts";
import { isJournalOutput, JOURNAL_PREFIXES } from "../systemd.ts";

/** What the thread gets at its start. */
export interface WatchdogData {
  readonly tickMs: number;
  /** One cell. The main thread sets it to 1, and the watchdog clears it at each tick. */
  readonly heartbeat: Int32Array;
  /** One cell. It is 1 if an inspector was open at the last heartbeat. */
  readonly inspector: Int32Array;
  /** The fields that every line of the log has. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** What precedes a line, by its level. */
  readonly prefixes: Readonly<Record<"warn" | "fatal", string>>;
}

/** The watchdog runs until the process ends, and does not keep it alive. Tests shorten `tickMs`. */
export function startWatchdog(logger: Logger, tickMs: number = REST_MS): void {
  const { 40: warn = "", 60: fatal = "" } = isJournalOutput() ? JOURNAL_PREFIXES : {};
  const data: WatchdogData = {
    tickMs,
    heartbeat: sharedCell(),
    inspector: sharedCell(),
    fields: logger.bindings(),
    prefixes: { warn, fatal },
  };
  // Node.js can be built without an inspector.
  const inspector = process.features.inspector ? process.getBuiltinModule("node:inspector") : null;
  const beat = (): void => {
    Atomics.store(data.inspector, 0, inspector?.url() === undefined ? 0 : 1);
    Atomics.store(data.heartbeat, 0, 1);
  };
  beat();
  new SharedInterval(tickMs, beat);
  const failed = (error: unknown): void =>
    logger.warn({ why: describeError(error) }, "watchdog-failed");
  try {
    startThread(data).on("error", failed).unref();
  } catch (error) {
    failed(error);
  }
}

function startThread(workerData: WatchdogData): Worker {
  return new Worker(programFile("watchdog-thread"), {
    workerData,
    // The thread must not load what the process was started with, such as a tracing SDK.
    execArgv: [],
    env: {},
    resourceLimits: { maxYoungGenerationSizeMb: 1, codeRangeSizeMb: 8 },
  });
}

function sharedCell(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}
