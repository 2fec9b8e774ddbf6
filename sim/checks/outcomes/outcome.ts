// The base of the checkers of what a cluster has to reach once the faults have stopped. None
// of them knows when a node does its work. `outstanding` says what is missing, and the run goes on
// until nothing is, for at most the `settleMs` of its plan.

import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";

export abstract class OutcomeChecker extends Checker {
  protected readonly truth: GroundTruth;

  constructor(truth: GroundTruth) {
    super();
    this.truth = truth;
  }
}
