// Writes log lines to standard output or standard error without ever blocking the event loop.
// Pipes, terminals and files need different ways. line-writer.ts decides which lines wait and which
// are dropped.

import { constants, fstatSync, openSync, write, writeSync } from "node:fs";
import { promisify } from "node:util";
import { FILE_BULKHEADS } from "../bulkhead.ts";

export interface LineOutlet {
  /**
   * Writes some of the bytes. `done` gets the number, during this call or later; 0 means there is
   * no room. One write at a time.
   */
  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void;
  /**
   * For a process that is about to end. Returns 0 if there is no room, and throws the system's
   * errors.
   */
  writeNow(bytes: Uint8Array): number;
}

/** For descriptor 1 or 2. */
export function standardOutlet(fd: 1 | 2): LineOutlet {
  const stats = fstatSync(fd);
  if (stats.isFIFO() || stats.isSocket()) {
    // Node makes a pipe or a socket non-blocking when its stream is created, and restores it at
    // exit.
    void (fd === 1 ? process.stdout : process.stderr);
    return new NonBlockingOutlet(fd);
  }
  if (!stats.isCharacterDevice()) return new PooledOutlet(fd);
  try {
    // Other processes share the terminal and expect it to block, so open it again for this process.
    const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
    return new NonBlockingOutlet(openSync(`/proc/self/fd/${fd}`, flags));
  } catch {
    // Not on Linux, or the terminal belongs to another user (sudo).
    return new PooledOutlet(fd);
  }
}

class NonBlockingOutlet implements LineOutlet {
  readonly #fd: number;

  constructor(fd: number) {
    this.#fd = fd;
  }

  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void {
    try {
      done(null, this.writeNow(bytes));
    } catch (error) {
      done(error as Error, 0);
    }
  }

  writeNow(bytes: Uint8Array): number {
    return writtenBy(this.#fd, bytes);
  }
}

/** Writes to a file always block, for seconds on a busy disk, so a thread of the pool does them. */
class PooledOutlet implements LineOutlet {
  readonly #fd: number;

  constructor(fd: number) {
    this.#fd = fd;
  }

  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void {
    FILE_BULKHEADS.output
      .run(() => promisify(write)(this.#fd, bytes, 0, bytes.length, null))
      .then(
        ({ bytesWritten }) => done(null, bytesWritten),
        (error: Error) => done(error, 0),
      );
  }

  /** Node completes a write that a thread has begun before the process ends. */
  writeNow(bytes: Uint8Array): number {
    return FILE_BULKHEADS.output.isHung ? 0 : writtenBy(this.#fd, bytes);
  }
}

function writtenBy(fd: number, bytes: Uint8Array): number {
  try {
    return writeSync(fd, bytes);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return 0;
    throw error;
  }
}
