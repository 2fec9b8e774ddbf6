// Runs the work of a request that names or returns many things in slices, so that the node keeps
// sending heartbeats and serving others. Kafka, gRPC and REST all use it.
//
// Work begins at once. If it outlasts a slice, it joins a queue, of which one continues in each turn
// of the event loop. So many long requests delay the node no more than one.
//
// The node's state changes between two slices. Look up what an item needs together with that item,
// or take it from an answer of the node, which never changes.

import { after, type Instant, millis } from "../../core/base/ids.ts";
import type { Steps } from "../../core/base/steps.ts";
import type { Clock } from "../../core/ports/clock.ts";

export type { Steps };

/** The length of a slice. It is a time and no count, because an access check's cost depends on the Casbin model. */
const SLICE = millis(10);
/** How much work is done between two reads of the clock. An item weighs 1, and a conversion step its bytes. */
const CLOCK_WEIGHT = 8;
/** A step of this weight may take a slice by itself, so it gets a turn of its own. */
export const HEAVY_WEIGHT: number = 128 * 1024;

/** The step of an iterator that is written by hand. PERF: for a short list, a generator costs more than the work. */
const ITEM_DONE = { done: false, value: 1 } as const;

/** Runs `task` after the events that are waiting. */
export type NextTurn = (task: () => void) => void;

/** A result, or its promise if the work paused. Staying synchronous keeps pipelined requests in order. */
export type Sliced<Result> = Result | Promise<Result>;

export class Slices {
  readonly #clock: Pick<Clock, "now">;
  readonly #nextTurn: NextTurn;
  readonly #itemsMax: number;
  /** Has one function for each request that has paused. A turn is scheduled while it is not empty. */
  readonly #waiting: (() => void)[] = [];

  /** `itemsMax` also ends a slice. The simulator needs it, because its work takes no time. */
  constructor(clock: Pick<Clock, "now">, nextTurn: NextTurn, itemsMax: number = Infinity) {
    this.#clock = clock;
    this.#nextTurn = nextTurn;
    this.#itemsMax = itemsMax;
  }

  /** The number of paused requests. It grows during a call exactly if that call pauses. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Resolves in a later turn, after the requests that paused earlier have had theirs. */
  pause(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting.push(resolve) === 1) this.#nextTurn(this.#resumeOne);
    });
  }

  readonly #resumeOne = (): void => {
    this.#waiting.shift()?.();
    if (this.#waiting.length > 0) this.#nextTurn(this.#resumeOne);
  };

  /** Runs `steps` in slices. They yield their weight: 1 after an item, or the bytes before a conversion. */
  run<Result>(steps: Iterator<number, Result>): Sliced<Result> {
    const step = this.#runSlice(steps);
    return step.done ? step.value : this.#runRest(steps);
  }

  async #runRest<Result>(steps: Iterator<number, Result>): Promise<Result> {
    for (;;) {
      await this.pause();
      const step = this.#runSlice(steps);
      if (step.done) return step.value;
    }
  }

  #runSlice<Result>(steps: Iterator<number, Result>): IteratorResult<number, Result> {
    const slice = new Slice(this.#clock, this.#itemsMax);
    for (;;) {
      const step = steps.next();
      if (step.done || slice.isOverAt(step.value)) return step;
    }
  }

  each<Item>(items: Iterable<Item>, work: (item: Item) => unknown): Sliced<void> {
    const iterator = items[Symbol.iterator]();
    const next = (): IteratorResult<number, void> => {
      const item = iterator.next();
      if (item.done) return { done: true, value: undefined };
      work(item.value);
      return ITEM_DONE;
    };
    return this.run({ next });
  }

  map<Item, Result>(items: Iterable<Item>, convert: (item: Item) => Result): Sliced<Result[]> {
    return this.run(mapInSteps(items, convert));
  }

  /** Maps lists within a list, such as the partitions of topics. `join` gets those of one parent. */
  mapNested<Parent, Item, Result, Joined>(
    parents: readonly Parent[],
    itemsIn: (parent: Parent) => readonly Item[],
    convert: (item: Item, parent: Parent) => Result,
    join: (results: Result[], parent: Parent) => Joined,
  ): Sliced<Joined[]> {
    const joined = new Array<Joined>(parents.length);
    let nth = 0;
    let items: readonly Item[] | null = null;
    let results: Result[];
    let at = 0;
    const next = (): IteratorResult<number, Joined[]> => {
      if (nth === parents.length) return { done: true, value: joined };
      const parent = parents[nth] as Parent;
      if (items === null) {
        items = itemsIn(parent);
        results = new Array(items.length);
        at = 0;
      }
      if (at < items.length) {
        results[at] = convert(items[at] as Item, parent);
        at++;
      } else {
        joined[nth++] = join(results, parent);
        items = null;
      }
      return ITEM_DONE;
    };
    return this.run({ next });
  }

  async filter<Item>(items: Iterable<Item>, isKept: (item: Item) => boolean): Promise<Item[]> {
    const kept: Item[] = [];
    await this.each(items, (item) => isKept(item) && kept.push(item));
    return kept;
  }

  async unique<Item>(items: Iterable<Item>): Promise<Set<Item>> {
    const unique = new Set<Item>();
    await this.each(items, (item) => unique.add(item));
    return unique;
  }

  /** Awaits one item after the other, so that a long list cannot fill the node's queue either. */
  async mapInOrder<Item, Result>(
    items: Iterable<Item>,
    convert: (item: Item) => Sliced<Result>,
  ): Promise<Result[]> {
    const results: Result[] = [];
    let slice = new Slice(this.#clock, this.#itemsMax);
    for (const item of items) {
      results.push(await convert(item));
      if (!slice.isOverAt(1)) continue;
      await this.pause();
      slice = new Slice(this.#clock, this.#itemsMax);
    }
    return results;
  }
}

class Slice {
  readonly #clock: Pick<Clock, "now">;
  readonly #itemsMax: number;
  readonly #end: Instant;
  #items = 0;
  #weight = 0;

  constructor(clock: Pick<Clock, "now">, itemsMax: number) {
    this.#clock = clock;
    this.#itemsMax = itemsMax;
    this.#end = after(clock.now(), SLICE);
  }

  isOverAt(weight: number): boolean {
    if (++this.#items >= this.#itemsMax || weight >= HEAVY_WEIGHT) return true;
    this.#weight += weight;
    if (this.#weight < CLOCK_WEIGHT) return false;
    this.#weight = 0;
    return this.#clock.now() >= this.#end;
  }
}

/** Like `then`, but synchronous if `first` is no promise. `await` would let a later request overtake. */
export function andThen<First, Second>(
  first: Sliced<First>,
  next: (first: First) => Sliced<Second>,
): Sliced<Second> {
  return first instanceof Promise ? first.then(next) : next(first);
}

/** Runs `steps`, but stops with null once the caller is gone. Otherwise its retry would run beside them. */
export function* untilGone<Result>(
  caller: { readonly isGone: boolean },
  steps: Steps<Result>,
): Steps<Result | null> {
  while (!caller.isGone) {
    const step = steps.next();
    if (step.done) return step.value;
    yield step.value;
  }
  return null;
}

export function* eachInSteps<Item>(
  items: Iterable<Item>,
  work: (item: Item) => unknown,
): Steps<void> {
  for (const item of items) {
    work(item);
    yield 1;
  }
}

export function* mapInSteps<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Result,
): Steps<Result[]> {
  const results: Result[] = [];
  for (const item of items) {
    results.push(convert(item));
    yield 1;
  }
  return results;
}

/** Divides a list for requests to the node, each of which is one step. */
export function* inChunks<Item>(items: readonly Item[], size: number): Generator<Item[], void> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}
