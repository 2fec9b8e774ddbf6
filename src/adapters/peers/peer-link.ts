// One open link to a peer over a connected socket, plain or TLS. It frames messages, limits unsent
// bytes, and stops reading while the node has no room for frames.
//
// An empty frame is a keep-alive. The end that dialed sends one regularly and the other end returns
// it. Without it, a link over an interrupted network would look open for as long as TCP retries,
// and TCP may wait two minutes before it tries again.

import type { Socket } from "node:net";

import { assert } from "../../core/base/assert.ts";
import type { FrozenBytes } from "../../core/base/encoding/bytes.ts";
import { joinedIfSmall, writeParts } from "../small-parts.ts";
import { LENGTH_BYTES, LinkDecoder } from "./link-decoder.ts";
import { readInto } from "./socket-reads.ts";

export interface LinkLimits {
  /** Longer frames close the link. */
  readonly frameBytesMax: number;
  /** Unsent bytes from which `send` returns false. One frame may exceed it. */
  readonly sendBytesMax: number;
}

export interface LinkOwner {
  /** Returns false if there is no room; the link offers the frame again. */
  frame(frame: FrozenBytes): boolean;
  /** Called once, unless the owner closed the link. */
  closed(why: string): void;
}

/** After `close`, sent bytes have this long to leave. */
const CLOSE_MS = 1000;
/** A refused frame is offered again at once a few times, then at this interval. */
const OFFERS_AT_ONCE = 4;
const OFFER_AGAIN_MS = 2;
/** TLS encrypts a whole write at once, so a larger frame is written in slices. */
const SLICE_BYTES = 4 * 1024 * 1024;
const KEEP_ALIVE = new Uint8Array(LENGTH_BYTES);

export class PeerLink {
  readonly isDialed: boolean;
  /** When the last bytes arrived from the peer, by performance.now(). */
  receivedMs: number;
  readonly #socket: Socket;
  readonly #limits: LinkLimits;
  readonly #owner: LinkOwner;
  readonly #decoder: LinkDecoder;
  /** A frame for which the owner had no room. */
  #refused: FrozenBytes | null = null;
  #offers = 0;
  /** What was sent and is not written to the socket yet. */
  #gathered: Uint8Array[] = [];
  #gatheredBytes = 0;
  #isClosed = false;
  #why = "the peer closed the link";

  constructor(socket: Socket, isDialed: boolean, limits: LinkLimits, owner: LinkOwner) {
    this.isDialed = isDialed;
    this.receivedMs = performance.now();
    this.#socket = socket;
    this.#limits = limits;
    this.#owner = owner;
    this.#decoder = new LinkDecoder(limits.frameBytesMax);
    socket.on("error", (error) => {
      this.#why = error.message;
    });
    socket.on("close", () => this.#end());
  }

  /** Starts to read. Frames are delivered after this call has returned. */
  listen(): void {
    const socket = this.#socket;
    const decoder = this.#decoder;
    // Bytes may have arrived together with the first one of the connection.
    for (let early = socket.read(); early !== null; early = socket.read()) decoder.push(early);
    const filled = (space: Uint8Array, count: number): void => {
      if (this.#isClosed) return;
      decoder.filled(space, count);
      this.#received();
    };
    const push = (chunk: Buffer): void => {
      if (this.#isClosed) return;
      decoder.push(chunk);
      this.#received();
    };
    if (readInto(socket, { space: () => decoder.space(), filled })) socket.resume();
    else socket.on("data", push);
    process.nextTick(() => this.#received());
  }

  #received(): void {
    this.receivedMs = performance.now();
    if (this.#refused === null) this.#offer();
    // A `resume` that was still due starts the socket again.
    else this.#socket.pause();
  }

  /** True while the link does not read because the owner has no room for frames. */
  get isPaused(): boolean {
    return this.#refused !== null;
  }

  get unsentBytes(): number {
    return this.#socket.writableLength + this.#gatheredBytes;
  }

  send(parts: readonly Uint8Array[]): boolean {
    if (this.#isClosed || this.unsentBytes >= this.#limits.sendBytesMax) return false;
    let length = 0;
    for (const part of parts) length += part.length;
    assert(length > 0, "a frame without bytes was sent");
    assert(length <= this.#limits.frameBytesMax, "a frame beyond the limit was sent", length);
    const prefix = Buffer.allocUnsafe(LENGTH_BYTES);
    prefix.writeUInt32BE(length);
    this.#gather(prefix);
    for (const part of parts) if (part.length > 0) this.#gather(part);
    return true;
  }

  /** Does nothing if the link is full: then the peer receives enough. */
  sendKeepAlive(): void {
    if (this.#isClosed || this.unsentBytes >= this.#limits.sendBytesMax) return;
    this.#gather(KEEP_ALIVE);
  }

  /** Closes after everything sent has left. The owner gets no more calls. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#refused = null;
    const timer = setTimeout(() => this.#socket.destroy(), CLOSE_MS);
    this.#socket.on("close", () => clearTimeout(timer));
    this.#flush(Number.POSITIVE_INFINITY);
    this.#socket.end();
    // Unread bytes would keep the peer's end of the connection open.
    this.#socket.resume();
  }

  /** Closes at once. The owner gets no more calls. */
  destroy(): void {
    this.#isClosed = true;
    this.#refused = null;
    this.#socket.destroy();
  }

  /** Closes at once and notifies the owner. */
  fail(why: string): void {
    this.#why = why;
    this.#socket.destroy();
    this.#end();
  }

  #end(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#refused = null;
    this.#owner.closed(this.#why);
  }

  /** Everything that one turn sends leaves in one system call. */
  #gather(bytes: Uint8Array): void {
    if (this.#gatheredBytes === 0) process.nextTick(this.#flush);
    this.#gathered.push(bytes);
    this.#gatheredBytes += bytes.length;
  }

  readonly #flush = (bytesMax = SLICE_BYTES): void => {
    const socket = this.#socket;
    if (this.#gatheredBytes === 0 || socket.destroyed) return;
    const parts = joinedIfSmall(this.#take(bytesMax));
    // Heartbeats get their turn between two slices.
    const then = this.#gatheredBytes === 0 ? undefined : () => setImmediate(() => this.#flush());
    writeParts(socket, parts, then);
  };

  #take(bytesMax: number): Uint8Array[] {
    const parts = this.#gathered.splice(0);
    let left = Math.min(bytesMax, this.#gatheredBytes);
    this.#gatheredBytes -= left;
    if (this.#gatheredBytes === 0) return parts;
    const last = parts.findIndex(({ length }) => {
      left -= length;
      return left < 0;
    });
    const split = parts[last] as Uint8Array;
    this.#gathered = [split.subarray(left), ...parts.slice(last + 1)];
    return [...parts.slice(0, last), split.subarray(0, left)];
  }

  #offer(): void {
    while (!this.#isClosed) {
      const frame = this.#refused ?? this.#decoder.next();
      if (frame === null) {
        this.#resume();
        return;
      }
      if ("kind" in frame) {
        const max = this.#limits.frameBytesMax;
        this.fail(`the peer announced a frame of ${frame.length} bytes, the limit is ${max}`);
        return;
      }
      if (frame.length === 0) {
        if (!this.isDialed) this.sendKeepAlive();
      } else if (!this.#owner.frame(frame)) {
        this.#pause(frame);
        return;
      }
      this.#refused = null;
      this.#offers = 0;
    }
  }

  #resume(): void {
    if (!this.#socket.isPaused()) return;
    this.receivedMs = performance.now();
    this.#socket.resume();
  }

  #pause(frame: FrozenBytes): void {
    this.#refused = frame;
    this.#socket.pause();
    this.#offers++;
    if (this.#offers <= OFFERS_AT_ONCE) setImmediate(() => this.#offerAgain());
    else setTimeout(() => this.#offerAgain(), OFFER_AGAIN_MS);
  }

  #offerAgain(): void {
    if (this.#refused !== null) this.#offer();
  }
}
