// What the error of a handler says about its record: that it should come again later, that a dependency
// is out of reach, or that the program lacks a right. A program may wrap errors, so their causes count too.

import { count } from "../arguments.ts";
import { brand } from "../brands.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { findInCauses } from "./error-texts.ts";

/**
 * A handler throws this to say "not now". The worker calls it again with the same record after the
 * delay, which uses up no attempt. Later records of the partition or key wait.
 *
 * ```ts
 * import { RetryLater } from "cairnlog/client";
 *
 * console.log(new RetryLater(30_000).delayMs);
 * ```
 */
export class RetryLater extends Error {
  /** The name of the class. */
  override readonly name = "RetryLater";
  /** How long the record waits. */
  readonly delayMs: number;

  /** `delay` is in milliseconds, or the time of the next call. Throws "malformed" for anything else. */
  constructor(delay: number | Date, options?: ErrorOptions) {
    const ms = delay instanceof Date ? Math.max(0, delay.getTime() - Date.now()) : delay;
    const delayMs = count("RetryLater: delay", typeof ms === "number" ? Math.ceil(ms) : ms);
    super(`the handler has asked for a pause of ${delayMs} ms`, options);
    this.delayMs = delayMs;
  }
}

brand(RetryLater, "RetryLater");

/** The codes of sockets, DNS and `fetch`. ENOTFOUND is missing, because a record may name a wrong host. */
const UNREACHABLE: ReadonlySet<unknown> = new Set([
  "ECONNREFUSED",
  "ECONNRESET",
  "EPIPE",
  "ETIMEDOUT",
  "EAI_AGAIN",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "ENETDOWN",
  "ENETUNREACH",
  "UND_ERR_SOCKET",
  "UND_ERR_CONNECT_TIMEOUT",
  "UND_ERR_HEADERS_TIMEOUT",
  "UND_ERR_BODY_TIMEOUT",
]);

export function findRetryLater(error: unknown): RetryLater | undefined {
  return findInCauses(error, (each) => each instanceof RetryLater) as RetryLater | undefined;
}

/** Returns the error, or its cause, that says that a dependency cannot be reached. */
export function findUnreachable(error: unknown): unknown {
  return findInCauses(error, (each) => {
    if (!(each instanceof CairnError)) return UNREACHABLE.has((each as { code: unknown }).code);
    // The program cancels calls itself, and a handler may time out because of its record.
    if (each.code === "cancelled" || each.facts["abandoned"] !== undefined) return false;
    return remedyOf(each) === "retry" || remedyOf(each) === "retry-if-idempotent";
  });
}

/** Whether the cluster has refused the program itself. */
export function isMissingRight(error: unknown): boolean {
  const isRefusal = (each: unknown) =>
    each instanceof CairnError && ["permission-denied", "unauthenticated"].includes(each.code);
  return findInCauses(error, isRefusal) !== undefined;
}
