// Gives memory back to the system once a load has ended. V8 does that only for a process that hardly
// allocates, and a node's heartbeats and background reads often keep it from looking like one.
//
// The collection discards about 350 optimised functions, and so does V8's own. The next 300 requests then
// cost a quarter more CPU, which is little for up to half of the memory (Node.js 24, after 10,000 appends).

import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";

const MIB = 1024 * 1024;
/** A node is idle after so many quiet polls in a row. */
const QUIET_POLLS = 4;
/** A quiet poll has at most so many new entries, and the thread was busy for at most this share. */
const QUIET_ENTRIES_MAX = 5;
const QUIET_BUSY_MAX = 0.2;
/** Less is not worth a pause, unless it is this share of a small memory. */
const GROWTH_BYTES_MIN = 48 * MIB;
const GROWTH_SHARE_MIN = 1 / 16;
/** A collection stops the node for up to 2 ms for each MiB. It must end well before an election. */
const HEAP_BYTES_PER_TIMEOUT_MS = MIB / 5;

/** The largest heap that may be collected in one pause. */
export function collectableBytesMax(electionTimeoutMs: number): number {
  return electionTimeoutMs * HEAP_BYTES_PER_TIMEOUT_MS;
}

export interface ProcessMemory {
  usage(): { readonly rss: number; readonly heapUsed: number };
  /** The share of the time since the last call in which the main thread has worked. */
  busyShare(): number;
  /** Collects all garbage, and shrinks the heap. */
  collect(): void;
}

export class IdleMemory {
  readonly #process: ProcessMemory;
  readonly #heapBytesMax: number;
  readonly #growthBytesMin: number;
  #commitIndex = 0;
  #quietPolls = 0;
  /** The least resident memory since the last collection. */
  #lowestBytes: number;

  constructor(
    electionTimeoutMs: number,
    process: ProcessMemory = ownMemory(),
    memoryBytes: number = Infinity,
  ) {
    this.#growthBytesMin = Math.min(GROWTH_BYTES_MIN, GROWTH_SHARE_MIN * memoryBytes);
    this.#process = process;
    this.#heapBytesMax = collectableBytesMax(electionTimeoutMs);
    this.#lowestBytes = process.usage().rss;
  }

  /** Call it every few seconds. */
  poll(commitIndex: number): void {
    const isQuiet =
      this.#process.busyShare() <= QUIET_BUSY_MAX &&
      commitIndex - this.#commitIndex <= QUIET_ENTRIES_MAX;
    this.#commitIndex = commitIndex;
    this.#quietPolls = isQuiet ? this.#quietPolls + 1 : 0;
    const { rss, heapUsed } = this.#process.usage();
    if (Number.isNaN(rss)) return;
    this.#lowestBytes = Math.min(this.#lowestBytes, rss);
    if (this.#quietPolls < QUIET_POLLS || heapUsed > this.#heapBytesMax) return;
    if (rss - this.#lowestBytes < this.#growthBytesMin) return;
    this.#quietPolls = 0;
    this.#lowestBytes = rss;
    this.#process.collect();
  }
}

export function ownMemory(): ProcessMemory {
  let last = performance.eventLoopUtilization();
  return {
    usage: () => ({ rss: residentBytes(), heapUsed: getHeapStatistics().used_heap_size }),
    busyShare() {
      const before = last;
      last = performance.eventLoopUtilization();
      return performance.eventLoopUtilization(last, before).utilization;
    },
    // Node.js may be built without the inspector.
    collect: () => void collectAll().catch(() => undefined),
  };
}

/** Unlike `gc()`, this also shrinks the young generation. A session in the process opens no port. */
async function collectAll(): Promise<void> {
  const session = new (await import("node:inspector/promises")).Session();
  session.connect();
  try {
    await session.post("HeapProfiler.collectGarbage");
  } finally {
    // Not inside the call in which V8 reports the result.
    setImmediate(() => session.disconnect());
  }
}

/** NaN if the process has no descriptor left to find out. */
function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return Number.NaN;
  }
}
