// Work on a checkpoint that can pause, so that a large state does not block the node.

import { type Steps, withoutPauses } from "../base/steps.ts";

// The unit of these steps is the time to encode one byte of a topic.
export { type Steps, withoutPauses };

/** Long lists are handled in slices of this many items. */
const SLICE = 2048;

/** Calls `handle` for each slice of `items`. `cost` is the work for one item. */
export function* inSlices<Item>(
  items: readonly Item[],
  cost: number,
  handle: (slice: Item[]) => void,
): Steps<void> {
  for (let at = 0; at < items.length; at += SLICE) {
    if (at > 0) yield cost * SLICE;
    handle(items.slice(at, at + SLICE));
  }
}

/** A stable merge sort. */
export function* sorted<Item>(
  items: readonly Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (items.length <= SLICE) return [...items].sort(compare);
  const middle = items.length >>> 1;
  const left = yield* sorted(items.slice(0, middle), compare);
  const right = yield* sorted(items.slice(middle), compare);
  const merged: Item[] = [];
  let [inLeft, inRight] = [0, 0];
  while (inLeft < left.length && inRight < right.length) {
    const isLeft = compare(left[inLeft] as Item, right[inRight] as Item) <= 0;
    merged.push((isLeft ? left[inLeft++] : right[inRight++]) as Item);
    if (merged.length % SLICE === 0) yield 4 * SLICE;
  }
  yield 4 * SLICE;
  return merged.concat(left.slice(inLeft), right.slice(inRight));
}
