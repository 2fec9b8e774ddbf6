// Work that can pause, so that a large state or a long request does not block the node.

/** A computation that can pause. It yields how much work each step does, in a unit that its caller knows. */
export type Steps<Result> = Generator<number, Result, void>;

export function withoutPauses<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** A sort yields after this many items. */
const SORTED_ITEMS = 2048;

/** A stable merge sort. */
export function* sorted<Item>(
  items: readonly Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (items.length <= SORTED_ITEMS) return [...items].sort(compare);
  const middle = items.length >>> 1;
  const left = yield* sorted(items.slice(0, middle), compare);
  const right = yield* sorted(items.slice(middle), compare);
  const merged: Item[] = [];
  let [inLeft, inRight] = [0, 0];
  while (inLeft < left.length && inRight < right.length) {
    const isLeft = compare(left[inLeft] as Item, right[inRight] as Item) <= 0;
    merged.push((isLeft ? left[inLeft++] : right[inRight++]) as Item);
    if (merged.length % SORTED_ITEMS === 0) yield 4 * SORTED_ITEMS;
  }
  yield 4 * SORTED_ITEMS;
  return merged.concat(left.slice(inLeft), right.slice(inRight));
}
