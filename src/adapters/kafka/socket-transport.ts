// Writes a connection's responses to its socket. Those of one tick leave in one system call. A large
// one leaves in slices: TLS encrypts a whole write before it sends any of it, and the client would
// be idle meanwhile.

import type { Duplex } from "node:stream";
import type { Transport } from "../../api/kafka/broker/connection.ts";
import { joinedIfSmall } from "../small-parts.ts";

const SLICE_BYTES = 128 * 1024;
/** A larger batch is divided. */
const PART_BYTES_MAX = 8 * SLICE_BYTES;
/** How long a closed connection may take to deliver its last responses. */
const LINGER_MS = 2000;

export class SocketTransport implements Transport {
  readonly #socket: Duplex;
  readonly #drained: () => void;
  readonly #parts: Uint8Array[] = [];
  #bytes = 0;
  /** Whether `#writeNext` is due, in the next tick or when the socket has drained. */
  #isWriting = false;
  #isCongested = false;
  #isClosing = false;

  /** `drained` is called when the socket has taken everything after `write` has returned false. */
  constructor(socket: Duplex, drained: () => void) {
    this.#socket = socket;
    this.#drained = drained;
  }

  write(parts: readonly Uint8Array[]): boolean {
    for (const part of parts) {
      if (part.length <= PART_BYTES_MAX) this.#parts.push(part);
      else {
        for (let at = 0; at < part.length; at += PART_BYTES_MAX)
          this.#parts.push(part.subarray(at, at + PART_BYTES_MAX));
      }
      this.#bytes += part.length;
    }
    if (!this.#isWriting) process.nextTick(this.#writeNext);
    this.#isWriting = true;
    this.#isCongested ||= this.#bytes >= SLICE_BYTES;
    return !this.#isCongested;
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  close(dropsUnsent = false): void {
    const socket = this.#socket;
    if (dropsUnsent) socket.destroy();
    if (socket.destroyed) return;
    this.#isClosing = true;
    const timer = setTimeout(() => socket.destroy(), LINGER_MS);
    socket.once("close", () => clearTimeout(timer));
    if (!this.#isWriting) this.#writeNext();
  }

  /** PERF: a write has no callback, which would cost a tick even if the kernel takes it at once. */
  readonly #writeNext = (): void => {
    const socket = this.#socket;
    while (this.#parts.length > 0 && !socket.destroyed) {
      const slice = joinedIfSmall(this.#takeSlice());
      if (slice.length > 1) socket.cork();
      for (const part of slice) socket.write(part);
      socket.uncork();
      if (socket.writableNeedDrain) {
        socket.once("drain", this.#writeNext);
        return;
      }
    }
    if (socket.destroyed) return;
    this.#isWriting = false;
    if (this.#isClosing) socket.end(() => socket.destroy());
    else if (this.#isCongested) {
      this.#isCongested = false;
      this.#drained();
    }
  };

  /** Whole parts, until they have SLICE_BYTES. */
  #takeSlice(): Uint8Array[] {
    let count = 0;
    let bytes = 0;
    while (count < this.#parts.length && bytes < SLICE_BYTES)
      bytes += this.#parts[count++]?.length ?? 0;
    this.#bytes -= bytes;
    return this.#parts.splice(0, count);
  }
}
