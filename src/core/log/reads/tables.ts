// A table is a sorted list that says where entries are. The log has three formats of them: a
// segment's index (index-file.ts), a segment's topic table (topic-file.ts), and the table of an
// archive file (archive/table.ts). In a file, all three are slots of one size in blocks, so the
// functions here search and scan them alike. They read only the blocks that they need.

import type { LogIndex, Offset, Position } from "../../base/ids.ts";
import type { Flow } from "../flow.ts";

/** Where a file has one entry of a partition. */
export interface Row {
  readonly index: LogIndex;
  /** The offset after the entry's last record. Compaction does not change it. */
  readonly endOffset: Offset;
  readonly position: Position;
  /** The length of the frame without padding. */
  readonly length: number;
}

/** Which records of one partition a file has. */
export interface Extent {
  readonly offset: Offset;
  /** The offset after the last record. */
  readonly endOffset: Offset;
  /** Frame bytes. */
  readonly bytes: number;
}

/** What a file has of one partition: at least one row. */
export interface PartitionPart<Item extends Row = Row> {
  readonly extent: Extent;
  readonly rows: TablePages<Item>;
}

/** A table in memory is a single page. */
export type TablePages<Item> = PagedTable<Item> | TablePage<Item>;

/** Items of a table that are in memory: `count` of them, from number `first` on. */
export interface TablePage<Item> {
  readonly first: number;
  readonly count: number;
  /** `nth` counts from the start of the table. */
  at(nth: number): Item;
}

/** How a format stores items in its blocks. */
export interface SlotLayout<Item> {
  /** Bytes before the first slot of each block. */
  readonly headerBytes: number;
  readonly slotBytes: number;
  readonly blockSlots: number;
  readonly decode: (view: DataView, at: number) => Item;
}

/** Returns a block. If that needs the disk, the `ahead` blocks after it may be read and cached, too. */
export type BlockSource = (number: number, ahead: number) => Flow<DataView>;

/** A scan that has gone through a whole block reads up to this many more with each operation. */
const BLOCKS_AHEAD_MAX = 31;

/** A table that is read from the disk, a page at a time. */
export abstract class PagedTable<Item> {
  readonly count: number;

  constructor(count: number) {
    this.count = count;
  }

  /** The page with the nth item. The next `pagesAhead` pages will be needed soon. */
  abstract pageOf(nth: number, pagesAhead?: number): Flow<TablePage<Item>>;

  /** A search that reads fewer pages than a bisection. */
  search?(holds: (item: Item) => boolean): Flow<Searched<Item>>;
}

/** Consecutive slots of a file. */
export class FileTable<Item> extends PagedTable<Item> {
  readonly #layout: SlotLayout<Item>;
  readonly #firstSlot: number;
  readonly #blockOf: BlockSource;
  /** The page that was used last. Most searches and scans go on in it. */
  lastPage: TablePage<Item> | null = null;

  constructor(layout: SlotLayout<Item>, firstSlot: number, count: number, blockOf: BlockSource) {
    super(count);
    this.#layout = layout;
    this.#firstSlot = firstSlot;
    this.#blockOf = blockOf;
  }

  /** The items that share a block with the nth. */
  *pageOf(nth: number, blocksAhead = 0): Flow<TablePage<Item>> {
    const last = this.lastPage;
    if (last !== null && nth >= last.first && nth < last.first + last.count) return last;
    const { headerBytes, slotBytes, blockSlots, decode } = this.#layout;
    const number = Math.floor((this.#firstSlot + nth) / blockSlots);
    const lastNumber = Math.floor((this.#firstSlot + this.count - 1) / blockSlots);
    const view = yield* this.#blockOf(number, Math.min(blocksAhead, lastNumber - number));
    // Negative if the table begins in the middle of the block.
    const base = number * blockSlots - this.#firstSlot;
    const first = Math.max(base, 0);
    const count = Math.min(base + blockSlots, this.count) - first;
    const at = (each: number) => decode(view, headerBytes + (each - base) * slotBytes);
    this.lastPage = { first, count, at };
    return this.lastPage;
  }
}

export function* itemAt<Item>(table: TablePages<Item>, nth: number): Flow<Item> {
  return (table instanceof PagedTable ? yield* table.pageOf(nth) : table).at(nth);
}

/** Visits the items from the nth on, until `visit` refuses one. Returns that one, or null. */
export function* scan<Item>(
  table: TablePages<Item>,
  nth: number,
  visit: (item: Item) => boolean,
): Flow<Item | null> {
  for (let next = nth, pages = 0; next < table.count; pages++) {
    const ahead = pages < 2 ? 0 : BLOCKS_AHEAD_MAX;
    const page = table instanceof PagedTable ? yield* table.pageOf(next, ahead) : table;
    for (const end = page.first + page.count; next < end; next++) {
      const item = page.at(next);
      if (!visit(item)) return item;
    }
  }
  return null;
}

export function* itemsOf<Item>(table: TablePages<Item>): Flow<Item[]> {
  const items: Item[] = [];
  yield* scan(table, 0, (item) => items.push(item) > 0);
  return items;
}

/** If nothing was found, `nth` is the number of items. */
export interface Searched<Item> {
  readonly nth: number;
  readonly found: Item | null;
}

/**
 * The first item for which `holds` is true. It must be true for all later items, too. The search
 * begins in the block of item `guess`, and then halves the range with each block that it reads.
 */
export function* search<Item>(
  table: TablePages<Item>,
  holds: (item: Item) => boolean,
  guess = table.count >>> 1,
): Flow<Searched<Item>> {
  if (table instanceof PagedTable && table.search) return yield* table.search(holds);
  let found: Item | null = null;
  let low = 0;
  let high = table.count;
  for (let nth = Math.max(0, Math.min(guess, high - 1)); low < high; nth = (low + high) >>> 1) {
    const page = table instanceof PagedTable ? yield* table.pageOf(nth) : table;
    const from = Math.max(page.first, low);
    const to = Math.min(page.first + page.count, high);
    const first = bisect(from, to, (each) => holds(page.at(each)));
    if (first > from) low = first;
    if (first < to) {
      high = first;
      found = page.at(first);
    }
  }
  return { nth: low, found };
}

/**
 * An item of a table that is sorted by id. The partitions of a topic have consecutive ids, so the
 * page of the last search mostly shows exactly where the next one is.
 */
export function* findById<Item extends { readonly id: number }>(
  table: FileTable<Item>,
  id: number,
): Flow<Item | null> {
  const page = table.lastPage;
  const guess = page === null ? id - 1 : page.first + id - page.at(page.first).id;
  const guessed = guess >= 0 && guess < table.count ? yield* itemAt(table, guess) : null;
  if (guessed?.id === id) return guessed;
  const { found } = yield* search(table, (each) => each.id >= id, guess);
  return found?.id === id ? found : null;
}

/** The first number from `from` up to `to` for which `holds` is true; `to` if there is none. */
export function bisect(from: number, to: number, holds: (each: number) => boolean): number {
  let low = from;
  let high = to;
  while (low < high) {
    const middle = low + ((high - low) >>> 1);
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Estimates the bytes of the records from `from` to `to`, as if all records of the extent had the same size. */
export function bytesBetween(
  { offset, endOffset, bytes }: Extent,
  from: number,
  to: number,
): number {
  const records = Math.min(endOffset, to) - Math.max(offset, from);
  return records > 0 ? (bytes * records) / (endOffset - offset) : 0;
}
