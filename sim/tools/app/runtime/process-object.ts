// The global `process` as a simulated process sees it. Its listeners, warnings, exit and unhandled
// rejections are its own, and none of them reaches the real process.

import { EventEmitter } from "node:events";
import { runInThisContext } from "node:vm";

import type { EventLoop } from "../../../programs/event-loop.ts";
import { type AppProcess, CURRENT } from "../process.ts";

export interface ProcessEvents {
  warned(process: AppProcess | undefined, warning: Error & { code?: string }): void;
  rejected(process: AppProcess | undefined, reason: unknown): void;
  /** Returns whether anybody listens. */
  signals(from: AppProcess | undefined, name: string, args: readonly unknown[]): boolean;
  exits(process: AppProcess | undefined, code: number): void;
}

/** Jest gives its tests a copy of `process`, on which Node.js emits nothing. */
const realProcess: NodeJS.Process & { _tickCallback(): void } = runInThisContext("process");
const { cwd } = process;
/** Constants, because the real figures would differ from run to run. */
const MEMORY: NodeJS.MemoryUsage = {
  rss: 2 ** 26,
  heapTotal: 2 ** 25,
  heapUsed: 2 ** 24,
  external: 0,
  arrayBuffers: 0,
};

const LISTENER_METHODS = [
  "on",
  "once",
  "addListener",
  "prependListener",
  "prependOnceListener",
  "off",
  "removeListener",
  "removeAllListeners",
  "listeners",
  "listenerCount",
  "getMaxListeners",
  "setMaxListeners",
] as const;

/** Call it inside the run, whose end restores everything. */
export function provideProcess(loop: EventLoop, events: ProcessEvents): void {
  for (const name of LISTENER_METHODS) {
    loop.replace(process, name, (...args: unknown[]) => {
      const own = CURRENT.getStore()?.events ?? new EventEmitter();
      const result = Reflect.apply(own[name], own, args);
      return result === own ? process : result;
    });
  }
  loop.replace(process, "cwd", cwd);
  const memoryUsage = Object.assign(() => ({ ...MEMORY }), { rss: () => MEMORY.rss });
  loop.replace(process, "memoryUsage", memoryUsage);
  loop.replace(process, "cpuUsage", () => ({ user: 0, system: 0 }));
  loop.replace(process, "exit", (code = 0) => {
    events.exits(CURRENT.getStore(), Number(code));
    throw new Error(`process.exit(${code})`);
  });
  loop.replace(
    process,
    "emitWarning",
    (given: string | Error, options?: unknown, code?: string) => {
      const facts = typeof options === "object" ? options : { code };
      const warning = typeof given === "string" ? Object.assign(new Error(given), facts) : given;
      events.warned(CURRENT.getStore(), warning);
    },
  );

  const { kill } = process;
  loop.replace(process, "kill", (pid: number, signal = "SIGTERM") => {
    if (pid !== process.pid) return kill(pid, signal);
    if (events.signals(CURRENT.getStore(), signal, [signal])) return true;
    throw new Error(`process.kill: no simulated process listens to ${signal}`);
  });
  for (const owner of new Set([process, realProcess])) {
    loop.replace(owner, "emit", (name: string, ...args: unknown[]) => {
      // Unless this is true, Node.js warns of a rejection that was handled late.
      if (name === "rejectionHandled") return true;
      if (name !== "unhandledRejection") return events.signals(CURRENT.getStore(), name, args);
      events.rejected(CURRENT.getStore(), args[0]);
      return true;
    });
  }
  // Node.js looks for unhandled rejections only when no tick is queued, which never happens in a
  // run. No documented function makes it look.
  loop.whenSettled = () => realProcess._tickCallback();
}
