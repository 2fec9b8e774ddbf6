// Finds the page of records that a link of the console names. The partitions of a topic are merged
// by time, and a cursor has an offset for each of them.

import type { CairnClient, PartitionBounds, Topic, TopicDescription } from "../client/client.ts";
import { startsOfLast } from "../client/reads/last-records.ts";
import { firstRecord, PAGE_RECORDS, type Run, readBackward, scan } from "./record-reads.ts";
import { searchFor } from "./record-text.ts";
import type { RecordPage, RecordQuery, RecordRow } from "./view/model.ts";

/** Merging takes a read for each partition. More partitions are read in one stream. */
const MERGED_PARTITIONS_MAX = 64;
const READS_AT_ONCE = 8;

interface Partition extends PartitionBounds {
  readonly partition: number;
}

/** An offset for each chosen partition. */
type Cursor = readonly number[];
type Rows = Omit<RecordPage, "note">;

export async function readPage(
  client: CairnClient,
  query: RecordQuery & { readonly topic: string },
): Promise<RecordPage> {
  const { offset, from, before, search = "" } = query;
  const description = await client.describeTopic(query.topic);
  const pages = new Pages(client, description, query.partition);
  if (offset !== undefined) return pages.atOffset(offset, search);
  const rows =
    from === undefined
      ? await pages.backward(before, search)
      : await pages.forward(await pages.cursorAt(from), search);
  return { ...rows, note: "" };
}

class Pages {
  readonly #client: CairnClient;
  readonly #description: TopicDescription;
  readonly #topic: Topic;
  /** Undefined if all partitions are chosen. */
  readonly #only: number | undefined;
  readonly #chosen: readonly Partition[];

  constructor(client: CairnClient, description: TopicDescription, only: string | undefined) {
    const all = description.partitions.map((bounds, partition) => ({ ...bounds, partition }));
    this.#client = client;
    this.#description = description;
    this.#topic = client.topic(description.name);
    this.#only = only === undefined ? undefined : Number(only);
    this.#chosen =
      only === undefined ? all : all.filter(({ partition }) => `${partition}` === only);
    if (this.#chosen.length === 0) {
      throw new Error(`There is no partition ${only}. The last one is ${all.length - 1}.`);
    }
  }

  async atOffset(text: string, search: string): Promise<RecordPage> {
    const [bounds, other] = this.#chosen;
    if (bounds === undefined || other !== undefined) {
      throw new Error("Each partition has its own offsets. Choose a partition.");
    }
    if (!/^\d+$/.test(text)) throw new Error(`"${text}" is not an offset.`);
    const rows = await this.forward(this.#cursorOf(text), search);
    const isFound = search !== "" || rows.records[0]?.offset === Number(text);
    return { ...rows, note: isFound ? "" : whyMissing(Number(text), bounds) };
  }

  async cursorAt(from: string): Promise<Cursor> {
    if (from === "begin") return this.#chosen.map(({ startOffset }) => startOffset);
    if (!/^\d{4}-\d\d-\d\d/.test(from)) return this.#cursorOf(from);
    const fromTime = new Date(from);
    if (Number.isNaN(fromTime.getTime())) throw new Error(`"${from}" is not a time.`);
    return this.#forEach(async ({ partition, startOffset, endOffset }) => {
      if (startOffset === endOffset) return endOffset;
      return (await firstRecord(this.#topic, { partition, fromTime }))?.offset ?? endOffset;
    });
  }

  async forward(from: Cursor, search: string): Promise<Rows> {
    const starts = this.#description.partitions.map(() => 0);
    for (const [at, { partition }] of this.#chosen.entries()) starts[partition] = from[at] ?? 0;
    if (search !== "" || !this.#isMerged) {
      const found = await scan(this.#topic, this.#only, starts, searchFor(search));
      return {
        records: found.rows.toSorted((a, b) => a.timestampMs - b.timestampMs),
        older: null,
        next: this.#chosen.map(({ partition }) => found.next[partition]).join(),
        isAtEnd: !found.isCut,
        searched: found.searched,
      };
    }
    const runs = await this.#forEach(async ({ partition, endOffset }): Promise<Run> => {
      if (starts[partition] === endOffset) return { rows: [], stop: endOffset, isCut: false };
      const { rows, next, isCut } = await scan(this.#topic, partition, starts);
      return { rows, stop: next[partition] ?? 0, isCut };
    });
    const { records, cursor, hasMore } = merged(runs, 1);
    const hasOlder = this.#chosen.some(({ startOffset }, at) => startOffset < (from[at] ?? 0));
    const older = hasOlder ? from.join() : null;
    return { records, older, next: cursor.join(), isAtEnd: !hasMore, searched: 0 };
  }

  /** The records before a cursor, or the newest ones. */
  async backward(before: string | undefined, search: string): Promise<Rows> {
    const ends = this.#chosen.map(({ endOffset }) => endOffset);
    if (before === undefined && search !== "") return this.forward(ends, search);
    if (before === undefined && !this.#isMerged) return this.#newestOfMany();
    const limits = before === undefined ? ends : this.#cursorOf(before);
    const runs = await this.#forEach(({ partition, startOffset }, at) =>
      readBackward(this.#topic, partition, startOffset, limits[at] ?? 0),
    );
    const { records, cursor, hasMore } = merged(runs, -1);
    return {
      records: records.reverse(),
      older: hasMore ? cursor.join() : null,
      // An open transaction may hold back records between the newest row and the end.
      next: runs.map(({ rows: [newest], stop }) => (newest ? newest.offset + 1 : stop)).join(),
      isAtEnd: limits.join() === ends.join(),
      searched: 0,
    };
  }

  /** The last record of each partition is read, and the newest of those are kept. */
  async #newestOfMany(): Promise<Rows> {
    let page = await this.forward(await startsOfLast(this.#client, this.#description, 1), "");
    const records = [...page.records];
    for (let read = records.length; !page.isAtEnd && read < this.#chosen.length;) {
      page = await this.forward(this.#cursorOf(page.next), "");
      read = records.push(...page.records);
    }
    records.sort((a, b) => a.timestampMs - b.timestampMs);
    return { ...page, records: records.slice(-PAGE_RECORDS) };
  }

  get #isMerged(): boolean {
    return this.#chosen.length <= MERGED_PARTITIONS_MAX;
  }

  /** A link may be older than a trim, or than a partition. */
  #cursorOf(text: string): Cursor {
    if (!/^\d+(,\d+)*$/.test(text)) throw new Error(`"${text}" is neither an offset nor a time.`);
    const offsets = text.split(",").map(Number);
    return this.#chosen.map(({ startOffset, endOffset }, at) =>
      Math.min(endOffset, Math.max(startOffset, offsets[at] ?? 0)),
    );
  }

  async #forEach<Result>(
    read: (partition: Partition, at: number) => Promise<Result>,
  ): Promise<Result[]> {
    const results: Result[] = [];
    for (let at = 0; at < this.#chosen.length; at += READS_AT_ONCE) {
      const some = this.#chosen.slice(at, at + READS_AT_ONCE);
      results.push(...(await Promise.all(some.map((one, nth) => read(one, at + nth)))));
    }
    return results;
  }
}

/** Takes the nearest rows by time, until the page is full or a partition must be read further. */
function merged(runs: readonly Run[], direction: 1 | -1) {
  const heads = runs.map((run) => ({ run, taken: 0 }));
  const distanceOf = ({ run, taken }: (typeof heads)[number]) =>
    direction * (run.rows[taken]?.timestampMs ?? direction * Number.POSITIVE_INFINITY);
  const records: RecordRow[] = [];
  while (records.length < PAGE_RECORDS) {
    const head = heads.reduce((best, one) => (distanceOf(one) < distanceOf(best) ? one : best));
    const row = head.run.rows[head.taken];
    if (row === undefined) break;
    records.push(row);
    if (++head.taken === head.run.rows.length && head.run.isCut) break;
  }
  const cursor = heads.map(({ run, taken }) => {
    const left = run.rows[taken];
    return left === undefined ? run.stop : left.offset + (direction === 1 ? 0 : 1);
  });
  const hasMore = heads.some(({ run, taken }) => run.isCut || taken < run.rows.length);
  return { records, cursor, hasMore };
}

function whyMissing(offset: number, { partition, startOffset, endOffset }: Partition): string {
  if (offset < startOffset)
    return `Offset ${offset} was deleted. Partition ${partition} now begins at ${startOffset}.`;
  if (offset >= endOffset)
    return `Offset ${offset} is not written yet. The next record of partition ${partition} gets offset ${endOffset}.`;
  const causes = "a transaction's marker, an aborted or uncommitted record, or was compacted";
  return `Offset ${offset} has no record to show. It is ${causes}.`;
}
