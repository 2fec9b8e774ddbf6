// Finds what a typed topic stores for a value that its schema changes. Readers apply the schema
// again, so the stored value must give them the same output as the writer got. It should have the
// generated defaults, and none of the fields that the schema strips.
//
// The output itself usually does that. After a transform such as text to number it does not; then
// the input is stored, reduced to the fields that the schema has read. Standard Schema cannot list
// those, so a proxy observes them.

import { isDeepStrictEqual } from "node:util";

type Fields = Record<PropertyKey, unknown>;

/** The values to try, best first. `input` returns a new copy, because a schema may modify it. */
export async function* candidatesFor(
  output: unknown,
  input: () => unknown,
  validate: (value: unknown) => unknown,
): AsyncGenerator<unknown, void, undefined> {
  yield output;
  const reads = new ValueReads();
  const observed = await input();
  const fresh = await input();
  try {
    // The comparison also reads the parts that the schema passes on unseen.
    isSame(await validate(reads.observe(observed)), output);
  } catch {
    // A transform may refuse a proxy, as `structuredClone` does. The caller checks each candidate.
  }
  yield reads.reduce(observed, fresh, output, { fills: true, keepsHidden: false });
  yield reads.reduce(observed, fresh, output, { fills: true, keepsHidden: true });
  // The codec may be unable to store a default, such as a Set in JSON.
  yield reads.reduce(observed, fresh, output, { fills: false, keepsHidden: true });
  yield fresh;
}

interface Reduction {
  /** Takes fields that the schema has looked for in vain from the output: they are defaults. */
  readonly fills: boolean;
  /** Keeps fields that the schema has read but the output lacks, as after a renaming. */
  readonly keepsHidden: boolean;
}

class ValueReads {
  readonly #seen = new Map<unknown, { readonly proxy: object; readonly keys: Set<PropertyKey> }>();

  observe(value: unknown): unknown {
    if (!isPlain(value) || Object.isFrozen(value)) return value;
    const known = this.#seen.get(value);
    if (known !== undefined) return known.proxy;
    const keys = new Set<PropertyKey>();
    const proxy = new Proxy(value, {
      has: (target, key) => keys.add(key) && key in target,
      get: (target, key) => keys.add(key) && this.observe(target[key]),
    });
    this.#seen.set(value, { proxy, keys });
    return proxy;
  }

  /** `input` is an unmodified copy of `observed`. `output` is what stands at the same place there. */
  reduce(observed: unknown, input: unknown, output: unknown, how: Reduction): unknown {
    const keys = this.#seen.get(observed)?.keys;
    if (keys === undefined || !isPlain(input)) return input;
    const outputs = isPlain(output) ? output : {};
    const part = (key: string | number) =>
      this.reduce((observed as Fields)[key], input[key], outputs[key], how);
    if (Array.isArray(input)) return input.map((_, at) => part(at));
    const kept = Object.keys(input)
      .filter((key) => keys.has(key) && (how.keepsHidden || Object.hasOwn(outputs, key)))
      .map((key) => [key, part(key)]);
    const isDefault = ([key]: [string, unknown]) => keys.has(key) && !Object.hasOwn(input, key);
    return Object.fromEntries([
      ...kept,
      ...Object.entries(how.fills ? outputs : {}).filter(isDefault),
    ]);
  }
}

/** Compares data. A field that is undefined equals a missing one, and all functions are equal. */
export function isSame(one: unknown, other: unknown): boolean {
  if (typeof one !== "object" || typeof other !== "object") {
    const areFunctions = typeof one === "function" && typeof other === "function";
    return one === other || Object.is(one, other) || areFunctions;
  }
  if (!isPlain(one) || !isPlain(other)) return isDeepStrictEqual(one, other);
  let areSame = Array.isArray(one) === Array.isArray(other);
  // No early return: `candidatesFor` relies on all fields being read.
  for (const key of Object.keys(one)) areSame = isSame(one[key], other[key]) && areSame;
  return areSame && Object.keys(other).every((key) => key in one || other[key] === undefined);
}

/** An array, or an object without a class. Test runners such as Jest have their own `Object`. */
function isPlain(value: unknown): value is Fields {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}
