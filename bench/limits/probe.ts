// Is loaded into a process, and tells its parent what it has cost since the last question, or since its start.

import { writeFileSync } from "node:fs";
import { isMainThread } from "node:worker_threads";
import { readPeakMiB } from "./peak-memory.ts";

export interface Cost {
  /** Of all threads. */
  readonly cpuMs: number;
  /** The most CPU time that the main thread has used between two turns of a timer. */
  readonly stepMs: number;
  /** The peak of resident memory, with about 50 MiB of Node's code. */
  readonly peakMiB: number;
}

const TICK_MS = 5;

function toMs({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1000;
}

function watch(): void {
  // Loading the program is no step of a node.
  let [beganMs, tickMs, stepMs] = [0, Number.POSITIVE_INFINITY, 0];
  const tick = (): void => {
    const nowMs = toMs(process.threadCpuUsage());
    stepMs = Math.max(stepMs, nowMs - tickMs);
    tickMs = nowMs;
  };
  setInterval(tick, TICK_MS).unref();
  process.on("message", () => {
    tick();
    const nowMs = toMs(process.cpuUsage());
    const cost: Cost = { cpuMs: nowMs - beganMs, stepMs, peakMiB: readPeakMiB() };
    process.send?.({ cost });
    [beganMs, stepMs] = [nowMs, 0];
    // Resets the peak.
    writeFileSync("/proc/self/clear_refs", "5");
  });
  process.channel?.unref();
}

if (isMainThread) watch();
