// The event loop of asynchronous code in a run: the client library, the services of the nodes, and
// programs. Their timers are events on the timeline of the run, their clocks show its time, and
// their randomness comes from its seed.
//
// Promises settle only after an event that has called such code, so other events cost nothing.
// Control never returns to the event loop of Node.js, so no other code sees the replaced globals.

import type { Prng } from "../../src/base/prng.ts";
import { outOfReach, poisonGlobals, replaceGlobal } from "../observe/determinism-guard.ts";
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
  readonly #timeline: Timeline;
  readonly #prng: Prng;
  readonly #tasks: (() => void)[] = [];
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

  /** Runs `task` after the current event. */
  soon(task: () => void): void {
    this.#tasks.push(task);
  }

  after(micros: number, task: () => void): void {
    this.#timeline.after(micros, () => this.soon(task));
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
        this.#isRunning = false;
        resolve();
      });
    });
  }

  /** Calls `restore` when the run ends, before those that were added earlier. */
  atEnd(restore: () => void): void {
    this.#restores.unshift(restore);
  }

  /** Replaces timers, clocks and randomness until the returned function is called. */
  install(): () => void {
    this.atEnd(poisonGlobals());
    const provide = (owner: object, name: string, value: (...args: never[]) => unknown) => {
      const guarded = (...args: never[]) => (this.#isRunning ? value(...args) : outOfReach(name));
      this.atEnd(replaceGlobal(owner, name, guarded));
    };
    const clear = (timer?: Timer | null) => {
      if (timer instanceof Timer) timer.isCleared = true;
    };
    provide(globalThis, "setTimeout", (task, ms) => this.#setTimer(task, ms, false));
    provide(globalThis, "setInterval", (task, ms) => this.#setTimer(task, ms, true));
    provide(globalThis, "clearTimeout", clear);
    provide(globalThis, "clearInterval", clear);
    provide(performance, "now", () => this.#timeline.now / 1000);
    provide(Date, "now", () => START_MS + Math.floor(this.#timeline.now / 1000));
    provide(Math, "random", () => this.#prng.uint32() / 2 ** 32);
    provide(crypto, "randomUUID", () => this.#drawUuid());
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

  #drawUuid(): string {
    return [4, 2, 2, 2, 6].map((n) => Buffer.from(this.#prng.bytes(n)).toString("hex")).join("-");
  }
}
