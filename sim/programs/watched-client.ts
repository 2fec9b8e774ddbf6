// Tells what a program does with a client of the library: its calls and their results, and when its
// handlers begin, throw and end. The program gets the library's own objects and promises, so its tasks
// run in the same order as without this.

import { type CairnClient, CairnError } from "../../src/client/client.ts";
import { describeInstant, describeValue } from "../observe/format.ts";
import type { ProcessLine } from "./sim-channel.ts";

type Tell = (what: string) => void;
type Callable = (...args: unknown[]) => unknown;

/** These return an object with further calls, and do nothing else. */
const ACCESSORS = new Set(["topic", "group"]);
const UNWATCHED = new Set(["constructor", "then", "catch", "finally"]);
const PLAIN_TEXT = /^[ -~]{1,40}$/;
const DEPTH_MAX = 4;

export function watchClient(client: CairnClient, line: ProcessLine | undefined, tell: Tell): void {
  new CallWatch(tell).watch(client, "");
  if (line === undefined) return;
  let { cutUntil } = line;
  Object.defineProperty(line, "cutUntil", {
    get: () => cutUntil,
    set(instant: number) {
      cutUntil = instant;
      tell(`is cut off until ${describeInstant(instant)}`);
    },
  });
}

class CallWatch {
  readonly #tell: Tell;
  readonly #watched = new WeakSet<object>();
  #callCount = 0;

  constructor(tell: Tell) {
    this.#tell = tell;
  }

  /** Hides each method of `owner` behind one that tells of its calls. */
  watch(owner: unknown, path: string): void {
    if (!(owner instanceof Object) || this.#watched.has(owner)) return;
    this.#watched.add(owner);
    for (const [name, method] of findMethods(owner)) {
      const value = (...args: unknown[]) =>
        this.#call(path, name, args, (given) => method.apply(owner, given));
      Reflect.defineProperty(owner, name, { value, configurable: true, writable: true });
    }
  }

  #call(path: string, name: string, args: unknown[], proceed: (args: unknown[]) => unknown) {
    if (ACCESSORS.has(name)) {
      const result = proceed(args);
      this.watch(result, `${path}${name}(${describeArguments(args.slice(0, 1))}).`);
      return result;
    }
    const call = `#${++this.#callCount} ${path}${name}`;
    this.#tell(`${call}(${describeArguments(args)})`);
    const given = args.map((value) => this.#withWatchedCallbacks(value, call, name));
    const isTransaction = name === "transaction";
    const result = follow(
      () => proceed(given),
      (value) => {
        if (isTransaction) this.#tell(`${call} has committed`);
        else if (isIterator(value)) this.#watchItems(value, call);
        else if (name !== "close")
          this.#tell(`${call} returns ${describeArguments([value])}`.trimEnd());
      },
      (error) => {
        const isOpen = error instanceof CairnError && error.isOutcomeUnknown;
        const verb = isTransaction && !isOpen ? "has aborted, and throws" : "throws";
        this.#tell(`${call} ${verb} ${describeError(error)}`);
      },
    );
    if (name === "work") this.watch(result, "worker.");
    return result;
  }

  /** The argument itself, unless it is a function or has options such as `onError`. */
  #withWatchedCallbacks(value: unknown, call: string, name: string): unknown {
    if (typeof value === "function")
      return this.#watchCallback(value as Callable, call, name === "work" ? "handler" : "callback");
    if (value?.constructor !== Object) return value;
    const listeners = findMethods(value)
      .filter(([key]) => /^on[A-Z]/.test(key))
      .map(([key, listener]) => [key, this.#watchCallback(listener, call, key)]);
    return listeners.length === 0 ? value : { ...value, ...Object.fromEntries(listeners) };
  }

  #watchCallback(callback: Callable, call: string, role: string): Callable {
    return (...args) => {
      const isBody = call.endsWith("transaction");
      if (isBody) this.watch(args[0], "tx.");
      const all = isBody ? "" : describeArguments(args);
      const subject = isBody ? "" : describeArguments(args.slice(0, 1));
      const tell = (what: string) => this.#tell(`${call}: its ${role} ${what}`.trimEnd());
      tell(`begins ${all}`);
      return follow(
        () => callback(...args),
        () => tell(`ends ${subject}`),
        (error) => tell(`throws ${describeError(error)} ${subject && `for ${subject}`}`),
      );
    };
  }

  #watchItems(iterator: AsyncIterator<unknown>, call: string): void {
    const next = iterator.next.bind(iterator);
    iterator.next = () =>
      follow(
        next,
        (step) => {
          const { done, value } = step as IteratorResult<unknown>;
          this.#tell(done ? `${call} ends` : `${call} yields ${describeArguments([value])}`);
        },
        (error) => this.#tell(`${call} throws ${describeError(error)}`),
      );
  }
}

/** Returns what `work` returns, and reports its outcome on the side. */
function follow<Result>(
  work: () => Result,
  succeeded: (value: unknown) => void,
  failed: (error: unknown) => void,
): Result {
  try {
    const result = work();
    if (result instanceof Promise) result.then(succeeded, failed);
    else succeeded(result);
    return result;
  } catch (error) {
    failed(error);
    throw error;
  }
}

function findMethods(owner: object): [name: string, method: Callable][] {
  const methods = new Map<string, Callable>();
  for (
    let each = owner;
    each !== null && each !== Object.prototype;
    each = Object.getPrototypeOf(each)
  )
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(each)))
      if (typeof value === "function" && !UNWATCHED.has(name)) methods.getOrInsert(name, value);
  return [...methods];
}

function isIterator(value: unknown): value is AsyncIterator<unknown> {
  return value instanceof Object && "next" in value && Symbol.asyncIterator in value;
}

function describeError(error: unknown): string {
  return JSON.stringify(
    error instanceof CairnError ? `${error.code}: ${error.message}` : `${error}`,
  );
}

function describeArguments(args: readonly unknown[]): string {
  const values = args.filter((value) => value !== undefined && typeof value !== "function");
  return values.map((value) => describeValue(copyData(value, 0))).join(", ");
}

/** A copy that calls no getter of the library: a program that looks at `lost` is treated differently. */
function copyData(value: unknown, depth: number): unknown {
  if (value instanceof Uint8Array) {
    const text = new TextDecoder().decode(value);
    return PLAIN_TEXT.test(text) ? text : value;
  }
  if (typeof value === "string") return value.replace(/\s{3,}/g, "…");
  if (value instanceof Error) return `${value}`;
  if (value instanceof AbortSignal || depth > DEPTH_MAX) return undefined;
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => copyData(item, depth + 1));
  if ("offset" in value && "value" in value) return copyRecord(value, depth);
  const fields = Object.entries(Object.getOwnPropertyDescriptors(value));
  return Object.fromEntries(
    fields.map(([name, field]) => [name, copyData(field.value, depth + 1)]),
  );
}

/** For example `{jobs/0@4, key a, value hello}`. In a list, only the place. */
function copyRecord(record: Partial<Record<string, unknown>>, depth: number): unknown {
  const { topic, partition = 0, offset, key, value } = record;
  const place = `${topic === undefined ? "" : `${topic}/`}${partition}@${offset}`;
  return depth > 0 ? place : { kind: place, key: copyData(key, 1), value: copyData(value, 1) };
}
