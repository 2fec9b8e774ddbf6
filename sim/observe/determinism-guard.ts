// Makes sources of nondeterminism throw during a run: the time of day, randomness and timers. The
// violation then names the code that used them. Browsers have only some of them.

import type { Prng } from "../../src/core/base/prng.ts";

/** The object and the names of each such source. */
const POISONED: readonly (readonly [object | undefined, readonly string[]])[] = [
  [globalThis, ["setTimeout", "setInterval", "setImmediate", "queueMicrotask", "fetch", "Date"]],
  [Math, ["random"]],
  [performance, ["now"]],
  [globalThis.process, ["hrtime", "nextTick", "cwd", "memoryUsage", "cpuUsage", "uptime"]],
  [globalThis.crypto, ["getRandomValues", "randomUUID"]],
];

/** Runs `body` while these sources throw, and restores them afterwards. */
export function withDeterminismGuard<T>(body: () => T): T {
  const restore = poisonGlobals();
  try {
    return body();
  } finally {
    restore();
  }
}

/** Makes these sources throw until the returned function is called. */
export function poisonGlobals(): () => void {
  const restores = POISONED.flatMap(([owner = {}, names]) =>
    names.filter((name) => name in owner).map((name) => poison(owner, name)),
  );
  return () => {
    for (const restore of restores) restore();
  };
}

export function outOfReach(name: string): never {
  throw new Error(`${name} is out of reach inside a simulation: it would differ from run to run`);
}

function poison(owner: object, name: string): () => void {
  const value = function poisoned(): never {
    outOfReach(name);
  };
  if (name === "Date") Object.assign(value, { now: value, parse: value, UTC: value });
  return replaceGlobal(owner, name, value);
}

/** The returned function restores it. */
export function replaceGlobal(owner: object, name: string, value: unknown): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
  return () => {
    if (own === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, own);
  };
}

/** What `crypto.randomUUID` returns in a simulated program. */
export function drawUuid(prng: Prng): string {
  const bytes = Uint8Array.from([4, 2, 2, 2, 6].flatMap((length) => [...prng.bytes(length)]));
  bytes[6] = ((bytes[6] as number) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80;
  return bytes.toHex().replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
