// Reads many ranges of a file with one message to a thread. A partition's entries lie scattered in the
// log, and Node.js's pool takes one trip for each range, which costs far more than a cached read.
// Ranges that are near each other take one call, and the gaps between them never leave the thread.
//
// The thread handles only the usual case. At an error, at the file's end or on a slow disk it gives
// up, and the caller uses the pool, which reports errors and reads several ranges at once.

import { Worker } from "node:worker_threads";
import { type FileRange, READ_GAP_BYTES } from "../../core/base/disk.ts";

/** An idle thread ends after this time, and one that has failed is not replaced sooner. */
const IDLE_MS = 60_000;
const SLOW_MS = 1;
const SLOW_READS_MAX = 4;
/** Near ranges are read in pieces of this size, which stay in the processor's cache. */
const SPAN_BYTES_MAX = 256 * 1024;

/** The thread's code is text, so that it also runs in a program's bundle. */
const PROGRAM = `
  const { readSync } = require("node:fs");
  const { parentPort } = require("node:worker_threads");
  const span = new Uint8Array(${SPAN_BYTES_MAX});
  let slow = 0;
  function readFully(fd, into, at, length, position) {
    if (slow > ${SLOW_READS_MAX}) throw new Error("the disk is slow");
    const begun = performance.now();
    if (readSync(fd, into, at, length, position) < length) throw new Error("the file ends");
    if (performance.now() - begun > ${SLOW_MS}) slow++;
  }
  function read(fd, { bytes, places }) {
    const all = Buffer.allocUnsafeSlow(bytes);
    for (let first = 0, next = 0, at = 0; first < places.length; first = next) {
      const start = places[first];
      let end = start + places[first + 1];
      for (next = first + 2; next < places.length; next += 2) {
        const gap = places[next] - end;
        const further = places[next] + places[next + 1];
        if (gap < 0 || gap > ${READ_GAP_BYTES} || further - start > span.length) break;
        end = further;
      }
      if (next === first + 2) {
        readFully(fd, all, at, end - start, start);
        at += end - start;
        continue;
      }
      readFully(fd, span, 0, end - start, start);
      let kept = 0;
      for (let nth = first; nth < next; nth += 2) {
        const from = places[nth] - start;
        span.copyWithin(kept, from, from + places[nth + 1]);
        kept += places[nth + 1];
      }
      all.set(span.subarray(0, kept), at);
      at += kept;
    }
    return all.buffer;
  }
  parentPort.on("message", ({ fd, reads }) => {
    const buffers = [];
    slow = 0;
    try {
      for (const each of reads) buffers.push(read(fd, each));
    } catch {}
    parentPort.postMessage(buffers, buffers);
  });`;

interface Running {
  readonly worker: Worker;
  /** In the order of their jobs. */
  readonly waiting: ((results: Uint8Array[]) => void)[];
}

/** PERF: a message copies numbers faster than objects. */
function flattened(ranges: readonly FileRange[]): { bytes: number; places: Float64Array } {
  const places = new Float64Array(2 * ranges.length);
  let at = 0;
  let bytes = 0;
  for (const { position, length } of ranges) {
    places[at++] = position;
    places[at++] = length;
    bytes += length;
  }
  return { bytes, places };
}

export class ReadThread {
  #running: Running | null = null;
  #startedMs = Number.NEGATIVE_INFINITY;

  /**
   * For each read the bytes of its ranges, one after another, up to the read at which it gives up.
   * Keep `fd` open until then.
   */
  read(fd: number, reads: readonly (readonly FileRange[])[]): Promise<Uint8Array[]> {
    this.#running ??= this.#maybeStart();
    if (this.#running === null) return Promise.resolve([]);
    const { worker, waiting } = this.#running;
    worker.ref();
    worker.postMessage({ fd, reads: reads.map(flattened) });
    return new Promise((resolve) => waiting.push(resolve));
  }

  /** Ends the thread, unless it has work. */
  release(): void {
    if (this.#running?.waiting.length !== 0) return;
    void this.#running.worker.terminate();
    this.#running = null;
  }

  #maybeStart(): Running | null {
    if (performance.now() - this.#startedMs < IDLE_MS) return null;
    this.#startedMs = performance.now();
    try {
      // The thread must not load what the process was started with, such as a tracing SDK.
      const resourceLimits = { maxYoungGenerationSizeMb: 1 };
      return this.#watch(
        new Worker(PROGRAM, { eval: true, execArgv: [], env: {}, resourceLimits }),
      );
    } catch {
      return null;
    }
  }

  #watch(worker: Worker): Running {
    const waiting: Running["waiting"] = [];
    const idle = setTimeout(() => this.release(), IDLE_MS).unref();
    worker.on("message", (buffers: ArrayBuffer[]) => {
      waiting.shift()?.(buffers.map((buffer) => new Uint8Array(buffer)));
      if (waiting.length === 0) worker.unref();
      idle.refresh();
    });
    // An exit follows each error.
    worker.on("error", () => undefined);
    worker.on("exit", () => {
      clearTimeout(idle);
      if (this.#running?.worker === worker) this.#running = null;
      for (const resolve of waiting.splice(0)) resolve([]);
    });
    return { worker, waiting };
  }
}
