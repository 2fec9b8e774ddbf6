// The order of names in listings, and pages in that order.

/** By UTF-16 code units, like `sort` without a function. */
export function compareNames(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

/**
 * Returns the smallest name after this one. It is a page's cursor, so that it reveals no name that the
 * client may not see.
 */
export function nameAfter(name: string): string {
  return `${name}\0`;
}

/** The first `count` items whose names are not before `from`, sorted. It does not sort the others. */
export function firstByName<Item extends { readonly name: string }>(
  items: Iterable<Item>,
  from: string,
  count: number,
): Item[] {
  const first: Item[] = [];
  const trim = (): void => {
    first.sort((a, b) => compareNames(a.name, b.name)).splice(count);
  };
  let last: string | undefined;
  for (const item of items) {
    if (item.name < from || (last !== undefined && item.name > last)) continue;
    if (first.push(item) < 2 * count) continue;
    trim();
    last = first.at(-1)?.name;
  }
  trim();
  return first;
}
