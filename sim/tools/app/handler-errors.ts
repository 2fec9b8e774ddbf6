// Watches the errors that a client library catches for its handlers. The library retries the record or
// makes a dead letter of it, so a failed assertion of the test would otherwise pass.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { EventEmitter } from "node:events";
import { HANDLER_ERRORS } from "../../../src/client/workers/handler-call.ts";
import type { EventLoop } from "../../programs/event-loop.ts";

type Handler = (...args: unknown[]) => unknown;

/** Causes may form a cycle. */
const CAUSES_MAX = 10;

/** Calls `listener` for the workers of Cairn's client and the consumers of kafkajs, until the run ends. */
export function watchHandlerErrors(loop: EventLoop, listener: (error: unknown) => void): void {
  subscribe(HANDLER_ERRORS, listener);
  loop.atEnd(() => unsubscribe(HANDLER_ERRORS, listener));
  for (const name of ["eachMessage", "eachBatch"]) watchKafkajs(loop, name, listener);
}

/**
 * kafkajs reports the errors of handlers only to its log, which a program may turn off. But it stores
 * each handler in an EventEmitter, so a setter there finds it in any copy of kafkajs, even a bundled one.
 */
function watchKafkajs(loop: EventLoop, name: string, listener: (error: unknown) => void): void {
  const failed = (error: unknown): void => {
    // The errors of `heartbeat` pass through the handler during a rebalance.
    if (!/^KafkaJS/.test(Object(error).name) || assertionIn(error) !== null) listener(error);
  };
  Object.defineProperty(EventEmitter.prototype, name, {
    configurable: true,
    set(this: object, handler: unknown) {
      const isOfKafkajs = typeof handler === "function" && "consumerGroup" in this;
      const value = isOfKafkajs ? watched(handler as Handler, failed) : handler;
      Object.defineProperty(this, name, {
        value,
        writable: true,
        enumerable: true,
        configurable: true,
      });
    },
  });
  loop.atEnd(() => Reflect.deleteProperty(EventEmitter.prototype, name));
}

/** It returns the handler's own promise, so the program's steps keep their order. */
function watched(handler: Handler, failed: (error: unknown) => void): Handler {
  return function (this: unknown, ...args) {
    try {
      const result = Promise.resolve(handler.apply(this, args));
      result.catch(failed);
      return result;
    } catch (error) {
      failed(error);
      throw error;
    }
  };
}

/** The error or its cause, if that comes from node:assert, Vitest, Chai or Jest; otherwise null. */
export function assertionIn(error: unknown): object | null {
  let each = Object(error);
  for (let left = CAUSES_MAX; left > 0; left--, each = Object(each.cause))
    if (each.name === "AssertionError" || "matcherResult" in each) return each;
  return null;
}
