// Counts what this process does. Unlike times, these numbers repeat from run to run, even on a busy machine.

import { GCProfiler, getHeapStatistics, promiseHooks } from "node:v8";

export interface WorkCounts {
  /** In V8's heap. The contents of large buffers lie outside it. */
  bytes: number;
  promises: number;
  /** Of the node. */
  turns: number;
  /** Calls of `process.nextTick`, `queueMicrotask` and `setImmediate`. */
  ticks: number;
  clockReads: number;
}

const counts: WorkCounts = { bytes: 0, promises: 0, turns: 0, ticks: 0, clockReads: 0 };

const collections = new GCProfiler();
let freedBytes = 0;

function countCalls(owner: object, name: string, what: keyof WorkCounts): void {
  const real = Reflect.get(owner, name);
  const counted = (...given: unknown[]): unknown => {
    counts[what]++;
    return Reflect.apply(real, owner, given);
  };
  Reflect.set(owner, name, Object.assign(counted, real));
}

export function startCounting(): void {
  promiseHooks.onInit(() => void counts.promises++);
  countCalls(process, "nextTick", "ticks");
  countCalls(globalThis, "queueMicrotask", "ticks");
  countCalls(globalThis, "setImmediate", "ticks");
  countCalls(process, "hrtime", "clockReads");
  countCalls(performance, "now", "clockReads");
  countCalls(Date, "now", "clockReads");
}

export function countTurn(): void {
  counts.turns++;
}

/** The totals since the start of the process. */
export function readCounts(): WorkCounts {
  for (const { beforeGC, afterGC } of collections.stop()?.statistics ?? [])
    freedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  collections.start();
  return { ...counts, bytes: freedBytes + getHeapStatistics().used_heap_size };
}
