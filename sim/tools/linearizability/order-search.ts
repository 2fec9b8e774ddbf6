// Searches for an order of one key's calls that fits their times and the model. It is Wing and Gong's
// depth-first search with Lowe's memo, and can be interrupted, so that keys take turns.
//
// A position names the calls that are placed by those that are not: the open calls that overlap the
// first open one. So its size follows the number of concurrent calls, not the length of the history.
//
// Concurrent reads would double the positions with each one. So the search branches only on calls that
// change the state. A call that fits some state without changing it is marked as content, and leaves
// when it is the first to end. Until then it may still be placed where it does change the state.

import { isDeepStrictEqual } from "node:util";
import {
  endTime,
  fingerprint,
  hasReturned,
  type RecordedCall,
  type SequentialModel,
} from "./model.ts";

export type AnyModel = SequentialModel<unknown, unknown, unknown>;

/** The steps that searches may still take. Memory is paid for in steps too, so this bounds both. */
export interface StepBudget {
  left: number;
}

/** Equal states of the model share one of these. */
interface ModelState {
  readonly value: unknown;
  readonly id: number;
  /** Null for a primitive, which a step cannot change. */
  readonly print: string | null;
  /** The state after each call with an unknown outcome, as far as the search has needed them. */
  readonly successors: ModelState[];
}

/** A beginning of an order. */
interface Prefix {
  readonly state: ModelState;
  /** How many of the calls that returned have started before the first open one ends. */
  readonly started: number;
  /** Those of them that are not placed, by their ends. Each is twice its index, plus CONTENT. */
  readonly open: readonly number[];
  /** The calls with unknown outcomes that are placed. */
  readonly assumed: readonly number[];
  readonly call: RecordedCall | null;
  readonly parent: Prefix | null;
  /** The next prefix with the same hash in the memo. */
  sibling: Prefix | undefined;
  /** Which of `open` the search tries to place next. */
  tried: number;
}

export interface PlacedCall {
  readonly call: RecordedCall;
  readonly stateBefore: unknown;
}

/** Keeping this many bytes costs a step, and so does looking at this many letters or pointers. */
const BYTES_PER_STEP = 2;
const LOOKS_PER_STEP = 8;
/** The size of a prefix or a state, without its lists and texts. */
const OBJECT_BYTES = 200;
const POINTER_BYTES = 8;
const CONTENT = 1;
/** The first try of each prefix lets its first open call leave, if that is content. */
const LEAVING = -1;
const HASH_FACTOR = 0x9e3779b1;

export class OrderSearch {
  /** Null while the search goes on. */
  isLinearizable: boolean | null = null;
  /** The results that the model gave for the watched call, instead of the recorded one. */
  readonly expected: unknown[] = [];
  readonly #model: AnyModel;
  readonly #budget: StepBudget;
  readonly #watched: RecordedCall | null;
  /** Both by their starts. */
  readonly #returned: readonly RecordedCall[];
  readonly #unknown: readonly RecordedCall[];
  readonly #ends: readonly number[];
  readonly #primitives = new Map<unknown, ModelState>();
  readonly #objects = new Map<unknown, ModelState>();
  readonly #memo = new Map<number, Prefix>();
  readonly #stack: Prefix[] = [];
  #best: Prefix;

  constructor(
    model: AnyModel,
    calls: readonly RecordedCall[],
    budget: StepBudget,
    watched: RecordedCall | null = null,
  ) {
    const sorted = calls.toSorted((one, other) => one.start - other.start);
    this.#model = model;
    this.#budget = budget;
    this.#watched = watched;
    this.#returned = sorted.filter(hasReturned);
    this.#unknown = sorted.filter((call) => !hasReturned(call));
    this.#ends = this.#returned.map(endTime);
    const open: number[] = [];
    const state = this.#intern(model.init);
    const started = this.#admit(open, 0, state);
    this.#best = {
      state,
      started,
      open,
      assumed: [],
      call: null,
      parent: null,
      sibling: undefined,
      tried: LEAVING,
    };
    this.#visit(this.#best);
  }

  /** The call whose end no order has got past. Ask after the search has failed. */
  get culprit(): RecordedCall {
    return this.#findCall(this.#best.open[0] as number);
  }

  /** An order that gets as far as the culprit, and the state after it. */
  get furthest(): { readonly order: PlacedCall[]; readonly state: unknown } {
    const order: PlacedCall[] = [];
    for (let at = this.#best; at.parent !== null; at = at.parent)
      order.push({ call: at.call as RecordedCall, stateBefore: at.parent.state.value });
    return { order: order.reverse(), state: this.#best.state.value };
  }

  /** Goes on until there is a verdict, or it has taken these steps, or the budget is used up. */
  run(steps: number = Number.POSITIVE_INFINITY): boolean | null {
    const stopAt = Math.max(0, this.#budget.left - steps);
    while (this.isLinearizable === null && this.#budget.left > stopAt) {
      const prefix = this.#stack.at(-1);
      if (prefix === undefined) this.isLinearizable = false;
      else if (prefix.tried < prefix.open.length) this.#place(prefix, prefix.tried++);
      else this.#assume(this.#stack.pop() as Prefix);
    }
    // The explanation keeps a failed search while it runs others.
    if (this.isLinearizable === false) this.#memo.clear();
    return this.isLinearizable;
  }

  #place(parent: Prefix, nth: number): void {
    const [leaves, at] = [nth === LEAVING, Math.max(nth, 0)];
    const entry = parent.open[at] as number;
    if (leaves && (entry & CONTENT) === 0) return;
    const state = leaves ? parent.state : this.#tryCall(parent.state, entry);
    if (state === null || (state === parent.state && !leaves)) return;
    const call = this.#findCall(entry);
    const others = parent.open.toSpliced(at, 1);
    const open = leaves ? others : this.#markContent(others, state);
    const started = this.#admit(open, parent.started, state);
    this.#budget.left -= Math.floor(open.length / LOOKS_PER_STEP);
    this.#visit(extend(parent, call, state, started, open, parent.assumed));
  }

  /** The state after an open call; null if its result does not fit. */
  #tryCall(state: ModelState, entry: number): ModelState | null {
    const call = this.#findCall(entry);
    const [next, result] = this.#step(state, call.input, call.result);
    if (isSameResult(result, call.result)) return next === state.value ? state : this.#intern(next);
    if (call === this.#watched) this.#expect(result);
    return null;
  }

  /** Returns the same list if no further call is content with this state. */
  #markContent<List extends readonly number[]>(open: List, state: ModelState): List | number[] {
    let marked: number[] | undefined;
    for (const [nth, entry] of open.entries())
      if ((entry & CONTENT) === 0 && this.#tryCall(state, entry) === state) {
        marked ??= [...open];
        marked[nth] = entry | CONTENT;
      }
    return marked ?? open;
  }

  #findCall(entry: number): RecordedCall {
    return this.#returned[entry >> 1] as RecordedCall;
  }

  #findEnd(entry: number | undefined): number {
    return this.#ends[(entry as number) >> 1] as number;
  }

  /**
   * Places each call with an unknown outcome next, after all other calls have been tried. It leaves out
   * those that have the same effect without the call that was assumed just before.
   */
  #assume(parent: Prefix): void {
    const { started, assumed: before } = parent;
    const deadline = this.#findEnd(parent.open[0]);
    // The call before was assumed too, and has made no call content.
    const isChained = parent.parent?.open === parent.open;
    const shortcuts = isChained ? (parent.parent as Prefix).state.successors : [];
    let twins: Map<ModelState, unknown> | undefined;
    let nth = 0;
    for (; nth < this.#unknown.length; nth++) {
      const call = this.#unknown[nth] as RecordedCall;
      if (call.start > deadline) break;
      const state = parent.state.successors[nth] ?? this.#addSuccessor(parent.state, call);
      if (state === parent.state || state === shortcuts[nth] || before.includes(nth)) continue;
      // Of several equal calls that have all started, it does not matter which takes effect.
      twins ??= new Map();
      this.#budget.left--;
      if (twins.has(state) && isDeepStrictEqual(twins.get(state), call.input)) continue;
      twins.set(state, call.input);
      const [assumed, open] = [[...before, nth], this.#markContent(parent.open, state)];
      const prefix = extend(parent, call, state, started, open, assumed);
      // PERF: most assumptions lead nowhere, and are not worth the memo's memory.
      if (isChained || open !== parent.open) this.#visit(prefix);
      else this.#stack.push(prefix);
    }
    this.#budget.left -= Math.ceil(nth / LOOKS_PER_STEP);
  }

  #addSuccessor(state: ModelState, { input }: RecordedCall): ModelState {
    const next = this.#intern(this.#step(state, input, undefined)[0]);
    this.#budget.left -= POINTER_BYTES / BYTES_PER_STEP;
    state.successors.push(next);
    return next;
  }

  /** Adds the calls that start before the first open one ends. Returns the new count of started calls. */
  #admit(open: number[], started: number, state: ModelState): number {
    let next = started;
    for (; next < this.#returned.length; next++) {
      const entry = 2 * next;
      if (open.length > 0 && this.#findCall(entry).start > this.#findEnd(open[0])) break;
      let at = open.length;
      for (; at > 0 && this.#findEnd(open[at - 1]) > this.#findEnd(entry); at--)
        open[at] = open[at - 1] as number;
      open[at] = this.#tryCall(state, entry) === state ? entry | CONTENT : entry;
    }
    return next;
  }

  #visit(prefix: Prefix): void {
    const { state, started, open, assumed } = prefix;
    if (open.length === 0) {
      this.isLinearizable = true;
      return;
    }
    let hash = Math.imul(state.id, HASH_FACTOR) ^ started;
    for (const entry of open) hash = Math.imul(hash ^ (hash >>> 15), HASH_FACTOR) ^ (entry >> 1);
    hash >>= 1;
    prefix.sibling = this.#memo.get(hash);
    for (let known = prefix.sibling; known !== undefined; known = known.sibling) {
      this.#budget.left--;
      if (covers(known, prefix)) return;
    }
    this.#memo.set(hash, prefix);
    this.#stack.push(prefix);
    this.#budget.left -=
      (OBJECT_BYTES + POINTER_BYTES * (open.length + assumed.length)) / BYTES_PER_STEP;
    if (this.#findEnd(open[0]) > this.#findEnd(this.#best.open[0])) this.#best = prefix;
  }

  #step(state: ModelState, input: unknown, seen: unknown): readonly [unknown, unknown] {
    this.#budget.left--;
    const pair = this.#model.step(state.value, input, seen);
    if (!Array.isArray(pair))
      throw new TypeError("the `step` of a model must return [state, result], and cannot be async");
    if (state.print === null) return pair;
    this.#budget.left -= Math.floor(state.print.length / LOOKS_PER_STEP);
    if (fingerprint(state.value) !== state.print)
      throw new TypeError(
        "the `step` of a model has changed its state, which the search still needs. Return a changed copy.",
      );
    return pair;
  }

  #intern(value: unknown): ModelState {
    // A Map takes -0 for 0, so it gets a fingerprint too.
    const print = Object(value) === value || Object.is(value, -0) ? fingerprint(value) : null;
    const [states, key] = print === null ? [this.#primitives, value] : [this.#objects, print];
    return states.getOrInsertComputed(key, () => {
      const bytes = typeof key === "string" ? key.length : 0;
      this.#budget.left -= Math.floor((OBJECT_BYTES + bytes) / BYTES_PER_STEP);
      return { value, print, successors: [], id: this.#primitives.size + this.#objects.size };
    });
  }

  #expect(result: unknown): void {
    this.#budget.left -= this.expected.length;
    if (!this.expected.some((each) => isSameResult(each, result))) this.expected.push(result);
  }
}

/** True if `known` can go on in every way that `prefix` can. It has no further call assumed, and no fewer content. */
function covers(known: Prefix, prefix: Prefix): boolean {
  return (
    known.state === prefix.state &&
    known.started === prefix.started &&
    known.open.length === prefix.open.length &&
    known.open.every((entry, nth) =>
      [entry, entry & ~CONTENT].includes(prefix.open[nth] as number),
    ) &&
    (known.assumed === prefix.assumed ||
      known.assumed.every((call) => prefix.assumed.includes(call)))
  );
}

/** Prototypes do not count, because results may have been cloned or parsed. */
export function isSameResult(one: unknown, other: unknown): boolean {
  if (typeof one !== "object") return one === other || Object.is(one, other);
  return isDeepStrictEqual(one, other, { skipPrototype: true });
}

/** The prefix that has one more call than `parent`. */
function extend(
  parent: Prefix,
  call: RecordedCall,
  state: ModelState,
  started: number,
  open: Prefix["open"],
  assumed: Prefix["assumed"],
): Prefix {
  return { state, started, open, assumed, call, parent, sibling: undefined, tried: LEAVING };
}
