// The workers, `consume` loops and transactions of a client that have not ended, for `close`.
//
// The program may call `close` from within one of them, which then cannot end before `close` does. The
// asynchronous context tells which task that is.

import { AsyncLocalStorage } from "node:async_hooks";
import type { CairnError } from "./errors.ts";

export interface ClientTask {
  readonly kind: "worker" | "loop" | "transaction";
  /** Asks it to end after its current work. */
  stop?(closed: CairnError): void;
  /** Makes it end without waiting for the program's code. */
  giveUp(closed: CairnError): void;
}

/** A piece of the program's code that a task waits for: a handler, a loop's body, a transaction's function. */
export interface TaskStep {
  readonly task: ClientTask;
  /** A timer that the code has set keeps the context, but no longer holds up the task. */
  readonly run: { readonly isOver: boolean };
}

const context = new AsyncLocalStorage<readonly TaskStep[]>();

const findSteps = (): TaskStep[] => context.getStore()?.filter(({ run }) => !run.isOver) ?? [];

export function runStep<Result>(step: TaskStep, code: () => Result): Result {
  return context.run([...findSteps(), step], code);
}

/** As `runStep`, for the rest of the caller's own function. */
export function enterStep(step: TaskStep): void {
  context.enterWith([...findSteps(), step]);
}

export class OpenTasks {
  readonly #open = new Set<ClientTask>();
  /** The tasks in which a handler has called `close`. No such call waits for them. */
  readonly #closing = new WeakSet<ClientTask>();
  #closed: CairnError | null = null;
  #changed = Promise.withResolvers<void>();

  get hasOpen(): boolean {
    return this.#open.size > 0;
  }

  /** Throws "closed" once `close` was called. Only the tasks that it waits for may still begin a transaction. */
  assertAdmits(kind: ClientTask["kind"]): void {
    if (this.#closed === null) return;
    if (kind !== "transaction" || this.#findCallers().length === 0) throw this.#closed;
  }

  /** Returns the function to call when the task has ended. */
  add(task: ClientTask): () => void {
    this.#open.add(task);
    return () => {
      this.#open.delete(task);
      if (this.#closed !== null) this.#announce();
    };
  }

  /**
   * Stops all tasks, and returns whether the caller is a worker's handler. Any other task of the caller is
   * given up at once, as if the program had left it.
   */
  stop(closed: CairnError): boolean {
    this.#closed = closed;
    const callers = this.#findCallers();
    const isHandler = callers.some(({ kind }) => kind === "worker");
    for (const task of this.#open) task.stop?.(closed);
    for (const task of callers)
      if (isHandler) this.#closing.add(task);
      else task.giveUp(closed);
    this.#announce();
    return isHandler;
  }

  /** Resolves when the tasks have ended that this caller can wait for. */
  async ended(isHandler: boolean): Promise<void> {
    while (this.#findAwaited(isHandler).length > 0) await this.#changed.promise;
  }

  /** Gives up the tasks that `ended` waits for, and returns them. */
  giveUp(closed: CairnError, isHandler: boolean): readonly ClientTask[] {
    const late = this.#findAwaited(isHandler);
    for (const task of late) task.giveUp(closed);
    return late;
  }

  /** Runs code as if no task had called it. */
  outside<Result>(code: () => Result): Result {
    return context.run([], code);
  }

  #findCallers(): ClientTask[] {
    return findSteps().flatMap(({ task }) => (this.#open.has(task) ? task : []));
  }

  #findAwaited(isHandler: boolean): ClientTask[] {
    return [...this.#open].filter((task) => !(isHandler && this.#closing.has(task)));
  }

  #announce(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
