// Makes a `consume` loop a task of its client, so that `close` lets it finish its batch and leave its group.

import { abortWith } from "../abort-signals.ts";
import { type ClientTask, enterStep, type OpenTasks, type TaskStep } from "../open-tasks.ts";

/** The member of the group that a loop is. */
export interface LoopMember {
  readonly left: Promise<void>;
  leave(): Promise<void>;
}

/** Enters a step when its value is read. PERF: a class, so that the getter is shared; see lost-signal.ts. */
class MarkingResult<Batch> implements IteratorYieldResult<Batch> {
  readonly done = false;
  readonly #batch: Batch;
  readonly #step: TaskStep;

  constructor(batch: Batch, step: TaskStep) {
    this.#batch = batch;
    this.#step = step;
  }

  get value(): Batch {
    enterStep(this.#step);
    return this.#batch;
  }
}

export class ClosableLoop implements ClientTask {
  readonly kind = "loop";
  readonly #tasks: OpenTasks;
  readonly #stop = new AbortController();
  #member: LoopMember | null = null;

  constructor(tasks: OpenTasks) {
    this.#tasks = tasks;
  }

  /** Returns a signal that is aborted with `given`, and by `close`. */
  begin(given: AbortSignal): AbortSignal {
    this.#tasks.assertAdmits(this.kind);
    abortWith(given, this.#stop);
    return this.#stop.signal;
  }

  joined(member: LoopMember): void {
    this.#member = member;
    void member.left.then(this.#tasks.add(this));
  }

  stop(closed: unknown): void {
    this.#stop.abort(closed);
  }

  giveUp(): void {
    void this.#member?.leave();
  }

  /**
   * Marks the loop's body, so that a `close` in it does not wait for itself. The body is no callback, but
   * `for await` reads each `value` in the body's own asynchronous context.
   */
  markBody<Batch>(batches: AsyncGenerator<Batch, void, undefined>): typeof batches {
    const next = batches.next.bind(batches);
    let body = { isOver: true };
    batches.next = async () => {
      body.isOver = true;
      const result = await next();
      if (result.done === true) return result;
      body = { isOver: false };
      return new MarkingResult(result.value, { task: this, run: body });
    };
    return batches;
  }
}
