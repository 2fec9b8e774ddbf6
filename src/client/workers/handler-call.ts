// One call of a worker's handler. Each call ends: JavaScript cannot stop a function, so one that takes
// too long is abandoned. Its signal `lost` is aborted, and so is its transaction. When a call has
// ended, it is certain whether a transaction has committed its record.

import { channel } from "node:diagnostics_channel";
import { isThenable } from "../arguments.ts";
import { CairnError } from "../errors.ts";
import { type ClaimOutcome, claimable, type OffsetCommit } from "../groups/claims.ts";
import type { MemberClock } from "../groups/member-ports.ts";

/** This channel gets all that handlers throw. The simulator looks there for failed assertions. */
export const HANDLER_ERRORS = "cairnlog:handler-errors";
const handlerErrors = channel(HANDLER_ERRORS);

export interface HandlerFailure {
  readonly error: unknown;
}

export class HandlerCall {
  /** The partition was lost or had to be handed over, so the record may not be to blame. */
  isInterrupted = false;
  /** Set while an abandoned function goes on. Resolves when it ends. */
  overrun: Promise<void> | null = null;
  readonly #clock: MemberClock;
  readonly #timeoutMs: number;
  readonly #claim: () => OffsetCommit;
  /** PERF: it is made on first use, because an AbortSignal is costly. */
  #lost: AbortController | null = null;
  #abortion: { readonly reason: unknown } | null = null;
  #mayClaim = true;
  #isOver = false;
  #transaction: { readonly abort: AbortController; readonly ended: Promise<void> } | null = null;
  /** Set if the last transaction did not commit. That fails the call, whatever the handler has caught. */
  #uncommitted: HandlerFailure | null = null;
  #abandon: ((limit: string) => void) | null = null;

  constructor(clock: MemberClock, timeoutMs: number, claim: () => OffsetCommit) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#claim = claim;
  }

  get lost(): AbortSignal {
    if (this.#lost === null) {
      this.#lost = new AbortController();
      claimable.set(this.#lost.signal, () => this.#watchedClaim());
      if (this.#abortion !== null) this.#lost.abort(this.#abortion.reason);
    }
    return this.#lost.signal;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** A handler that looks at `lost` may return without having finished its record. */
  get mayHaveQuit(): boolean {
    return this.#lost?.signal.aborted === true;
  }

  throwIfAborted(): void {
    if (this.#abortion !== null) this.lost.throwIfAborted();
  }

  /** Returns null if `handle` has succeeded, and so has its last transaction, awaited or not. */
  async run(handle: () => unknown): Promise<HandlerFailure | null> {
    try {
      const result = handle();
      if (isThenable(result)) await this.inTime("the handler", result);
      this.#mayClaim = false;
      if (this.#transaction !== null)
        await this.inTime("the handler's transaction", this.#transaction.ended);
      return this.#uncommitted;
    } catch (error) {
      handlerErrors.publish(error);
      this.#mayClaim = false;
      this.#transaction?.abort.abort(error);
      await this.#transaction?.ended;
      return { error };
    } finally {
      this.#isOver = true;
    }
  }

  partitionLost(): void {
    this.isInterrupted = true;
    this.#abort(undefined);
  }

  /** Abandons the call, because it has exceeded a `limit` for which its record is not to blame. */
  interrupt(limit: string): void {
    this.isInterrupted = true;
    this.#abandon?.(limit);
  }

  /** Settles like a promise of the program, or abandons it after the timeout. */
  inTime<Result>(what: string, promise: PromiseLike<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const end = () => {
        cancel();
        if (this.#abandon === abandon) this.#abandon = null;
      };
      const fail = (error: unknown) => {
        end();
        reject(error);
      };
      const abandon = (limit: string) => {
        const message = `${what} has not ended within ${limit}`;
        const error = new CairnError("deadline-exceeded", message, { facts: { abandoned: what } });
        this.#mayClaim = false;
        this.overrun = Promise.allSettled([promise]).then(([late]) => {
          this.overrun = null;
          if (late.status === "rejected") handlerErrors.publish(late.reason);
        });
        fail(error);
        this.#abort(error);
      };
      const ms = this.#timeoutMs;
      const cancel = this.#clock.alarm(ms, () => abandon(`batchTimeoutMs, ${ms} ms`));
      this.#abandon = abandon;
      Promise.resolve(promise).then((result) => {
        end();
        resolve(result);
      }, fail);
    });
  }

  #abort(reason: unknown): void {
    if (this.#isOver) return;
    this.#abortion ??= { reason };
    this.#lost?.abort(reason);
  }

  #watchedClaim(): OffsetCommit {
    if (!this.#mayClaim) {
      const what = "transaction: consumes: this call of the handler has ended or timed out";
      throw new CairnError("transaction-state", what);
    }
    const claim = this.#claim();
    const abort = new AbortController();
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    this.#transaction = { abort, ended };
    const settle = (outcome: ClaimOutcome, error?: unknown) => {
      claim.settle(outcome);
      this.#transaction = null;
      this.#uncommitted = outcome === "committed" ? null : { error };
      end();
    };
    return { ...claim, abort, settle };
  }
}
