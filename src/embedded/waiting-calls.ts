// The calls of a program that wait for its node. Each ends at its deadline, with its signal, or when
// the node can no longer serve it. PERF: they share one timer, which costs more than a command.

import { onAbort } from "../client/abort-signals.ts";
import { wrong } from "../client/arguments.ts";
import { TIMER_MS_MAX } from "../client/client-time.ts";
import { CairnError } from "../client/errors.ts";

export interface WaitOptions {
  /** Ends the wait with the code "cancelled". */
  readonly signal?: AbortSignal | undefined;
  /** Ends the wait with the code "deadline-exceeded". Default: 30,000. */
  readonly timeoutMs?: number | undefined;
}

const TIMEOUT_MS = 30_000;

export abstract class WaitingCall {
  readonly promise: Promise<unknown>;
  isSettled = false;
  /** The fields that `WaitingCalls` sets. */
  timeoutMs = 0;
  deadlineMs = 0;
  forget: () => void = ignore;
  stopListening: () => void = ignore;
  readonly #resolve: (result: unknown) => void;
  readonly #reject: (error: unknown) => void;

  constructor() {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    this.promise = promise;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  resolve(result: unknown): void {
    this.#settle();
    this.#resolve(result);
  }

  reject(error: unknown): void {
    this.#settle();
    this.#reject(error);
  }

  /** Rejects with `error`, to which it adds how far the call has come. */
  abstract giveUp(error: CairnError): void;

  #settle(): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.stopListening();
    this.forget();
  }
}

function ignore(): void {}

export class WaitingCalls {
  /** PERF: a Set would cost a sixth of a read. Calls that have ended stay here until they are the most. */
  #calls: WaitingCall[] = [];
  #waitingCount = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAtMs = Infinity;
  #refusal: (() => CairnError) | null = null;

  /** False if the call has ended at once. Throws for invalid options. */
  add(call: WaitingCall, { signal, timeoutMs = TIMEOUT_MS }: WaitOptions): boolean {
    if (typeof timeoutMs !== "number" || !(timeoutMs >= 0))
      throw wrong("timeoutMs", "a number of milliseconds", timeoutMs);
    if (this.#refusal !== null) call.giveUp(this.#refusal());
    else if (signal !== undefined) {
      const cancel = () =>
        call.giveUp(new CairnError("cancelled", "aborted", { cause: signal.reason }));
      if (signal.aborted) cancel();
      else call.stopListening = onAbort(signal, cancel);
    }
    if (call.isSettled) return false;
    call.timeoutMs = timeoutMs;
    call.deadlineMs = performance.now() + timeoutMs;
    call.forget = this.#forget;
    if (this.#calls.length > 2 * ++this.#waitingCount) this.#calls = this.#waiting();
    this.#calls.push(call);
    this.#wakeAt(call.deadlineMs);
    return true;
  }

  /** Ends all calls with such an error, and new ones too. Null accepts calls again. */
  refuse(refusal: (() => CairnError) | null): void {
    this.#refusal = refusal;
    if (refusal !== null) for (const call of this.#waiting()) call.giveUp(refusal());
  }

  #waiting(): WaitingCall[] {
    return this.#calls.filter(({ isSettled }) => !isSettled);
  }

  readonly #forget = (): void => {
    if (--this.#waitingCount > 0) return;
    this.#calls = [];
    clearTimeout(this.#timer);
    this.#timerAtMs = Infinity;
  };

  #wakeAt(atMs: number): void {
    if (atMs >= this.#timerAtMs) return;
    clearTimeout(this.#timer);
    this.#timerAtMs = atMs;
    const delayMs = Math.min(Math.max(1, Math.ceil(atMs - performance.now())), TIMER_MS_MAX);
    this.#timer = setTimeout(() => this.#expire(), delayMs);
  }

  #expire(): void {
    const nowMs = performance.now();
    let nextMs = Infinity;
    this.#timerAtMs = Infinity;
    for (const call of this.#waiting()) {
      if (call.deadlineMs > nowMs) nextMs = Math.min(nextMs, call.deadlineMs);
      else call.giveUp(new CairnError("deadline-exceeded", `not done within ${call.timeoutMs} ms`));
    }
    this.#wakeAt(nextMs);
  }
}
