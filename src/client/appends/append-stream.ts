// Appends that follow each other quickly go over one stream. A call for each would cost both sides
// more than the append itself: every call has headers and a status, which is one more message.
//
// A stream carries one append at a time, so an error belongs to that append. It ends soon after the
// last one, because an open stream keeps the program running.

import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";
import type { ClientTime } from "../client-time.ts";
import { alarmOnSilence } from "../connection/silence.ts";
import type { CairnError } from "../errors.ts";

export type AppendCall = ClientDuplexStream<Buffer, Buffer>;

export interface AppendStreamPorts {
  readonly time: ClientTime;
  open(): AppendCall;
  errorOf(error: ServiceError): CairnError;
  /** The error of an append whose stream the server has ended without a response. */
  unanswered(): CairnError;
  /** The error after a timeout of so many milliseconds. */
  late(timeoutMs: number): CairnError;
}

/** So many appends in a row use calls of their own: a program that appends once needs no stream. */
const CALLS_FIRST = 8;
/** After a pause of this length appends are in a row no more, and the stream ends. */
const PAUSE_MS = 100;
/** Then another one begins. Servers give calls 5 s when they replace an old connection. */
const AGE_MS_MAX = 2_000;
/** How long appends use calls after a stream without a response: a proxy may not pass it on. */
const AFTER_SILENCE_MS = 10_000;

/** The stream of one channel, if there is one now. */
export class AppendStreams {
  readonly #ports: AppendStreamPorts;
  #inARow = 0;
  #lastAt = 0;
  #stream: AppendStream | null = null;
  #callsUntil = Number.NEGATIVE_INFINITY;

  constructor(ports: AppendStreamPorts) {
    this.#ports = ports;
  }

  /** A stream for the next append; null if it should use a call of its own. */
  next(): AppendStream | null {
    const now = this.#ports.time.now();
    this.#inARow = now - this.#lastAt < PAUSE_MS ? this.#inARow + 1 : 0;
    this.#lastAt = now;
    const stream = this.#stream;
    if (stream?.isBusy === true) return null;
    if (stream?.isOpen === true && now < stream.openedAt + AGE_MS_MAX) return stream;
    stream?.end();
    if (stream?.hasFailed === true) this.#callsUntil = now + AFTER_SILENCE_MS;
    const isDue = this.#inARow >= CALLS_FIRST && now >= this.#callsUntil;
    this.#stream = isDue ? new AppendStream(this.#ports, now) : null;
    return this.#stream;
  }
}

interface Waiting {
  readonly resolve: (response: Buffer) => void;
  readonly reject: (error: CairnError) => void;
}

export class AppendStream {
  readonly openedAt: number;
  readonly #ports: AppendStreamPorts;
  readonly #call: AppendCall;
  #waiting: Waiting | null = null;
  #usedAt: number;
  #isOpen = true;
  #hasResponded = false;
  #hasFailed = false;

  constructor(ports: AppendStreamPorts, now: number) {
    this.#ports = ports;
    this.openedAt = now;
    this.#usedAt = now;
    this.#call = ports.open();
    this.#call.on("data", (response: Buffer) => {
      this.#hasResponded = true;
      this.#take()?.resolve(response);
    });
    this.#call.on("error", (error: ServiceError) => {
      this.#isOpen = false;
      this.#hasFailed = !this.#hasResponded;
      this.#take()?.reject(ports.errorOf(error));
    });
    this.#call.on("end", () => {
      this.#isOpen = false;
    });
    // After an error nothing waits any more.
    this.#call.on("status", () => this.#take()?.reject(ports.unanswered()));
    this.#endWhenUnused();
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** The call ended with an error before it got a response. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  get isBusy(): boolean {
    return this.#waiting !== null;
  }

  /** Only when it is open and not busy. Rejects with a CairnError, which also ends the stream. */
  send(request: Buffer, timeoutMs: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#hasFailed = !this.#hasResponded;
        this.#take()?.reject(this.#ports.late(timeoutMs));
        this.#isOpen = false;
        this.#call.cancel();
      };
      const { time } = this.#ports;
      const stopAlarm = alarmOnSilence(time, this.#call, timeoutMs, giveUp, request.length);
      this.#waiting = {
        resolve: (response) => {
          stopAlarm?.();
          resolve(response);
        },
        reject: (error) => {
          stopAlarm?.();
          reject(error);
        },
      };
      this.#call.write(request);
    });
  }

  end(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#call.end();
  }

  #take(): Waiting | null {
    const waiting = this.#waiting;
    this.#waiting = null;
    this.#usedAt = this.#ports.time.now();
    return waiting;
  }

  #endWhenUnused(): void {
    this.#ports.time.alarm?.(PAUSE_MS, () => {
      if (!this.#isOpen) return;
      const isUnused = this.#ports.time.now() >= this.#usedAt + PAUSE_MS;
      if (isUnused && !this.isBusy) this.end();
      else this.#endWhenUnused();
    });
  }
}
