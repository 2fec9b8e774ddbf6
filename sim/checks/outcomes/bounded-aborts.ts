// Aborted transactions cost no memory for ever: once they are decided, the state keeps only a few
// of their ranges. Whether readers still skip the others is checked in history/transactions.ts.

import { AGEING_LEVEL } from "../../../src/core/base/features.ts";
import { type CheckFinding, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

export class BoundedAborts extends OutcomeChecker {
  outstanding(): CheckFinding | null {
    const { abortedRangesMax = Infinity } = this.stage.plan.options.logSizes ?? {};
    const { featureLevel, transactions, topics } = this.truth.state.latest;
    const { abortedCount } = topics.ranges;
    const mayKeep = featureLevel < AGEING_LEVEL || transactions.openCount > 0;
    if (mayKeep || abortedCount <= abortedRangesMax) return null;
    const first = `the state may keep ${abortedRangesMax} aborted ranges`;
    return violated("aborts-forgotten", first, `it has ${abortedCount}`);
  }
}
