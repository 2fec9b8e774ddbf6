// Collects an agent's garbage earlier than V8 would. V8 lets freed buffers pile up to 64 MiB and more,
// whatever the process may use, and then collects its whole heap. The C library keeps most of such a peak.

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { onEachRound } from "../adapters/loop-rounds.ts";
import { collectableBytesMax } from "./idle-memory.ts";

const POLL_MS = 20;
/** The heap and the buffers may take this share of the memory. The program and fragmentation need the rest. */
const USED_SHARE_MAX = 0.4;
/** If more than that is alive, this share may become garbage between two full collections. */
const GARBAGE_SHARE_MIN = 1 / 24;

const YOUNG_POLL_MS = 10;
/** A minor collection follows when the buffers have grown by this much. */
const YOUNG_BUFFER_BYTES = 16 * 1024 * 1024;
/** If the buffers have changed by less since the last look, the next one waits for so many turns. */
const QUIET = { bytes: 256 * 1024, turns: 32 };

export interface Heap {
  usage(): { readonly heapBytes: number; readonly bufferBytes: number };
  /** A minor collection takes about a millisecond, but frees only what was short-lived. */
  collect(type: "minor" | "major"): void;
}

export class GarbageLimit {
  readonly #heap: Heap;
  readonly #memoryBytes: number;
  readonly #heapBytesMax: number;
  /** The least use since the last full collection. */
  #liveBytes = 0;

  constructor(heap: Heap, memoryBytes: number, electionTimeoutMs: number) {
    this.#heap = heap;
    this.#memoryBytes = memoryBytes;
    this.#heapBytesMax = collectableBytesMax(electionTimeoutMs);
  }

  poll(): void {
    if (!this.#isExceeded()) return;
    this.#heap.collect("minor");
    if (!this.#isExceeded()) return;
    this.#heap.collect("major");
    const { heapBytes, bufferBytes } = this.#heap.usage();
    this.#liveBytes = heapBytes + bufferBytes;
  }

  #isExceeded(): boolean {
    const { heapBytes, bufferBytes } = this.#heap.usage();
    const usedBytes = heapBytes + bufferBytes;
    this.#liveBytes = Math.min(this.#liveBytes, usedBytes);
    return (
      heapBytes <= this.#heapBytesMax &&
      usedBytes > USED_SHARE_MAX * this.#memoryBytes &&
      usedBytes > this.#liveBytes + GARBAGE_SHARE_MIN * this.#memoryBytes
    );
  }
}

/**
 * For a node with much memory. Most buffers are garbage once their request has its response. A minor
 * collection frees those in a millisecond, and spares the full one that they would cause.
 */
export class YoungBuffers {
  readonly #heap: Heap;
  /** The least that buffers took since the last minor collection. */
  #leastBytes = Infinity;
  #lastBytes = 0;
  #dueMs = 0;
  #turnsLeft = 0;

  constructor(heap: Heap) {
    this.#heap = heap;
  }

  /** Call it after each turn. PERF: a look at the heap costs a hundredth of a small request. */
  poll(nowMs: number): void {
    if (this.#turnsLeft-- > 0 || nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + YOUNG_POLL_MS;
    const { bufferBytes } = this.#heap.usage();
    this.#turnsLeft = Math.abs(bufferBytes - this.#lastBytes) < QUIET.bytes ? QUIET.turns : 0;
    this.#lastBytes = bufferBytes;
    this.#leastBytes = Math.min(this.#leastBytes, bufferBytes);
    if (bufferBytes <= this.#leastBytes + YOUNG_BUFFER_BYTES) return;
    this.#heap.collect("minor");
    this.#leastBytes = this.#lastBytes = this.#heap.usage().bufferBytes;
  }
}

/** Limits the garbage of this process until it ends. A process that sleeps makes none, and is not woken. */
export function limitGarbage(memoryBytes: number, electionTimeoutMs: number): void {
  const limit = new GarbageLimit(ownHeap(), memoryBytes, electionTimeoutMs);
  let dueMs = 0;
  onEachRound(() => {
    if (performance.now() < dueMs) return;
    limit.poll();
    dueMs = performance.now() + POLL_MS;
  });
}

export function ownHeap(): Heap {
  // Gives new contexts the function `gc`, which is the only way to ask for a minor collection.
  setFlagsFromString("--expose-gc");
  // Otherwise freed buffers would still count right after a collection.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping");
  const gc: (options?: { type: "minor" }) => void = runInNewContext("gc");
  return {
    usage() {
      const { used_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
      return { heapBytes, bufferBytes };
    },
    collect: (type) => (type === "minor" ? gc({ type }) : gc()),
  };
}
