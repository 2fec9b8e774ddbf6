// Work on a checkpoint that can pause, so that a large state does not block the node.

/** Yields how many bytes it has encoded since it last yielded. */
export type Steps<Result> = Generator<number, Result, void>;

export function withoutPauses<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
