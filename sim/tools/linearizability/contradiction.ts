// Finds the few calls that explain why a key's history is not linearizable.
//
// The culprit is the first call whose end no order gets past. The others are dropped from the latest to
// the earliest, as long as the same call fails, and the model expects nothing new of it. Without
// those two conditions, every read would end up alone, with a value that nobody has written.

import { endTime, type RecordedCall } from "./model.ts";
import { type AnyModel, isSameResult, OrderSearch, type StepBudget } from "./order-search.ts";

export interface ContradictingCalls {
  /** By their starts. */
  readonly calls: readonly RecordedCall[];
  readonly culprit: RecordedCall;
  /** What the model gives for the culprit. Empty if the budget has not sufficed to find out. */
  readonly expected: readonly unknown[];
  /** How many calls of the key are not shown. */
  readonly otherCount: number;
  /** How many earlier calls may be needed too, and the state that one order of them leaves. */
  readonly earlier: { readonly count: number; readonly state: unknown } | null;
}

/** A counter depends on all earlier calls, so the list has to end somewhere. */
const CALLS_MAX = 8;

/** `failed` is the search that has found no order for `history`. */
export function findContradiction(
  model: AnyModel,
  history: readonly RecordedCall[],
  failed: OrderSearch,
  budget: StepBudget,
): ContradictingCalls {
  const { culprit, furthest } = failed;
  const stateBefore = new Map(furthest.order.map(({ call, stateBefore }) => [call, stateBefore]));
  const unplaced = history.filter(
    (call) => call !== culprit && !stateBefore.has(call) && call.start <= endTime(culprit),
  );
  // A call comes after those that it depends on, so dropping from the end breaks no earlier one.
  const rest = [...stateBefore.keys(), ...unplaced];
  const kept = [culprit];
  const search = (count: number): OrderSearch => {
    budget.left -= count;
    return new OrderSearch(model, [...rest.slice(0, count), ...kept], budget, culprit);
  };
  const whole = search(rest.length);
  let expected = whole.run() === false ? whole.expected : [];
  const failsAlike = (count: number): boolean => {
    if (budget.left <= 0) return false;
    const trial = search(count);
    if (trial.run() !== false || trial.culprit !== culprit) return false;
    const isKnown = (result: unknown) => whole.expected.some((each) => isSameResult(each, result));
    if (!trial.expected.every(isKnown)) return false;
    expected = trial.expected;
    return true;
  };
  let stride = 1;
  while (rest.length > 0 && kept.length < CALLS_MAX) {
    const count = Math.max(0, rest.length - stride);
    if (failsAlike(count)) {
      rest.length = count;
      stride *= 2;
    } else if (stride > 1) stride = Math.ceil(stride / 4);
    else kept.push(rest.pop() as RecordedCall);
  }
  if (rest.length > 0 && failsAlike(0)) rest.length = 0;
  const first = kept.findLast((call) => stateBefore.has(call));
  const state = first === undefined ? furthest.state : stateBefore.get(first);
  return {
    calls: kept.toSorted((one, other) => one.start - other.start),
    culprit,
    expected,
    otherCount: history.length - kept.length,
    earlier: rest.length === 0 ? null : { count: rest.length, state },
  };
}
