// A stream of appends: many are in flight, the responses come in the order of the requests, and the
// first failure ends it. Back-pressure works in both directions.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Caller } from "../caller.ts";
import type { Appended, Respond } from "../in-flight.ts";

/** Receives the responses of a stream. */
export interface ProduceSink<Response> {
  /** False to pause the responses until `drained` is called. */
  produced(response: Response): boolean;
  /** Requests may be pushed again after `push` returned false. */
  resume(): void;
  /** The end of the stream; null if all requests were answered. */
  ended(fault: Fault | null): void;
}

interface Slot {
  answer: Appended | Fault | null;
}

/** Opens a stream that ends when its client goes away. */
export function openProduceStream<Request, Response>(
  caller: Caller,
  ...parts: ConstructorParameters<typeof ProduceStream<Request, Response>>
): ProduceStream<Request, Response> {
  const stream = new ProduceStream(...parts);
  caller.whenDisconnected(() => stream.abandon());
  return stream;
}

export class ProduceStream<Request, Response> {
  readonly #windowMax: number;
  readonly #append: (request: Request, respond: Respond) => void;
  readonly #answered: (appended: Appended) => Response;
  readonly #sink: ProduceSink<Response>;
  /** In the order of the requests. */
  readonly #slots: Slot[] = [];
  #isFull = false;
  #isBlocked = false;
  #isFinished = false;
  #isFailing = false;
  #hasEnded = false;

  /** At most `windowMax` requests are in flight; `append` answers each exactly once. */
  constructor(
    windowMax: number,
    append: (request: Request, respond: Respond) => void,
    answered: (appended: Appended) => Response,
    sink: ProduceSink<Response>,
  ) {
    this.#windowMax = windowMax;
    this.#append = append;
    this.#answered = answered;
    this.#sink = sink;
  }

  /** Appends a request. False: the window is full, push no more until the sink's `resume`. */
  push(request: Request): boolean {
    if (this.#hasEnded || this.#isFailing) return true;
    const slot: Slot = { answer: null };
    this.#slots.push(slot);
    this.#append(request, (answer) => {
      slot.answer = answer;
      this.#release();
    });
    this.#isFull = this.#slots.length >= this.#windowMax;
    return !this.#isFull;
  }

  /** Ends the stream with `fault` once all earlier requests are answered. Takes no more. */
  pushFault(fault: Fault): void {
    if (this.#isFailing) return;
    this.#isFailing = true;
    this.#slots.push({ answer: fault });
    this.#release();
  }

  /** The client has sent its last request. */
  finish(): void {
    this.#isFinished = true;
    this.#release();
  }

  /** The sink accepts responses again. */
  drained(): void {
    this.#isBlocked = false;
    this.#release();
  }

  /** The client is gone: no more responses. Appends in flight continue. */
  abandon(): void {
    this.#hasEnded = true;
    this.#slots.length = 0;
  }

  #release(): void {
    while (!this.#hasEnded && !this.#isBlocked) {
      const answer = this.#slots[0]?.answer ?? null;
      if (answer === null) break;
      this.#slots.shift();
      if (isFault(answer)) this.#end(answer);
      else this.#isBlocked = !this.#sink.produced(this.#answered(answer));
    }
    if (this.#hasEnded) return;
    if (this.#isFinished && this.#slots.length === 0) this.#end(null);
    else if (this.#isFull && this.#slots.length <= this.#windowMax / 2) {
      this.#isFull = false;
      this.#sink.resume();
    }
  }

  #end(fault: Fault | null): void {
    this.#hasEnded = true;
    this.#slots.length = 0;
    this.#sink.ended(fault);
  }
}
