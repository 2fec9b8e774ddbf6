// The clock of a client's timeouts. It stops while the program blocks the event loop, so that an
// answer which could not be read meanwhile does not count as late.

import type { Client } from "@grpc/grpc-js";
import type { OwnMember } from "../api/proto/cairn-append.ts";

/** A promise that resolves after some time; tests replace it. */
export type Pause = (ms: number) => Promise<void>;

export interface ClientTime {
  now(): number;
  /** The wall clock, which also counts the time in which the program or its machine was stopped. */
  wallNow?(): number;
  readonly pause: Pause;
  /** Calls `act` after `ms`, unless the returned function is called before. */
  alarm?(ms: number, act: () => void): () => void;
  /** Resolves, for all callers at once, when no other promise can settle without I/O. */
  endOfTick?(): Promise<void>;
  /** Ends all pauses, also later ones, because the client was closed. */
  end?(): void;
  /** Makes the gRPC client for an address. Simulations have their own. */
  dial?(address: string): Client;
  readonly ownMember?: OwnMember | undefined;
  /** Stack frames differ between two runs of a seed, so a simulated client stores none. */
  readonly isSimulated?: boolean;
}

const BEAT_MS = 200;
/** After a longer time without a beat, the program has blocked the event loop. */
const BUSY_MS = 2 * BEAT_MS;
/** The beats stop after this many during which nothing used the clock. The clock runs on. */
const UNUSED_BEATS_MAX = 300;
/** The longest delay of a timer in Node.js. */
export const TIMER_MS_MAX: number = 2 ** 31 - 1;

export class ProgramTime implements ClientTime {
  /** Up to the last beat. */
  #elapsedMs = 0;
  #beatAt = performance.now();
  #beats: NodeJS.Timeout | null = null;
  #unusedBeats = 0;
  readonly #pauses = new Set<() => void>();
  #tick: Promise<void> | null = null;
  #isEnded = false;
  readonly ownMember: OwnMember | undefined;

  constructor(ownMember?: OwnMember) {
    this.ownMember = ownMember;
  }

  now(): number {
    this.#unusedBeats = 0;
    if (this.#beats === null && !this.#isEnded) {
      this.#count();
      this.#beats = setInterval(() => this.#beat(), BEAT_MS).unref();
    }
    return this.#elapsed();
  }

  wallNow(): number {
    return Date.now();
  }

  pause(ms: number): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        this.#pauses.delete(end);
        resolve();
      };
      const timer = setTimeout(end, Math.min(ms, TIMER_MS_MAX));
      this.#pauses.add(end);
    });
  }

  alarm(ms: number, act: () => void): () => void {
    const due = this.now() + ms;
    let timer: NodeJS.Timeout;
    const wait = (leftMs: number) => {
      timer = setTimeout(check, Math.min(leftMs, TIMER_MS_MAX)).unref();
    };
    const check = () => {
      const leftMs = due - this.now();
      if (leftMs > 0) wait(leftMs);
      else act();
    };
    wait(ms);
    return () => clearTimeout(timer);
  }

  endOfTick(): Promise<void> {
    this.#tick ??= new Promise((resolve) => {
      process.nextTick(() => {
        this.#tick = null;
        resolve();
      });
    });
    return this.#tick;
  }

  end(): void {
    this.#isEnded = true;
    this.#stopBeats();
    for (const end of this.#pauses) end();
  }

  #elapsed(): number {
    const sinceBeatMs = performance.now() - this.#beatAt;
    return this.#elapsedMs + (this.#beats === null ? sinceBeatMs : Math.min(sinceBeatMs, BUSY_MS));
  }

  #count(): void {
    this.#elapsedMs = this.#elapsed();
    this.#beatAt = performance.now();
  }

  #beat(): void {
    this.#count();
    this.#unusedBeats++;
    if (this.#unusedBeats > UNUSED_BEATS_MAX) this.#stopBeats();
  }

  #stopBeats(): void {
    if (this.#beats !== null) clearInterval(this.#beats);
    this.#beats = null;
  }
}
