// Records the calls that a test makes, for the checker of linearizability.

import { refuseUnknown } from "../../../src/client/options.ts";
import {
  checkLinearizable,
  type LinearizabilityOptions,
  type LinearizabilityReport,
} from "./check.ts";
import { checkModel, type RecordedCall, type SequentialModel } from "./model.ts";
import { describeValue } from "./timeline.ts";

export interface HistoryRecorderOptions extends LinearizabilityOptions {
  /** Says whether a call that has failed with this error surely had no effect. It is then left out. */
  readonly hadNoEffect?: ((error: unknown) => boolean) | undefined;
}

/** What a history needs of the place where its calls are made. */
export interface CallSurroundings {
  nowMs(): number;
  caller(): string | undefined;
  tell?(what: string): void;
}

/** `hrtime` is the same for all processes of a machine, so their histories can be joined. */
const REAL: CallSurroundings = {
  nowMs: () => Number(process.hrtime.bigint()) / 1e6,
  caller: () => undefined,
};

/** Calls at one instant of virtual time still have an order, so each gets a time that is this much later. */
const TICK_MS = 1e-5;

export class HistoryRecorder<Input, Result> {
  readonly #model: SequentialModel<unknown, Input, Result>;
  readonly #options: HistoryRecorderOptions;
  readonly #surroundings: CallSurroundings;
  readonly #calls = new Set<RecordedCall<Input, Result>>();
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(
    model: SequentialModel<unknown, Input, Result>,
    options: HistoryRecorderOptions,
    surroundings: CallSurroundings,
  ) {
    checkModel(model);
    refuseUnknown("a history", options, ["maxSteps", "hadNoEffect"]);
    this.#model = model;
    this.#options = options;
    this.#surroundings = surroundings;
  }

  /** The calls so far. Those that still run have an unknown outcome. */
  get calls(): RecordedCall<Input, Result>[] {
    return [...this.#calls];
  }

  /** Records `run`, and settles as it does. If it rejects or never ends, its outcome is unknown. */
  async call<Given extends Result>(
    input: Input,
    run: () => Given | PromiseLike<Given>,
  ): Promise<Given> {
    if (typeof run !== "function")
      throw new TypeError(
        'history.call: pass the input and a function, as in call({ get: "a" }, () => store.get("a"))',
      );
    const { caller, tell } = this.#surroundings;
    // The input and the result are cloned, because the program may change them later.
    const call = { client: caller(), input: structuredClone(input), start: this.#stamp() };
    this.#calls.add(call);
    tell?.(`calls ${describeValue(input)}`);
    let result: Given;
    try {
      result = await run();
    } catch (error) {
      if (this.#options.hadNoEffect?.(error)) this.#calls.delete(call);
      tell?.(
        `gets an error for ${describeValue(input)}: ${describeValue(Object(error).code ?? error)}`,
      );
      throw error;
    }
    Object.assign(call, { end: this.#stamp(), result: structuredClone(result) });
    tell?.(`gets ${describeValue(result)} for ${describeValue(input)}`);
    return result;
  }

  /** Checks the calls so far against the model. */
  check(): LinearizabilityReport<Input, Result> {
    return checkLinearizable(this.#model, this.#calls, { maxSteps: this.#options.maxSteps });
  }

  #stamp(): number {
    this.#lastMs = Math.max(this.#surroundings.nowMs(), this.#lastMs + TICK_MS);
    return this.#lastMs;
  }
}

/** Records calls in real time. In a simulated program, use its tool `history`. */
export function recordHistory<State, Input, Result>(
  model: SequentialModel<State, Input, Result>,
  options: HistoryRecorderOptions = {},
): HistoryRecorder<Input, Result> {
  return new HistoryRecorder(model, options, REAL);
}
