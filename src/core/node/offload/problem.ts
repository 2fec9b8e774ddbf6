// What ends a task of offloading.

/** Ends a task. Its message tells an operator why the work does not proceed. */
export class Problem extends Error {}

/** One object is missing, corrupt or wrong. Waiting for the store does not help. */
export class BadObjectProblem extends Problem {
  override readonly name = "BadObject";
}
