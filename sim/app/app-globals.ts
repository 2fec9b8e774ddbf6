// Timers, clocks and randomness for a user's program. @sinonjs/fake-timers imitates those of
// Node.js, and the run's event loop advances them. Each timer belongs to the process that set it.

import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import { promisify } from "node:util";
import FakeTimers, { type Clock } from "@sinonjs/fake-timers";

import { replaceGlobal } from "../observe/determinism-guard.ts";
import type { EventLoop } from "../programs/event-loop.ts";
import { CURRENT } from "./process.ts";

type Task = (...args: unknown[]) => void;

/**
 * PERF: a timer with a negative delay is this late. Each connection of kafkajs 2.2.4 sets one after
 * the other for ever, which would be most of a run's events.
 */
const OVERDUE_MS = 20;

/** Call it inside the run, whose end restores everything. */
export function provideGlobals(loop: EventLoop): void {
  loop.atEnd(syncBuiltinESMExports);
  const clock = FakeTimers.install({ now: Date.now(), toNotFake: ["nextTick", "queueMicrotask"] });
  loop.atEnd(() => clock.uninstall());
  const tick = (): void => {
    clock.tick(1);
    loop.after(1000, tick);
  };
  loop.after(1000, tick);
  bindToProcesses(clock, loop);

  const provide = (owner: object, name: string, value: unknown) =>
    loop.atEnd(replaceGlobal(owner, name, value));
  const soon = (task: Task, ...args: unknown[]) => void Promise.resolve().then(() => task(...args));
  provide(globalThis, "queueMicrotask", soon);
  provide(process, "nextTick", soon);
  provide(AbortSignal, "timeout", timeout);
  provide(crypto, "getRandomValues", fillRandomly);
  provide(nodeCrypto, "randomUUID", crypto.randomUUID);
  syncBuiltinESMExports();
}

/** A timer rings in an event of its own, as in Node.js, and only while its process runs. */
function bindToProcesses(clock: Clock, loop: EventLoop): void {
  /** A timer can be cleared after it is due and before it rings. */
  const cleared = new Set<number>();
  const bound =
    (set: Clock["setTimeout"]) =>
    (task: Task, ms = 0, ...args: unknown[]) => {
      const owner = CURRENT.getStore();
      const ring = () => cleared.has(Number(timer)) || task(...args);
      const due = () => loop.after(0, owner === undefined ? ring : () => owner.run(ring));
      const timer: unknown = set(due, ms < 0 ? OVERDUE_MS : Math.max(1, ms));
      return timer;
    };
  const { clearTimeout: remove } = clock;
  const clear: typeof remove = (timer) => {
    cleared.add(Number(timer));
    remove(timer);
  };
  const methods = {
    setTimeout: bound(clock.setTimeout),
    setInterval: bound(clock.setInterval),
    setImmediate: (task: Task, ...args: unknown[]) => setTimeout(task, 0, ...args),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
  // The library keeps what it needs to uninstall a method in that method's properties.
  for (const [name, method] of Object.entries(methods))
    Reflect.set(clock, name, Object.assign(method, Reflect.get(clock, name)));
  for (const name of ["setTimeout", "setImmediate"] as const)
    Reflect.set(globalThis[name], promisify.custom, timers[name]);
}

function fillRandomly(view: ArrayBufferView): ArrayBufferView {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let at = 0; at < bytes.length; at++) bytes[at] = Math.random() * 256;
  return view;
}

function timeout(ms: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(
    () => controller.abort(new DOMException("The operation timed out", "TimeoutError")),
    ms,
  );
  return controller.signal;
}
