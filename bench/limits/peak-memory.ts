import { readFileSync } from "node:fs";

/** Of this process's resident memory. `resourceUsage` would start from the peak of its parent. */
export function readPeakMiB(): number {
  const [, peakKiB] = /VmHWM:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
  return Number(peakKiB) / 1024;
}
