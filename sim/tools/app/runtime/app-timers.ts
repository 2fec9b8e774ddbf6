// Timers for a user's program. @sinonjs/fake-timers puts its clock behind all the ways to
// them that Node.js has. The timers themselves are events of the run, so idle time costs nothing,
// and each belongs to the process that set it.

import { AsyncResource } from "node:async_hooks";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import { promisify } from "node:util";
import FakeTimers from "@sinonjs/fake-timers";

import { TIMER_MS_MAX } from "../../../../src/client/client-time.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";
import type { AppPoint } from "../app-plan.ts";
import { CURRENT } from "../process.ts";
import { type ClockReadings, provideClocks } from "./app-clocks.ts";
import { callSiteOf } from "./call-site.ts";

type Task = (...args: unknown[]) => void;

/**
 * PERF: each connection of kafkajs 2.2.4 sets timers for 1970, one after the other for ever. They
 * have nothing to do, and would be most of a run's events.
 */
const ANCIENT_MS = -1e12;
const ANCIENT_DELAY_MS = 1000;
/** A longer timer is a point only if the program has set it, because clients have many timeouts. */
const SHORT_MS_MAX = 1000;

const realClearTimeout = clearTimeout;

/** A Timeout of Node.js. It rings in an event of its own, and only while its process runs. */
class Timer {
  /** The lines of the program that have set it, if the run names them. */
  site: string | undefined;
  readonly #loop: EventLoop;
  readonly #task: () => void;
  readonly #micros: number;
  readonly #repeats: boolean;
  readonly #numbered: Timer[];
  readonly #owner = CURRENT.getStore();
  readonly #isShort: boolean;
  /** Counts the times that it was set. Only the latest rings. */
  #setting = 0;
  #isCleared = false;
  #hasRef = true;

  constructor(loop: EventLoop, task: () => void, ms: number, repeats: boolean, numbered: Timer[]) {
    this.#loop = loop;
    this.#task = task;
    this.#isShort = ms >= ANCIENT_MS && ms <= SHORT_MS_MAX;
    const delayMs = ms >= 1 && ms <= TIMER_MS_MAX ? Math.trunc(ms) : 1;
    this.#micros = 1000 * (ms < ANCIENT_MS ? ANCIENT_DELAY_MS : delayMs);
    this.#repeats = repeats;
    this.#numbered = numbered;
    this.refresh();
  }

  /** Such a timer may stand for a call to a database. The others are the housekeeping of clients. */
  get point(): AppPoint | null {
    if (!this.#hasRef) return null;
    if (!this.#repeats && this.#isShort) return "timer";
    return this.site === undefined ? null : "long-timer";
  }

  refresh(): this {
    const setting = ++this.#setting;
    const isSet = () => !this.#isCleared && setting === this.#setting;
    const ring = () => {
      if (!isSet()) return;
      if (this.#repeats) this.refresh();
      this.#task();
    };
    const clock = this.#owner?.clock ?? null;
    const due = (clock?.micros ?? 0) + this.#micros;
    const check = () => {
      if (!isSet()) return;
      // The clock may have become slower meanwhile.
      if (clock !== null && clock.micros < due)
        this.#loop.after(clock.trueSpan(due - clock.micros), check);
      else if (this.#owner === undefined) ring();
      else this.#owner.pass(this.point, ring, this.site);
    };
    this.#loop.after(clock?.trueSpan(this.#micros) ?? this.#micros, check);
    return this;
  }

  close(): this {
    this.#isCleared = true;
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.toPrimitive](): number {
    return this.#numbered.indexOf(this) + 1 || this.#numbered.push(this);
  }
}

/** Call it inside the run, whose end restores everything. It provides the clocks too. */
export function provideTimers(
  loop: EventLoop,
  { namesSites = false, ...readings }: ClockReadings & { readonly namesSites?: boolean } = {},
): void {
  loop.atEnd(syncBuiltinESMExports);
  const clock = FakeTimers.install({ now: loop.wallMs, toNotFake: ["nextTick", "queueMicrotask"] });
  loop.atEnd(() => clock.uninstall());
  provideClocks(loop, clock, readings);

  const numbered: Timer[] = [];
  const set = (repeats: boolean) =>
    function setTimer(task: Task, ms = 0, ...args: unknown[]): Timer {
      if (typeof task !== "function") throw new TypeError("a timer needs a function");
      const scope = new AsyncResource("Timeout");
      const timer = new Timer(
        loop,
        () => scope.runInAsyncScope(task, undefined, ...args),
        Number(ms),
        repeats,
        numbered,
      );
      const owner = CURRENT.getStore();
      if (owner === undefined || ms < ANCIENT_MS) return timer;
      const isShort = timer.point === "timer";
      if (!isShort || namesSites || owner.hasReturned) timer.site = callSiteOf(setTimer);
      // A process whose own code still waits for something is at work, even if it has returned.
      if (isShort && timer.site !== undefined && owner.hasReturned) owner.noteWork();
      return timer;
    };
  const clear = (timer: Timer | NodeJS.Timeout | number | string) => {
    if (timer instanceof Timer) timer.close();
    // A module that was loaded before the run replaces its timer, as PGlite does.
    else if (typeof timer === "object") realClearTimeout(timer);
    else numbered[Number(timer) - 1]?.close();
  };
  const methods = {
    setTimeout: set(false),
    setInterval: set(true),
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

  const soon = (task: Task, ...args: unknown[]) => void Promise.resolve().then(() => task(...args));
  loop.replace(globalThis, "queueMicrotask", soon);
  loop.replace(process, "nextTick", soon);
  loop.replace(AbortSignal, "timeout", timeout);
  syncBuiltinESMExports();
}

function timeout(ms: number): AbortSignal {
  const controller = new AbortController();
  const reason = () => new DOMException("The operation timed out", "TimeoutError");
  setTimeout(() => controller.abort(reason()), ms).unref();
  return controller.signal;
}
