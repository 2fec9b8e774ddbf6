// Work that can pause, so that a large state or a long request does not block the node.

/** Yields how much work it does, in a unit that its caller knows. */
export type Steps<Result> = Generator<number, Result, void>;

export function withoutPauses<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
