// Hashes a large object in a thread of its own, so that appends do not wait for it. The bytes pass
// through a small shared buffer, because the caller still needs them and a copy would double them.

import { on } from "node:events";
import { Worker } from "node:worker_threads";

/** Filling it blocks the event loop for about a millisecond. */
const WINDOW_BYTES = 4 * 1024 * 1024;

/** The thread's code is text, so that it also runs in a program's bundle. A window that is not full is the last. */
const PROGRAM = `
  const { createHash, createHmac } = require("node:crypto");
  const { parentPort, workerData: { algorithm, key, window } } = require("node:worker_threads");
  const hash = key === undefined ? createHash(algorithm) : createHmac(algorithm, key);
  parentPort.on("message", (length) => {
    hash.update(window.subarray(0, length));
    parentPort.postMessage(length < window.length ? hash.digest() : null);
  });`;

/** With a key, the result is an HMAC. Rejects if the thread cannot start or fails. */
export async function hashInThread(
  algorithm: string,
  parts: readonly Uint8Array[],
  key?: Uint8Array,
): Promise<Buffer> {
  const window = new Uint8Array(new SharedArrayBuffer(WINDOW_BYTES));
  // The thread must not load what the process was started with, such as a tracing SDK.
  const options = { eval: true, execArgv: [], env: {}, workerData: { algorithm, key, window } };
  const thread = new Worker(PROGRAM, options);
  const answers = on(thread, "message");
  let length = 0;
  const flush = async (): Promise<Uint8Array> => {
    thread.postMessage(length);
    length = 0;
    return (await answers.next()).value?.[0];
  };
  try {
    for (const part of parts) {
      for (let at = 0; at < part.length;) {
        const piece = part.subarray(at, at + WINDOW_BYTES - length);
        window.set(piece, length);
        at += piece.length;
        length += piece.length;
        if (length === WINDOW_BYTES) await flush();
      }
    }
    return Buffer.from(await flush());
  } finally {
    void thread.terminate();
  }
}
