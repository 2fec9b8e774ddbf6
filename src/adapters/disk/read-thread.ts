// Reads many ranges of a file with one message to a thread. A partition's entries lie scattered in the
// log, and Node.js's pool takes one trip for each range, which costs far more than a cached read.
//
// The thread handles only the usual case. At an error, at the file's end or on a slow disk it gives
// up, and the caller uses the pool, which reports errors and reads several ranges at once.

import { Worker } from "node:worker_threads";
import type { FileRange } from "../../base/disk.ts";

/** An idle thread ends after this time, and one that has failed is not replaced sooner. */
const IDLE_MS = 60_000;
const SLOW_MS = 1;
const SLOW_READS_MAX = 4;

/** The thread's code is text, so that it also runs in a program's bundle. */
const PROGRAM = `
  const { readSync } = require("node:fs");
  const { parentPort } = require("node:worker_threads");
  function read({ fd, bytes, places }) {
    const all = Buffer.allocUnsafeSlow(bytes);
    for (let nth = 0, at = 0, slow = 0; nth < places.length; nth += 2) {
      const length = places[nth + 1];
      const begun = performance.now();
      if (readSync(fd, all, at, length, places[nth]) < length) return null;
      if (performance.now() - begun > ${SLOW_MS} && ++slow > ${SLOW_READS_MAX}) return null;
      at += length;
    }
    return all.buffer;
  }
  parentPort.on("message", (job) => {
    try {
      const buffer = read(job);
      parentPort.postMessage(buffer, buffer === null ? [] : [buffer]);
    } catch {
      parentPort.postMessage(null);
    }
  });`;

interface Running {
  readonly worker: Worker;
  /** In the order of their jobs. */
  readonly waiting: ((bytes: Uint8Array | null) => void)[];
}

export class ReadThread {
  #running: Running | null = null;
  #startedMs = Number.NEGATIVE_INFINITY;

  /** The ranges' bytes, one after another; null if it gives up. Keep `fd` open until then. */
  read(fd: number, ranges: readonly FileRange[]): Promise<Uint8Array | null> {
    this.#running ??= this.#maybeStart();
    if (this.#running === null) return Promise.resolve(null);
    const { worker, waiting } = this.#running;
    const places: number[] = [];
    let bytes = 0;
    for (const { position, length } of ranges) {
      places.push(position, length);
      bytes += length;
    }
    worker.ref();
    worker.postMessage({ fd, bytes, places });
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
      return this.#watch(new Worker(PROGRAM, { eval: true, execArgv: [], env: {} }));
    } catch {
      return null;
    }
  }

  #watch(worker: Worker): Running {
    const waiting: Running["waiting"] = [];
    const idle = setTimeout(() => this.release(), IDLE_MS).unref();
    worker.on("message", (buffer: ArrayBuffer | null) => {
      waiting.shift()?.(buffer === null ? null : new Uint8Array(buffer));
      if (waiting.length === 0) worker.unref();
      idle.refresh();
    });
    // An exit follows each error.
    worker.on("error", () => undefined);
    worker.on("exit", () => {
      clearTimeout(idle);
      if (this.#running?.worker === worker) this.#running = null;
      for (const resolve of waiting.splice(0)) resolve(null);
    });
    return { worker, waiting };
  }
}
