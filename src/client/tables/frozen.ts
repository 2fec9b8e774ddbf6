// Makes a decoded value read-only. All readers of a table get the same object, so a change by one of them
// would show a value that the topic does not have.

/** A value of a table: read-only at every depth. */
export type Frozen<Value> = Value extends
  | string
  | number
  | bigint
  | boolean
  | Date
  | ArrayBufferView
  | ((...args: never[]) => unknown)
  ? Value
  : Value extends ReadonlyMap<infer Key, infer Item>
    ? ReadonlyMap<Key, Frozen<Item>>
    : Value extends ReadonlySet<infer Item>
      ? ReadonlySet<Frozen<Item>>
      : Value extends object
        ? { readonly [Name in keyof Value]: Frozen<Value[Name]> }
        : Value;

/** `Object.freeze` does not reach the content of these types, so their mutators are replaced. */
const MUTATORS = [Date, Map, Set].map((type) => {
  const names = Object.getOwnPropertyNames(type.prototype).filter((name) =>
    /^(set|add|delete|clear|getOrInsert)/.test(name),
  );
  return { type, refusals: Object.fromEntries(names.map((name) => [name, { value: refuse }])) };
});

function refuse(): never {
  throw new TypeError("the values of a table are read-only: change a copy, and append that");
}

/** Uses a stack of its own, because JSON may be nested more deeply than calls. */
export function freezeDeeply(value: unknown): void {
  for (const open = [value]; open.length > 0;) {
    const each = open.pop();
    // Bytes cannot be frozen.
    if (!isObject(each) || ArrayBuffer.isView(each) || locked.has(each)) continue;
    for (const part of lock(each)) if (isObject(part)) open.push(part);
  }
}

/** Ends cycles. PERF: a plain object is noted only if it is frozen already, which a tree of JSON never is. */
const locked = new WeakSet<object>();

/** Makes one object read-only, and returns the parts that are still to do. */
function lock(object: object): Iterable<unknown> {
  if (!isPlain(object) || Object.isFrozen(object)) locked.add(object);
  if (isPlain(object)) return Object.values(Object.freeze(object));
  const refusals = MUTATORS.find(({ type }) => object instanceof type)?.refusals;
  if (refusals !== undefined) {
    if (Object.isExtensible(object)) Object.defineProperties(object, refusals);
    return object instanceof Map || object instanceof Set ? object.values() : [];
  }
  // A class may fill an empty field as a cache, and may share other instances with the rest of the program.
  const fields = Object.entries(Object.getOwnPropertyDescriptors(object)).filter(
    ([, { value }]) => value !== undefined && value !== null,
  );
  for (const [name] of fields) Object.defineProperty(object, name, { writable: false });
  return fields.map(([, { value }]) => value).filter((part) => isObject(part) && isPlain(part));
}

function isPlain(object: object): boolean {
  const prototype = Object.getPrototypeOf(object);
  return Array.isArray(object) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
