// Reads a listing one page at a time, so that neither a node nor its client holds all of it at once.

export interface Page<Response> {
  readonly response: Response;
  /**
   * Whether an item was not on an earlier page. COMPAT 0.7: its nodes ignore paging for most listings
   * and return all items, even if another node served the earlier pages.
   */
  isNew(name: string): boolean;
}

/** `ask` gets where the page begins: "" for the first. */
export async function* listPages<Response extends { readonly next: string }>(
  ask: (from: string) => Promise<Response>,
): AsyncGenerator<Page<Response>, void, undefined> {
  let next = "";
  do {
    const from = next;
    const response = await ask(from);
    yield { response, isNew: (name) => name >= from };
    next = response.next;
  } while (next !== "");
}

/** The items of all pages, for a listing in the order of their names. */
export async function* listItems<Response extends { readonly next: string }, Item>(
  ask: (from: string) => Promise<Response>,
  itemsIn: (response: Response) => readonly Item[],
  getName: (item: Item) => string,
): AsyncGenerator<Item, void, undefined> {
  for await (const { response, isNew } of listPages(ask))
    for (const item of itemsIn(response)) if (isNew(getName(item))) yield item;
}

/** Like `Array.fromAsync`, which would leave the caller's line out of the stack of an error. */
export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}
