// Work on a checkpoint that can pause, so that a large state does not block the node.

import { type Steps, sorted, withoutPauses } from "../base/steps.ts";

// For the state, a step's unit of work is the time to encode one byte of a topic.
export { type Steps, sorted, withoutPauses };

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
