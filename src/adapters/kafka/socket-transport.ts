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
  #isWriting = false;
  #isClosing = false;

  /** `drained` is called whenever everything is written. */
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
    return this.#bytes < SLICE_BYTES;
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

  readonly #writeNext = (): void => {
    const socket = this.#socket;
    if (socket.destroyed) return;
    this.#isWriting = this.#parts.length > 0;
    if (this.#isWriting) {
      const slice = joinedIfSmall(this.#takeSlice());
      socket.cork();
      for (const part of slice.slice(0, -1)) socket.write(part);
      socket.write(slice.at(-1), this.#writeNext);
      socket.uncork();
    } else if (this.#isClosing) socket.end(() => socket.destroy());
    else this.#drained();
  };

  /** Whole parts, until they have SLICE_BYTES. */
  #takeSlice(): Uint8Array[] {
    let [count, bytes] = [0, 0];
    while (count < this.#parts.length && bytes < SLICE_BYTES)
      bytes += this.#parts[count++]?.length ?? 0;
    this.#bytes -= bytes;
    return this.#parts.splice(0, count);
  }
}
