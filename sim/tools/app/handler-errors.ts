// Watches the errors that a client library catches for its handlers. The library retries the record or
// makes a dead letter of it, so a failed assertion of the test would otherwise pass.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { HANDLER_ERRORS } from "../../../src/client/workers/handler-call.ts";
import type { EventLoop } from "../../programs/event-loop.ts";

/** Causes may form a cycle. */
const CAUSES_MAX = 10;

/** Calls `listener` for the workers of Cairn's client, until the run ends. */
export function watchHandlerErrors(loop: EventLoop, listener: (error: unknown) => void): void {
  subscribe(HANDLER_ERRORS, listener);
  loop.atEnd(() => unsubscribe(HANDLER_ERRORS, listener));
}

/** The error or its cause, if that comes from node:assert, Vitest, Chai or Jest; otherwise null. */
export function assertionIn(error: unknown): object | null {
  let each = Object(error);
  for (let left = CAUSES_MAX; left > 0; left--, each = Object(each.cause))
    if (each.name === "AssertionError" || "matcherResult" in each) return each;
  return null;
}
