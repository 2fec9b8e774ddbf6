// The conditions that only the agent's process can see: its memory, and how its earlier runs ended.
// A node that is killed for its memory is back within seconds, and would otherwise look healthy.

import { readFileSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import path from "node:path";
import { getHeapStatistics } from "node:v8";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import { type Condition, explainProblem } from "../../core/base/problems.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";

export const WATCH_EVERY_MS = 5000;
/** Memory is low from the first share of its limit on, until it falls below the second. */
const [LOW_FROM, LOW_UNTIL] = [0.9, 0.8];
const CRASHES_MIN = 3;
const CRASHES_WITHIN_MS = 3_600_000;
/** This file exists while an agent runs, so an agent that finds it follows a crash. */
const RUNNING_FILE = ".running";

export interface ProcessSources {
  /** The share of its memory that the process uses. */
  memoryShare(): number;
  wallMs(): number;
}

export class ProcessWatch {
  conditions: readonly Condition[] = [];
  readonly #file: string;
  readonly #sources: ProcessSources;
  /** When the agent last started after a crash. A clean stop forgets them. */
  #restartsMs: readonly number[] = [];

  constructor(dataDir: string, sources: ProcessSources) {
    this.#file = path.join(dataDir, RUNNING_FILE);
    this.#sources = sources;
  }

  /** Call it with the directory locked. A full disk must not prevent the start, so it never rejects. */
  async started(): Promise<void> {
    const text = await readFile(this.#file, "utf8").catch(() => null);
    if (text !== null) {
      const earlier = text.match(/\d+/g)?.map(Number) ?? [];
      this.#restartsMs = [...earlier, this.#sources.wallMs()].slice(-CRASHES_MIN);
    }
    await replaceFiles({
      file: this.#file,
      content: this.#restartsMs.join("\n"),
      mode: 0o640,
    }).catch(ignore);
  }

  stopped(): Promise<void> {
    return rm(this.#file).catch(ignore);
  }

  /** Updates the conditions, and logs their changes. */
  poll(telemetry: Telemetry): void {
    const nowMs = this.#sources.wallMs();
    const recent = this.#restartsMs.filter((atMs) => Math.abs(nowMs - atMs) < CRASHES_WITHIN_MS);
    const lowShare = this.conditions.includes("memory-low") ? LOW_UNTIL : LOW_FROM;
    this.#set("memory-low", this.#sources.memoryShare() >= lowShare, telemetry);
    this.#set("restarting", recent.length >= CRASHES_MIN, telemetry);
  }

  #set(condition: Condition, holds: boolean, telemetry: Telemetry): void {
    if (holds === this.conditions.includes(condition)) return;
    const others = this.conditions.filter((other) => other !== condition);
    this.conditions = holds ? [...others, condition] : others;
    const why = explainProblem(condition);
    if (holds)
      telemetry.notice({ level: "warn", what: "condition-began", facts: { condition, why } });
    else telemetry.notice({ level: "info", what: "condition-ended", facts: { condition } });
  }
}

/** Of `totalBytes`, or of the heap's limit if that is nearer. */
export function memoryShareOf(totalBytes: number): number {
  const { used_heap_size: heapBytes, heap_size_limit: heapBytesMax } = getHeapStatistics();
  return Math.max(residentBytes() / totalBytes, heapBytes / heapBytesMax);
}

/** On Linux without mapped files, whose pages the kernel can take back. */
function residentBytes(): number {
  try {
    const [, kib] = /RssAnon:\s*(\d+)/.exec(readFileSync("/proc/self/status", "latin1")) ?? [];
    return kib === undefined ? process.memoryUsage.rss() : 1024 * Number(kib);
  } catch {
    return process.memoryUsage.rss();
  }
}

function ignore(): void {}
