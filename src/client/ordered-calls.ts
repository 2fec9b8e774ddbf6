// Calls that change the same thing, one at a time and in the order in which they were made, so that
// a retry of one cannot undo a later one. Of several waiting calls that replace each other, such as
// commits of one cursor, only the last is sent.

import { aborted, onAbort } from "./abort-signals.ts";
import type { Call } from "./calls.ts";
import type { ClientTime } from "./client-time.ts";
import { CairnError, possiblyDone } from "./errors.ts";

/** Makes a call with retries until `deadline`, and reports each failure to `failed`. */
export type Perform = <Result>(
  call: Call<Result>,
  deadline: number,
  failed: (error: CairnError) => void,
) => Promise<Result>;

/** After its deadline a call has this long to report why its last attempt failed. */
const LATE_MS = 50;

const NOT_SENT = "not sent: an earlier call that changes the same took until the deadline";

class Waiting {
  readonly call: Call<unknown>;
  readonly deadline: number;
  readonly #resolve: (result: unknown) => void;
  readonly #reject: (error: unknown) => void;
  isSettled = false;
  /** Whether this call, or a later one that replaces it, was sent. */
  isSent = false;
  /** Called when it is settled. */
  readonly after: (() => void)[] = [];

  constructor(
    call: Call<unknown>,
    deadline: number,
    resolve: (result: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    this.call = call;
    this.deadline = deadline;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  resolve(result: unknown): void {
    if (this.#settle()) this.#resolve(result);
  }

  reject(error: unknown): void {
    if (this.#settle()) this.#reject(error);
  }

  abort(signal: AbortSignal): void {
    this.reject(this.isSent ? possiblyDone(aborted(signal)) : aborted(signal));
  }

  expire(): void {
    const code = "deadline-exceeded";
    const late = this.isSent
      ? possiblyDone(new CairnError(code, "no answer until the deadline"))
      : new CairnError(code, NOT_SENT, { facts: { sent: "no" } });
    this.reject(late);
  }

  #settle(): boolean {
    if (this.isSettled) return false;
    this.isSettled = true;
    for (const act of this.after) act();
    return true;
  }
}

export class OrderedCalls {
  readonly #perform: Perform;
  readonly #time: ClientTime;
  /** The waiting calls, by what they change. */
  readonly #queues = new Map<string, Waiting[]>();

  constructor(perform: Perform, time: ClientTime) {
    this.#perform = perform;
    this.#time = time;
  }

  /** Makes the call after all earlier ones that change the same; gives up after `timeoutMs`. */
  run<Result>(
    changes: string,
    call: Call<Result>,
    { timeoutMs, graceMs }: { readonly timeoutMs: number; readonly graceMs: number },
  ): Promise<Result> {
    return new Promise<unknown>((resolve, reject) => {
      const { signal } = call;
      if (signal?.aborted === true) {
        reject(aborted(signal));
        return;
      }
      const waiting = new Waiting(call, this.#time.now() + timeoutMs, resolve, reject);
      if (signal !== undefined) {
        waiting.after.push(onAbort(signal, () => waiting.abort(signal)));
      }
      const stop = this.#time.alarm?.(timeoutMs + graceMs + LATE_MS, () => waiting.expire());
      if (stop !== undefined) waiting.after.push(stop);
      const queue = this.#queues.get(changes);
      if (queue !== undefined) queue.push(waiting);
      else void this.#work(changes, [waiting]);
    }) as Promise<Result>;
  }

  async #work(changes: string, queue: Waiting[]): Promise<void> {
    this.#queues.set(changes, queue);
    // Calls that are made together are all in the queue before the first is sent.
    await Promise.resolve();
    for (let taken = 0; taken < queue.length;) {
      const end = endOfReplaced(queue, taken);
      const calls = queue.slice(taken, end).filter((waiting) => !this.#isOver(waiting));
      taken = end;
      if (calls.length > 0) await this.#send(calls);
      if (taken > 1000) taken -= queue.splice(0, taken).length;
    }
    this.#queues.delete(changes);
  }

  /** Rejects a call whose deadline has passed before it was sent. */
  #isOver(waiting: Waiting): boolean {
    if (this.#time.now() >= waiting.deadline) waiting.expire();
    return waiting.isSettled;
  }

  /** Sends the last call for all of them; it replaces the others. */
  async #send(calls: Waiting[]): Promise<void> {
    const nobodyWaits = new AbortController();
    let open = calls.length;
    for (const waiting of calls) {
      waiting.isSent = true;
      waiting.after.push(() => {
        open--;
        if (open === 0) nobodyWaits.abort(waiting.call.signal?.reason);
      });
    }
    const failed = (error: CairnError) => {
      for (const waiting of calls) {
        if (this.#time.now() < waiting.deadline) break;
        if (waiting !== calls.at(-1)) waiting.reject(error);
      }
    };
    for (let last = calls.at(-1); last !== undefined; last = calls.at(-1)) {
      try {
        const call = { ...last.call, signal: nobodyWaits.signal };
        const result = await this.#perform(call, last.deadline, failed);
        for (const waiting of calls) waiting.resolve(result);
        return;
      } catch (error) {
        last.reject(error);
        // If the last call is invalid, those that it replaced may still be valid.
        if (!isAboutCall(error)) for (const waiting of calls) waiting.reject(error);
        while (calls.at(-1)?.isSettled === true) calls.pop();
      }
    }
  }
}

function isAboutCall(error: unknown): boolean {
  if (!(error instanceof CairnError)) return false;
  return error.code === "malformed" || error.code === "offset-out-of-range";
}

/** The call at `first`, and those after it as long as each replaces the one before. */
function endOfReplaced(queue: readonly Waiting[], first: number): number {
  let end = first + 1;
  if (queue[first]?.call.replaces === true) {
    while (queue[end]?.call.replaces === true) end++;
  }
  return end;
}
