// The event loop of asynchronous code in a run: the client library, the services of the nodes, and
// programs. Their timers are events on the timeline of the run, their clocks show its time, and
// their randomness comes from its seed.
//
// Promises settle only after an event that has called such code, so other events cost nothing.
// Control never returns to the event loop of Node.js, so no other code sees the replaced globals.

import type { Prng } from "../../src/core/base/prng.ts";
import {
  drawUuid,
  outOfReach,
  poisonGlobals,
  replaceGlobal,
} from "../observe/determinism-guard.ts";
import type { Timeline } from "../world/timeline.ts";

const START_MS = Date.UTC(2030, 0);
const { nextTick } = process;

class Timer {
  isCleared = false;

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

export class EventLoop {
  /** Lets a task keep the context of the code that has scheduled it. */
  bind: (task: () => void) => () => void = (task) => task;
  /** Called in a tick of its own whenever the promises have settled. */
  whenSettled: () => void = () => undefined;
  readonly #timeline: Timeline;
  readonly #prng: Prng;
  readonly #tasks: (() => void)[] = [];
  readonly #checks: (() => void)[] = [];
  /** What undoes `install`, latest first. */
  readonly #restores: (() => void)[] = [];
  /** False while nodes and checkers run. The globals throw then, as in any other run. */
  #isRunning = false;

  constructor(timeline: Timeline, prng: Prng) {
    this.#timeline = timeline;
    this.#prng = prng;
  }

  get hasTasks(): boolean {
    return this.#tasks.length > 0;
  }

  /** The microseconds since the run began. */
  get now(): number {
    return this.#timeline.now;
  }

  /** What `Date.now()` returns. */
  get wallMs(): number {
    return START_MS + Math.floor(this.#timeline.now / 1000);
  }

  /** Runs `task` after the current event. */
  soon(task: () => void): void {
    this.#tasks.push(this.bind(task));
  }

  after(micros: number, task: () => void): void {
    const bound = this.bind(task);
    this.#timeline.after(micros, () => void this.#tasks.push(bound));
  }

  /** Calls `check` when an event and its promises have next ended. It must settle no promise itself. */
  afterNextEvent(check: () => void): void {
    this.#checks.push(check);
  }

  /** Calls those checks. They may add tasks. */
  runChecks(): void {
    if (this.#checks.length === 0) return;
    this.#isRunning = true;
    for (const check of this.#checks.splice(0)) check();
    this.#isRunning = false;
  }

  /** Ends the run as a crash. */
  fail(error: unknown): void {
    this.#timeline.after(0, () => {
      throw error;
    });
  }

  /**
   * Runs the tasks, and resolves when no promise can settle without another event. Call it from a
   * microtask: Node.js then runs the next tick only once there are no more microtasks.
   */
  drain(): Promise<void> {
    this.#isRunning = true;
    try {
      for (const task of this.#tasks.splice(0)) task();
    } catch (error) {
      this.fail(error);
    }
    return new Promise((resolve) => {
      nextTick(() => {
        this.whenSettled();
        this.#isRunning = false;
        resolve();
      });
    });
  }

  /** Calls `restore` when the run ends, before those that were added earlier. */
  atEnd(restore: () => void): void {
    this.#restores.unshift(restore);
  }

  /** Replaces a global until the run ends. */
  replace(owner: object, name: string, value: unknown): void {
    this.atEnd(replaceGlobal(owner, name, value));
  }

  /** Replaces timers, clocks and randomness until the returned function is called. */
  install(): () => void {
    this.atEnd(poisonGlobals());
    const provide = (owner: object, name: string, value: (...args: never[]) => unknown) => {
      const guarded = (...args: never[]) => (this.#isRunning ? value(...args) : outOfReach(name));
      this.replace(owner, name, guarded);
    };
    const clear = (timer?: Timer | null) => {
      if (timer instanceof Timer) timer.isCleared = true;
    };
    provide(globalThis, "setTimeout", (task, ms) => this.#setTimer(task, ms, false));
    provide(globalThis, "setInterval", (task, ms) => this.#setTimer(task, ms, true));
    provide(globalThis, "clearTimeout", clear);
    provide(globalThis, "clearInterval", clear);
    provide(performance, "now", () => this.#timeline.now / 1000);
    provide(Date, "now", () => this.wallMs);
    provide(Math, "random", () => this.#prng.uint32() / 2 ** 32);
    provide(crypto, "randomUUID", () => drawUuid(this.#prng));
    provide(process, "emitWarning", () => undefined);
    return () => {
      for (const restore of this.#restores) restore();
    };
  }

  #setTimer(task: () => void, ms: number | undefined, repeats: boolean): Timer {
    const timer = new Timer();
    // As in Node.js, a timer takes at least a millisecond.
    const micros = Math.ceil(Math.max(1, ms ?? 0) * 1000);
    const ring = () => {
      if (timer.isCleared) return;
      if (repeats) this.#timeline.after(micros, ring);
      this.soon(task);
    };
    this.#timeline.after(micros, ring);
    return timer;
  }

  /** Version 4 of RFC 9562. */
}
