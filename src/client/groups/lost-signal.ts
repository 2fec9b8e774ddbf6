// Gives a batch or a delivery its property `lost`, which notes that the program has read it.
//
// PERF: all objects share one getter. V8 keeps the getter of an object literal in its old generation,
// and with it all records that the getter can reach, until a full collection.

const READ = Symbol("lost");

const LOST: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { readonly [READ]: () => AbortSignal }): AbortSignal {
    return this[READ]();
  },
};

export function withLost<Target extends object>(
  target: Target,
  read: () => AbortSignal,
): Target & { readonly lost: AbortSignal } {
  Object.defineProperty(target, READ, { value: read });
  return Object.defineProperty(target, "lost", LOST) as Target & { readonly lost: AbortSignal };
}
