// One life of a process of the user's program. JavaScript cannot stop a running function from
// outside, but the function only continues when a timer or a message wakes it. So a frozen process
// gets those late, and a crashed one never: not even its `finally` blocks run.

import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter } from "node:events";

import type { EventLoop } from "../../programs/event-loop.ts";
import type { Line } from "../../programs/sim-channel.ts";
import type { AppPoint } from "./app-plan.ts";
import { pointBefore } from "./requests.ts";

/** The process whose code is running, or for which a server works. */
export const CURRENT: AsyncLocalStorage<Process | undefined> = new AsyncLocalStorage();

/** Passes tasks on in order, or holds them back. */
class Gate {
  readonly #loop: EventLoop;
  readonly #held: (() => void)[] = [];
  #closings = 0;

  constructor(loop: EventLoop) {
    this.#loop = loop;
  }

  get isOpen(): boolean {
    return this.#closings === 0;
  }

  pass(task: () => void): void {
    if (this.isOpen && this.#held.length === 0) task();
    else this.#held.push(task);
  }

  /** Returns the function that opens it again. */
  close(): () => void {
    this.#closings++;
    return () => {
      this.#closings--;
      this.#release();
    };
  }

  /** Each task gets an event of its own, so that promises settle in between. */
  #release(): void {
    this.#loop.after(0, () => {
      if (!this.isOpen || this.#held.length === 0) return;
      this.#held.shift()?.();
      this.#release();
    });
  }
}

export interface ProcessPorts {
  readonly loop: EventLoop;
  /** A fault may strike the process before this returns. */
  reached(process: Process, point: AppPoint, mark?: string): void;
  /** A timer's callback or another listener has thrown. */
  threw(process: Process, error: unknown): void;
}

export class Process implements Line {
  cutUntil = 0;
  brokenUntil = 0;
  /** A fault has outlasted its timeouts, so its clients may give up. */
  isOutlasted = false;
  readonly name: string;
  readonly everything: Gate;
  readonly answers: Gate;
  /** Has what the program has given to `process.on`. */
  readonly events: EventEmitter = new EventEmitter();
  readonly crashHooks: Set<() => unknown> = new Set();
  readonly #ports: ProcessPorts;
  #isDead = false;

  constructor(name: string, ports: ProcessPorts) {
    this.name = name;
    this.#ports = ports;
    this.everything = new Gate(ports.loop);
    this.answers = new Gate(ports.loop);
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  run(task: () => void): void {
    this.everything.pass(() => {
      try {
        if (!this.#isDead) CURRENT.run(this, task);
      } catch (error) {
        this.#ports.threw(this, error);
      }
    });
  }

  /** Runs `task` after whatever fault is aimed at this point. */
  pass(point: AppPoint | null, task: () => void, mark?: string): void {
    if (point !== null) this.reach(point, mark);
    this.run(task);
  }

  reach(point: AppPoint, mark?: string): void {
    if (!this.#isDead && this.everything.isOpen) this.#ports.reached(this, point, mark);
  }

  send(request: string | number | null, task: () => void): void {
    this.pass(pointBefore(request), task);
  }

  receive(task: () => void): void {
    this.answers.pass(() => this.run(task));
  }

  /** Settles with its hooks. They stand for other computers, so they run outside the process. */
  async kill(): Promise<void> {
    this.#isDead = true;
    const hooks = [...this.crashHooks].reverse();
    this.crashHooks.clear();
    await CURRENT.run(undefined, () => Promise.all(hooks.map(async (hook) => hook())));
  }
}
