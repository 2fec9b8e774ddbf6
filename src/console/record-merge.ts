// Merges the wanted records of several partitions by time. A row is taken only once every other partition
// has been read up to its time, so the next page cannot begin before this one ends.

import { PAGE_RECORDS, READ_BYTES_MAX, type RecordRun } from "./record-reads.ts";
import type { RecordRow } from "./view/model.ts";

/** A search returns after about so many records, and the page asks it to go on. */
export const SEARCHED_MAX = 100_000;
const READS_AT_ONCE = 8;
/** The most rounds of reads for one page. It bounds reads of offsets without records, which no other limit counts. */
const ROUNDS_MAX = 100;

/** A place in a partition. */
export interface MergeStart {
  readonly partition: number;
  readonly offset: number;
}

export interface Merged {
  /** The page's rows, beginning with the nearest to the starts. */
  readonly records: RecordRow[];
  /** The offset from which the next page continues, for each start. */
  readonly cursor: readonly number[];
  /** The first read of each partition. */
  readonly firstRuns: readonly RecordRun[];
  readonly hasMore: boolean;
  /** How many records lie between the starts and the cursor. */
  readonly searched: number;
}

interface Head {
  readonly partition: number;
  run: RecordRun;
  taken: number;
}

export async function mergeByTime(
  starts: readonly MergeStart[],
  direction: 1 | -1,
  read: (start: MergeStart, recordsMax: number) => Promise<RecordRun>,
): Promise<Merged> {
  const heads = await mapFewAtOnce(
    starts,
    async (start): Promise<Head> => ({
      partition: start.partition,
      run: await read(start, PAGE_RECORDS),
      taken: 0,
    }),
  );
  const firstRuns = heads.map(({ run }) => run);
  const runs = [...firstRuns];
  const total = (field: "searched" | "bytes") => runs.reduce((sum, run) => sum + run[field], 0);
  const stopIn = ({ run, partition }: Head) => run.stops[partition] ?? 0;
  const records: RecordRow[] = [];
  for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
    takeRows(heads, direction, records);
    const spent = heads.filter(({ run, taken }) => run.isCut && taken === run.found.length);
    const isEnough = total("searched") >= SEARCHED_MAX || total("bytes") >= READ_BYTES_MAX;
    if (records.length >= PAGE_RECORDS || spent.length === 0 || isEnough) break;
    const share = Math.ceil(SEARCHED_MAX / spent.length);
    await mapFewAtOnce(spent, async (head) => {
      head.run = await read({ partition: head.partition, offset: stopIn(head) }, share);
      head.taken = 0;
      runs.push(head.run);
    });
  }
  let searched = total("searched");
  const cursor = heads.map((head) => {
    const left = head.run.found[head.taken];
    if (left === undefined) return stopIn(head);
    searched -= head.run.searched - left.nth;
    return left.row.offset + (direction === 1 ? 0 : 1);
  });
  const hasMore = heads.some(({ run, taken }) => run.isCut || taken < run.found.length);
  return { records, cursor, firstRuns, hasMore, searched };
}

/** Takes the nearest rows, until the page is full or a partition must be read further. */
function takeRows(heads: readonly Head[], direction: 1 | -1, records: RecordRow[]): void {
  const distanceTo = ({ run, taken }: Head): number => {
    const row = run.found[taken]?.row;
    if (row !== undefined) return direction * row.timestampMs;
    if (!run.isCut) return Infinity;
    // Sorts a partition's unread rest behind rows of the same millisecond, so those need no further
    // read.
    return run.reachedMs === null ? -Infinity : direction * run.reachedMs + 0.5;
  };
  while (records.length < PAGE_RECORDS) {
    const head = heads.reduce((best, one) => (distanceTo(one) < distanceTo(best) ? one : best));
    const next = head.run.found[head.taken];
    if (next === undefined) return;
    records.push(next.row);
    head.taken++;
  }
}

export async function mapFewAtOnce<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += READS_AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + READS_AT_ONCE).map(work))));
  return results;
}
