// What the checker of linearizability is given: a user's model, and a history of calls.

/** Says what a service does if it gets one call at a time. */
export interface SequentialModel<State, Input, Result> {
  /** The first state, or that of each key. States are plain data: primitives, objects, arrays, maps, sets and bytes. */
  readonly init: State;
  /**
   * Returns the next state and the right result, and must not change `state`. If several results are
   * right, such as any higher token, return `seen` where it is one of them. `seen` is the recorded
   * result, and undefined if the outcome is unknown.
   */
  step(state: State, input: Input, seen: Result | undefined): readonly [State, Result];
  /** Calls with different keys do not affect each other. Each key is checked alone, which is much faster. */
  key?(input: Input): string | number;
}

/** One call of a history. All times come from one clock, in any unit. */
export interface RecordedCall<Input = unknown, Result = unknown> {
  /** Who called. Only the explanation uses it. */
  readonly client?: string | number | undefined;
  readonly input: Input;
  readonly start: number;
  /** Absent if the outcome is unknown: the call may take effect at any later time, or never. */
  readonly end?: number | null | undefined;
  readonly result?: Result;
}

/** A call whose outcome is unknown ends at infinity. */
export function endTime({ end }: RecordedCall): number {
  return end ?? Number.POSITIVE_INFINITY;
}

export function hasReturned(call: RecordedCall): boolean {
  return endTime(call) !== Number.POSITIVE_INFINITY;
}

/** Throws a TypeError if this is no model. */
export function checkModel(model: SequentialModel<unknown, unknown, unknown>): void {
  if (typeof model?.step !== "function" || !("init" in model))
    throw new TypeError(
      "a model has `init`, and `step(state, input)`, which returns [state, result]",
    );
  if (model.key !== undefined && typeof model.key !== "function")
    throw new TypeError("the `key` of a model must be a function, such as (input) => input.key");
}

/** Throws a TypeError if this is no call. A misspelt `end` would otherwise excuse its result. */
export function checkCall(call: RecordedCall, nth: number): void {
  const refuse = (why: string): never => {
    throw new TypeError(`call ${nth} of the history ${why}`);
  };
  if (!Number.isFinite(call?.start)) refuse("needs a number as its `start`");
  if (!("input" in call)) refuse("has no `input`");
  const end = endTime(call);
  if (typeof end !== "number" || !(end >= call.start))
    refuse(
      "needs a number as its `end`, not before its `start`, or none if its outcome is unknown",
    );
  if (!hasReturned(call) && (call.result ?? null) !== null) refuse("has a `result`, but no `end`");
}

/**
 * Encodes plain data so that different values get different texts. It keeps the order of keys,
 * because a model can depend on that.
 */
export function fingerprint(value: unknown): string {
  if (typeof value === "string") return `${value.length}"${value}`;
  if (typeof value === "bigint") return `${value}n`;
  if (Object.is(value, -0)) return "-0";
  if (value === null || ["number", "boolean", "undefined"].includes(typeof value))
    return `${value}`;
  if (Array.isArray(value)) return `[${value.map(fingerprint)}]`;
  // Tags and the depth of prototypes also work for values of another realm, as under Jest.
  const tag = Object.prototype.toString.call(value).slice(8, -1);
  if (tag === "Map" || tag === "Set" || tag === "Uint8Array")
    return tag + fingerprint([...(value as Iterable<unknown>)]);
  if (tag === "Date") return `Date${Number(value)}`;
  if (
    tag === "Object" &&
    Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null
  )
    return `{${Object.entries(value as object).map(fingerprint)}}`;
  throw new TypeError(
    `the state of a model must be plain data, such as objects, arrays, maps and sets, but it has a ${Object(value).constructor?.name}`,
  );
}
