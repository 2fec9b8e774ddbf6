// A long sequence of reads, requests and commits is written as a generator, from top to bottom. Such a
// task yields what it waits for. It is resumed only from its duty's `advance`, never from a callback,
// so it may do whatever a duty may do there.

import { after, type Instant, type Micros, NEVER } from "../base/ids.ts";
import type { NodeContext } from "./context.ts";

interface Wait {
  readonly begin?: (now: Instant, resume: (value: unknown) => void) => void;
  /** After this time the task is resumed with null. */
  readonly timeout?: Micros;
}

export type Task<Value> = Generator<Wait, Value, unknown>;

export type Begin<Value> = (now: Instant, then: (value: Value) => void) => void;

export function* resultOf<Value>(begin: Begin<Value>): Task<Value> {
  return (yield { begin }) as Value;
}

export function* resultWithin<Value>(timeout: Micros, begin: Begin<Value>): Task<Value | null> {
  return (yield { begin, timeout }) as Value | null;
}

export function* pause(timeout: Micros): Task<void> {
  yield { timeout };
}

/** Runs one task at a time. A task that is cancelled is simply never resumed. */
export class TaskRunner {
  readonly #context: Pick<NodeContext, "duties" | "now">;
  #task: Task<void> | null = null;
  #wait: Wait | null = null;
  #value: unknown = null;
  #dueAt: Instant = NEVER;

  constructor(context: Pick<NodeContext, "duties" | "now">) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#dueAt;
  }

  get isIdle(): boolean {
    return this.#task === null;
  }

  /** Replaces the present task. */
  start(now: Instant, task: Task<void>): void {
    this.cancel();
    this.#task = task;
    this.#dueAt = now;
  }

  cancel(): void {
    this.#task = null;
    this.#wait = null;
    this.#value = null;
    this.#dueAt = NEVER;
  }

  advance(now: Instant): void {
    while (this.#task !== null && now >= this.#dueAt) {
      const step = this.#task.next(this.#value);
      if (step.done === true) this.cancel();
      else this.#begin(now, step.value);
    }
  }

  #begin(now: Instant, wait: Wait): void {
    this.#wait = wait;
    this.#value = null;
    this.#dueAt = wait.timeout === undefined ? NEVER : after(now, wait.timeout);
    wait.begin?.(now, (value) => {
      if (this.#wait !== wait) return;
      this.#value = value;
      this.#dueAt = this.#context.now();
      this.#context.duties.wake();
    });
  }
}
