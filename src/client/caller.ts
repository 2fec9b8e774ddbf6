// Makes the calls of a client other than appends and reads: chooses a server, and retries what is
// safe to retry.

import { aborted, hasTimedOut, isAborted, unlessAborted, within } from "./abort-signals.ts";
import type { Call } from "./calls.ts";
import type { ClientTime } from "./client-time.ts";
import type { ClientSettings } from "./connect-options.ts";
import type { Channel } from "./connection/channel.ts";
import type { Route, Routes } from "./connection/routes.ts";
import {
  CairnError,
  callSite,
  errorFor,
  mayBeDone,
  possiblyDone,
  remedyOf,
  unknownOutcome,
} from "./errors.ts";
import { OrderedCalls } from "./ordered-calls.ts";

/** The options that every call takes. */
export interface CallOptions {
  /** Aborting it makes the call reject with "cancelled". */
  readonly signal?: AbortSignal;
}

/**
 * With fewer calls waiting, each remembers the line that it was called from. Later ones name it
 * only if the program awaits them.
 */
export const CALL_SITES_MAX = 4;
const LAST_CALL_MS = 1000;

/** How `retry` repeats a call. */
interface Attempts {
  readonly isRepeatable?: boolean;
  readonly isRead?: boolean;
  readonly deadline?: number;
  readonly failed?: (error: CairnError) => void;
}

export class RetryingCaller {
  readonly routes: Routes;
  readonly settings: ClientSettings;
  readonly #time: ClientTime;
  readonly #ordered: OrderedCalls;
  /** Calls other than appends that have not settled. */
  #open = 0;

  constructor(routes: Routes, settings: ClientSettings, time: ClientTime) {
    this.routes = routes;
    this.settings = settings;
    this.#time = time;
    this.#ordered = new OrderedCalls(
      (call, deadline, failed) => this.#perform(call, { deadline, failed }),
      time,
    );
  }

  async call<Result>(call: Call<Result>): Promise<Result> {
    const site = this.#open < CALL_SITES_MAX ? callSite() : null;
    this.#open++;
    try {
      if (call.changes === undefined) return await this.#perform(call, {});
      return await this.#ordered.run(call.changes, call, this.settings);
    } catch (error) {
      throw errorFor(site, error);
    } finally {
      this.#open--;
    }
  }

  /** Makes one attempt at each call, on a connection to the leader that outlasts `close`. */
  sendLast(calls: readonly Call<void>[]): void {
    const channel = calls.length > 0 ? this.routes.spareToLeader() : null;
    if (channel === null) return;
    const attempts = calls.map(async ({ attempt }) => attempt(channel, LAST_CALL_MS));
    void within(LAST_CALL_MS, undefined, (late) =>
      unlessAborted(Promise.allSettled(attempts), late),
    )
      .catch(() => undefined)
      .then(() => channel.close());
  }

  #perform<Result>(call: Call<Result>, attempts: Attempts): Promise<Result> {
    const { leader, signal, isRead = false, isRepeatable, attempt } = call;
    const route = leader ? this.routes.toLeader() : this.routes.toAny();
    const attemptThere = async (channel: Channel, timeoutMs: number) => {
      const result = await attempt(channel, timeoutMs, signal);
      if (leader && !isRead) this.routes.succeeded(channel);
      return result;
    };
    return this.retry(route, signal, attemptThere, { ...attempts, isRead, isRepeatable });
  }

  /**
   * Retries after failures that may be temporary. A call that is not repeatable is retried only if
   * it was certainly not carried out.
   */
  async retry<Result>(
    route: Route,
    signal: AbortSignal | undefined,
    attempt: (channel: Channel, timeoutMs: number) => Promise<Result>,
    { isRepeatable = true, isRead = true, deadline: given, failed }: Attempts = {},
  ): Promise<Result> {
    const { timeoutMs, graceMs, attemptTimeoutMs } = this.settings;
    const deadline = given ?? this.#time.now() + timeoutMs;
    const leftMs = () => {
      const attemptMs = attemptTimeoutMs * route.timeoutFactor();
      return Math.max(1, Math.min(attemptMs, deadline + graceMs - this.#time.now()));
    };
    let isOutcomeUnknown = false;
    const cancelled = () => {
      const error = aborted(signal as AbortSignal);
      return isOutcomeUnknown ? possiblyDone(error) : error;
    };
    const isOver = () => this.#time.now() >= deadline;
    for (let isFirst = true; ; isFirst = false) {
      if (isAborted(signal)) throw cancelled();
      try {
        await this.routes.checked(leftMs(), signal);
        return await attempt(route.next(), leftMs());
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (isFirst && (isOver() || hasTimedOut(signal))) route.timedOut();
        const remedy = remedyOf(error);
        isOutcomeUnknown ||= !isRead && mayBeDone(error);
        if (remedy === "give-up") throw isOutcomeUnknown ? possiblyDone(error) : error;
        if (isAborted(signal)) throw cancelled();
        if (remedy === "retry-if-idempotent" && !isRepeatable) throw unknownOutcome(error);
        failed?.(isOutcomeUnknown ? possiblyDone(error) : error);
        if (!isOver()) {
          await unlessAborted(route.failed(error, leftMs()), signal).catch((failure) => {
            throw isAborted(signal) ? cancelled() : failure;
          });
        }
        if (!isOver()) continue;
        const reason = this.routes.explained(error);
        throw isOutcomeUnknown ? possiblyDone(reason) : reason;
      }
    }
  }
}
