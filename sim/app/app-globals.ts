// The rest of Node's timers and clocks for a user's program, built on those of the run's event loop
// (sim/programs/event-loop.ts). Each timer belongs to the process that has set it.

import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";

import { replaceGlobal } from "../observe/determinism-guard.ts";
import { CURRENT } from "./process.ts";

type Task = (...args: unknown[]) => void;

const RealDate = Date;
/**
 * PERF: a timer with a negative delay is this late. Each connection of kafkajs 2.2.4 sets one after
 * the other for ever, which would be most of a run's events.
 */
const OVERDUE_MS = 20;

/**
 * Call it inside the run, whose end restores the globals. The returned function restores the
 * modules of Node.js.
 */
export function provideGlobals(): () => void {
  for (const name of ["setTimeout", "setInterval"] as const) {
    const set = globalThis[name];
    replaceGlobal(globalThis, name, (task: Task, ms?: number, ...args: unknown[]) => {
      const owner = CURRENT.getStore();
      const ring = () => (timer as { isCleared?: boolean }).isCleared || task(...args);
      const delayMs = (ms ?? 0) < 0 ? OVERDUE_MS : ms;
      const timer: object = set(owner === undefined ? ring : () => owner.run(ring), delayMs);
      return timer;
    });
  }
  const soon = (task: Task, ...args: unknown[]) => void Promise.resolve().then(() => task(...args));
  replaceGlobal(globalThis, "queueMicrotask", soon);
  replaceGlobal(process, "nextTick", soon);
  replaceGlobal(globalThis, "setImmediate", (task: Task, ...args: unknown[]) =>
    setTimeout(task, 0, ...args),
  );
  replaceGlobal(process, "hrtime", hrtime);
  replaceGlobal(crypto, "getRandomValues", fillRandomly);
  const { now } = Date;
  const virtualDate = new Proxy(RealDate, {
    construct: (real, args, made) =>
      Reflect.construct(real, args.length > 0 ? args : [now()], made),
    get: (real, key) => (key === "now" ? now : Reflect.get(real, key)),
  });
  replaceGlobal(globalThis, "Date", virtualDate);
  const restores = [
    replaceGlobal(globalThis, "clearImmediate", clearTimeout),
    replaceGlobal(timers, "setTimeout", sleep),
    replaceGlobal(timers, "setImmediate", (value: unknown) => sleep(0, value)),
    replaceGlobal(AbortSignal, "timeout", timeout),
    replaceGlobal(nodeCrypto, "randomUUID", crypto.randomUUID),
  ];
  syncBuiltinESMExports();
  return () => {
    for (const restore of restores) restore();
    syncBuiltinESMExports();
  };
}

function hrtime([seconds, nanos]: [number, number] = [0, 0]): [number, number] {
  const elapsed = Number(hrtime.bigint()) - seconds * 1e9 - nanos;
  return [Math.floor(elapsed / 1e9), elapsed % 1e9];
}
hrtime.bigint = (): bigint => BigInt(Math.round(performance.now() * 1e6));

function fillRandomly(view: ArrayBufferView): ArrayBufferView {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let at = 0; at < bytes.length; at++) bytes[at] = Math.random() * 256;
  return view;
}

function sleep(
  ms: number,
  value?: unknown,
  { signal }: { signal?: AbortSignal } = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(new DOMException("The operation was aborted", "AbortError"));
    if (signal?.aborted === true) abort();
    signal?.addEventListener("abort", abort);
    setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    }, ms);
  });
}

function timeout(ms: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(
    () => controller.abort(new DOMException("The operation timed out", "TimeoutError")),
    ms,
  );
  return controller.signal;
}
