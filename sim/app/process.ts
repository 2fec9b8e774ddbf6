// One life of a process of the user's program. JavaScript cannot stop a running function from
// outside, but the function only continues when a timer or a message wakes it. So a frozen process
// gets those late, and a crashed one never: not even its `finally` blocks run.

import { AsyncLocalStorage } from "node:async_hooks";

import type { Line } from "../programs/sim-channel.ts";

/** The process whose code is running. */
export const CURRENT: AsyncLocalStorage<Process> = new AsyncLocalStorage();

/** Passes tasks on in order, or holds them back. */
class Gate {
  #closings = 0;
  readonly #held: (() => void)[] = [];

  pass(task: () => void): void {
    if (this.#closings === 0) task();
    else this.#held.push(task);
  }

  /** Returns the function that opens it again. */
  close(): () => void {
    this.#closings++;
    return () => {
      this.#closings--;
      for (const task of this.#held.splice(0)) this.pass(task);
    };
  }
}

export class Process implements Line {
  cutUntil = 0;
  readonly name: string;
  readonly everything = new Gate();
  readonly answers = new Gate();

  constructor(name: string) {
    this.name = name;
  }

  run(task: () => void): void {
    this.everything.pass(() => CURRENT.run(this, task));
  }

  receive(task: () => void): void {
    this.answers.pass(() => this.run(task));
  }
}
