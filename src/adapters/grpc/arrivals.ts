// The memory of gRPC requests that have arrived in part, or wait in a paused stream. HTTP/2 cannot
// take back the window of a stream, so a full pool refuses calls instead of pausing them. Clients
// retry those.

import type { ServerHttp2Stream } from "node:http2";
import { status as Status } from "@grpc/grpc-js";
import { BUSY_RETRY_MS } from "../../api/service/in-flight.ts";
import { assertSum } from "../../api/service/memory/budget.ts";
import { TransferPace } from "../../api/service/memory/pace.ts";
import type { Fault } from "../../core/base/faults.ts";

/** A call may hold this much without the pool. */
export const FREE_BYTES: number = 16 * 1024;

export const TOO_MUCH_ARRIVES: Fault = {
  code: "overloaded",
  what: "bytes of arriving requests (grpc-arriving-bytes)",
  retryAfterMs: BUSY_RETRY_MS,
};

/** For a call whose method has run already, where "nothing happened" would be wrong. */
export const STREAM_REFUSED: { readonly code: Status; readonly details: string } = {
  code: Status.UNAVAILABLE,
  details: "too many bytes of requests are arriving (grpc-arriving-bytes)",
};

export interface ArrivingCall {
  readonly heldBytes: number;
  /** Drops those bytes and all later ones, and ends the call. */
  refuse(): void;
}

interface Charge {
  bytes: number;
  readonly pace: TransferPace;
}

export class Arrivals {
  readonly #bytesMax: number;
  readonly #nowMs: () => number;
  /** The oldest first. */
  readonly #calls = new Map<ArrivingCall, Charge>();
  #bytes = 0;

  constructor(bytesMax: number, nowMs: () => number = () => performance.now()) {
    this.#bytesMax = bytesMax;
    this.#nowMs = nowMs;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Counts what the call holds now. That may refuse this call or others. */
  update(call: ArrivingCall): void {
    this.#count(call);
    if (this.#bytes > this.#bytesMax && this.#calls.has(call)) this.#makeRoom();
  }

  remove(call: ArrivingCall): void {
    if (this.#calls.size === 0) return;
    this.#bytes -= this.#calls.get(call)?.bytes ?? 0;
    this.#calls.delete(call);
    assertSum(this.#bytes, this.#calls.size);
  }

  #count(call: ArrivingCall): void {
    const bytes = call.heldBytes;
    if (bytes <= FREE_BYTES) {
      this.remove(call);
      return;
    }
    const now = this.#nowMs() * 1000;
    const charge = this.#calls.get(call) ?? { bytes: 0, pace: new TransferPace(now) };
    if (bytes === charge.bytes) return;
    charge.pace.moved(Math.abs(bytes - charge.bytes), now);
    this.#bytes += bytes - charge.bytes;
    charge.bytes = bytes;
    this.#calls.set(call, charge);
  }

  /**
   * The largest call does not count, because a message may exceed the pool. Slow calls go first, and
   * newer ones before older ones, so that some always finish.
   */
  #makeRoom(): void {
    let largest: Charge | null = null;
    for (const [call, charge] of this.#calls) {
      this.#count(call);
      if (charge.bytes > (largest?.bytes ?? 0) && this.#calls.has(call)) largest = charge;
    }
    const fits = (): boolean => this.#bytes - (largest?.bytes ?? 0) <= this.#bytesMax;
    if (fits()) return;
    const now = this.#nowMs() * 1000;
    const newestFirst = [...this.#calls].reverse();
    const slow = newestFirst.filter(([, { pace }]) => pace.isSlow(now));
    for (const [call, charge] of [...slow, ...newestFirst]) {
      if (!this.#calls.has(call)) continue;
      this.remove(call);
      call.refuse();
      // Another call is the largest now.
      if (charge === largest) this.#makeRoom();
      if (charge === largest || fits()) return;
    }
  }
}

/** Calls `arrived` for each chunk, also while the stream is paused and emits none. */
export function afterEachChunk(stream: ServerHttp2Stream, arrived: () => void): void {
  const push = stream.push.bind(stream);
  stream.push = (chunk) => {
    const hasRoom = push(chunk);
    // Node.js pushes null in the middle of closing the stream, when no call may be refused.
    if (chunk !== null) arrived();
    return hasRoom;
  };
}
