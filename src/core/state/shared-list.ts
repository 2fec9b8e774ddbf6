// An immutable list whose versions share one array. The history keeps every version of a value until it is
// released, so a list that is copied for each entry would cost the square of its length.

export class SharedList<Item> {
  readonly #items: Item[];
  readonly #from: number;
  readonly length: number;

  /** The list takes over the array. */
  constructor(items: Item[] = [], from = 0, length: number = items.length) {
    this.#items = items;
    this.#from = from;
    this.length = length;
  }

  /** Takes an index from 0 to before `length`. */
  get(index: number): Item | undefined {
    return index >= 0 && index < this.length ? this.#items[this.#from + index] : undefined;
  }

  includes(item: Item): boolean {
    const at = this.#items.indexOf(item, this.#from);
    return at >= 0 && at < this.#from + this.length;
  }

  append(item: Item): SharedList<Item> {
    // PERF: `push` would reserve room for 16 more items, and most lists keep their one.
    if (this.length === 0) return new SharedList([item]);
    // Copies unless this version ends the shared array. After a truncation, that still has the items of
    // dropped versions.
    const isNewest = this.#from === 0 && this.length === this.#items.length;
    const items = isNewest ? this.#items : this.toArray();
    items.push(item);
    return new SharedList(items);
  }

  withoutFirst(): SharedList<Item> {
    return new SharedList(this.#items, this.#from + 1, Math.max(0, this.length - 1));
  }

  /** Returns a copy. */
  toArray(): Item[] {
    return this.#items.slice(this.#from, this.#from + this.length);
  }
}
