// Gives a batch or a delivery its property `lost`, which notes that the program has read it. The
// property is the object's own, so that a spread keeps it.
//
// PERF: all objects share one getter. V8 keeps the getter of an object literal in its old generation,
// and with it all records that the getter can reach, until a full collection.

class WithLostSignal {
  static readonly #LOST: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: WithLostSignal): AbortSignal {
      return this.#read();
    },
  };

  declare readonly lost: AbortSignal;
  readonly #read: () => AbortSignal;

  constructor(read: () => AbortSignal) {
    this.#read = read;
    Object.defineProperty(this, "lost", WithLostSignal.#LOST);
  }
}

/** Returns a copy of `fields` with `lost`. */
export function withLost<Fields extends object>(
  fields: Fields,
  read: () => AbortSignal,
): Fields & { readonly lost: AbortSignal } {
  return Object.assign(new WithLostSignal(read), fields);
}
