// The floor's log: one file on each node. All batches of a turn of the event loop share a write, and
// a group of them is committed when a majority has it on disk.

import { constants, openSync, readSync, writev, writevSync } from "node:fs";
import type { Socket } from "node:net";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import { readFrames, send } from "./frames.ts";

/** A smaller write blocks the main thread, which costs less CPU than the way to another thread. */
const SMALL_BYTES = 32 * 1024;
/** Small writes go to space that has these. Their fsync then changes no metadata. */
const ZEROS = Buffer.alloc(1024 * 1024);

/** Makes one durable write at a time, of all that has been added. */
class DurableFile {
  readonly fd: number;
  /** The position of the next byte that is added. */
  end = 0;
  readonly #onDurable: (end: number) => void;
  #parts: Uint8Array[] = [];
  #written = 0;
  #zeroed = 0;
  #isBusy = false;

  constructor(file: string, onDurable: (end: number) => void) {
    this.fd = openSync(file, constants.O_RDWR | constants.O_CREAT | constants.O_DSYNC);
    this.#onDurable = onDurable;
  }

  add(bytes: Uint8Array): void {
    this.#parts.push(bytes);
    this.end += bytes.length;
  }

  write(): void {
    if (this.#isBusy || this.#parts.length === 0) return;
    const { fd, end } = this;
    const parts = this.#parts;
    const at = this.#written;
    this.#parts = [];
    this.#written = end;
    if (end - at >= SMALL_BYTES) {
      this.#isBusy = true;
      writev(fd, parts, at, (error) => {
        if (error) throw error;
        this.#isBusy = false;
        this.#onDurable(end);
        this.write();
      });
      return;
    }
    if (end > this.#zeroed) {
      parts.push(ZEROS);
      this.#zeroed = end + ZEROS.length;
    }
    writevSync(fd, parts, at);
    this.#onDurable(end);
  }
}

/** Returns a function that makes `work` run once, after the events that are waiting. */
function oncePerTurn(work: () => void): () => void {
  let isDue = false;
  const run = (): void => {
    isDue = false;
    work();
  };
  return () => {
    if (!isDue) setImmediate(run);
    isDue = true;
  };
}

/** The leader's side. */
export class ReplicatedLog {
  /** Called with the end of what a majority has. */
  onCommit: (end: number) => void = () => undefined;
  readonly #file: DurableFile;
  readonly #followers: readonly Socket[];
  /** The durable end of each node. */
  readonly #ends: number[];
  #group: Uint8Array[] = [];
  #sent = 0;

  constructor(file: string, followers: readonly Socket[]) {
    this.#file = new DurableFile(file, (end) => this.#reached(0, end));
    this.#followers = followers;
    this.#ends = [0, ...followers.map(() => 0)];
    for (const [nth, socket] of followers.entries())
      readFrames(socket, (frame) => this.#reached(nth + 1, frame.readDoubleBE()));
  }

  /** Returns the position after the batch. */
  append(batch: Uint8Array): number {
    this.#file.add(batch);
    if (this.#followers.length > 0) this.#group.push(batch);
    this.#flushSoon();
    return this.#file.end;
  }

  read(into: Uint8Array, at: number, length: number, position: number): void {
    readSync(this.#file.fd, into, at, length, position);
  }

  readonly #flushSoon = oncePerTurn(() => {
    if (this.#group.length > 0) {
      const size = Buffer.allocUnsafe(4);
      size.writeInt32BE(this.#file.end - this.#sent);
      for (const socket of this.#followers) send(socket, [size, ...this.#group]);
      this.#group = [];
      this.#sent = this.#file.end;
    }
    this.#file.write();
  });

  #reached(node: number, end: number): void {
    const ends = this.#ends;
    ends[node] = end;
    this.onCommit(ends.toSorted((a, b) => b - a)[ends.length >> 1] as number);
  }
}

/** A follower's side. Returns the handler of the leader's connection. */
export function follow(path: string): (socket: Socket) => void {
  let leader: Socket;
  const file = new DurableFile(path, (end) => {
    const frame = Buffer.allocUnsafe(12);
    frame.writeDoubleBE(end, frame.writeInt32BE(8));
    leader.write(frame);
  });
  const writeSoon = oncePerTurn(() => file.write());
  return (socket) =>
    readFrames(socket, (frame) => {
      leader = socket;
      // A real follower would compare it with one in the frame.
      crc32c(frame);
      file.add(frame);
      writeSoon();
    });
}
