// Paginates the listings that the node returns whole: cursors, transactions and subjects.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { compareNames, nameAfter } from "../../../core/base/names.ts";

/** A page ends once it has about this many values. */
const PAGE_WEIGHT = 2000;

export interface Page<Item> {
  readonly items: Item[];
  /** Where the next page begins; empty after the last one. */
  readonly next: string;
}

/**
 * The page that begins at the name `from`, or all items if that is absent. `keepVisible` leaves out
 * what the client may not see.
 */
export async function takePage<Item, Shown>(
  all: readonly Item[],
  from: string | undefined,
  { getName, weigh = () => 1, keepVisible }: Listing<Item, Shown>,
): Promise<Page<Shown> | Fault> {
  const rest = all
    .filter((item) => getName(item) >= (from ?? ""))
    .sort((a, b) => compareNames(getName(a), getName(b)));
  for (let start = 0, end = 0; ; start = end) {
    const weightMax = from === undefined ? Infinity : PAGE_WEIGHT;
    for (let weight = 0; end < rest.length && weight < weightMax; end++)
      weight += weigh(rest[end] as Item);
    const items = await keepVisible(rest.slice(start, end));
    if (isFault(items)) return items;
    if (end === rest.length) return { items, next: "" };
    const last = items.at(-1);
    if (last !== undefined) return { items, next: nameAfter(getName(last)) };
  }
}

interface Listing<Item, Shown> {
  readonly getName: (item: Item | Shown) => string;
  readonly weigh?: (item: Item) => number;
  readonly keepVisible: (items: Item[]) => Shown[] | Promise<Shown[] | Fault>;
}
