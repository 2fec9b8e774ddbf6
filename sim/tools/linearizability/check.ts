// `checkLinearizable`: checks a history of calls against a user's model, key by key.

import { refuseUnknown } from "../../../src/client/options.ts";
import { findContradiction } from "./contradiction.ts";
import {
  checkCall,
  checkModel,
  hasReturned,
  type RecordedCall,
  type SequentialModel,
} from "./model.ts";
import { type AnyModel, OrderSearch, type StepBudget } from "./order-search.ts";
import { describeValue, drawContradiction, explainContradiction } from "./timeline.ts";

export interface LinearizabilityOptions {
  /**
   * The budget of the search. A call of `step` costs one, and so do about two bytes of memory.
   * Default: 100 million, and 1,000 for each call.
   */
  readonly maxSteps?: number | undefined;
}

export interface LinearizabilityReport<Input = unknown, Result = unknown> {
  /** "unknown": the budget has run out, or no call has returned. */
  readonly verdict: "pass" | "fail" | "unknown";
  /** For a failure, it has the calls that contradict each other, on a timeline. */
  readonly explanation: string;
  /** Those calls; empty unless it has failed. */
  readonly contradiction: readonly RecordedCall<Input, Result>[];
  /** The timeline as an SVG document; null unless it has failed. */
  readonly svg: string | null;
}

const STEPS_MAX = 100_000_000;
const STEPS_PER_CALL = 1000;
const TURN_STEPS = 10_000;
/** The explanation repeats the failed search with fewer calls. It gets this many times its steps. */
const EXPLANATION_FACTOR = 40;
const EXPLANATION_STEPS_MIN = 1_000_000;

/**
 * Checks that the calls could have happened one at a time, each between its start and its end, with the
 * results that the model gives. Equal arguments give equal reports, on any machine.
 */
export function checkLinearizable<State, Input, Result>(
  model: SequentialModel<State, Input, Result>,
  history: Iterable<RecordedCall<Input, Result>>,
  options: LinearizabilityOptions = {},
): LinearizabilityReport<Input, Result> {
  refuseUnknown("checkLinearizable", options, ["maxSteps"]);
  checkModel(model);
  const calls = [...history];
  calls.forEach(checkCall);
  const { maxSteps = STEPS_MAX + STEPS_PER_CALL * calls.length } = options;
  if (typeof maxSteps !== "number" || !(maxSteps >= 1))
    throw new RangeError(`maxSteps must be 1 or more, not ${maxSteps}`);
  const without = { contradiction: [], svg: null };
  if (!calls.some(hasReturned))
    return {
      verdict: "unknown",
      explanation: "No call of the history has returned, so it proves nothing.",
      ...without,
    };

  const steps = Math.min(maxSteps, Number.MAX_SAFE_INTEGER);
  const budget: StepBudget = { left: steps };
  const byKey = Map.groupBy(calls, ({ input }) => findKey(model, input));
  const searches = new Map<unknown, OrderSearch | null>(byKey.keys().map((key) => [key, null]));
  // Keys take turns, because one may be hard while another fails at once.
  while (searches.size > 0 && budget.left > 0)
    for (const [key, begun] of searches) {
      const own = byKey.get(key) as RecordedCall[];
      const search = begun ?? new OrderSearch(model, own, budget);
      const isLinearizable = search.run(TURN_STEPS);
      if (isLinearizable === true) searches.delete(key);
      else if (isLinearizable === null) searches.set(key, search);
      else {
        searches.clear();
        const left = Math.min(
          steps,
          EXPLANATION_STEPS_MIN + EXPLANATION_FACTOR * (steps - budget.left),
        );
        const found = findContradiction(model, own, search, { left });
        return {
          verdict: "fail",
          explanation: explainContradiction(found, key),
          contradiction: found.calls as RecordedCall<Input, Result>[],
          svg: drawContradiction(found, key),
        };
      }
    }
  if (searches.size === 0)
    return {
      verdict: "pass",
      explanation: `All ${calls.length} calls are linearizable.`,
      ...without,
    };
  const [key] = searches.keys();
  const explanation = [
    `It is unknown whether the history is linearizable: the search has used its ${steps} steps.`,
    key === undefined
      ? "Give the model a `key`,"
      : `${searches.size} of ${byKey.size} keys are undecided, such as ${describeValue(key)}. Use more keys,`,
    "make fewer calls at once, or raise `maxSteps`.",
  ].join(" ");
  return { verdict: "unknown", explanation, ...without };
}

function findKey(model: AnyModel, input: unknown): unknown {
  if (model.key === undefined) return undefined;
  const key = model.key(input);
  if (typeof key === "string" || typeof key === "number") return key;
  throw new TypeError(
    `the \`key\` of a model must give a string or a number, but gives ${describeValue(key)} for ${describeValue(input)}`,
  );
}
