// Finds the page of records that a link of the console names. The partitions of a topic are merged
// by time, and a cursor has an offset for each of them.

import type { CairnClient, PartitionBounds, Topic, TopicDescription } from "../client/client.ts";
import { startsOfLast } from "../client/reads/last-records.ts";
import { parseDate } from "../core/base/encoding/utc.ts";
import { type MergeStart, mapFewAtOnce, mergeByTime, SEARCHED_MAX } from "./record-merge.ts";
import {
  findTime,
  PAGE_RECORDS,
  type RecordRun,
  readBackward,
  readForward,
} from "./record-reads.ts";
import { searchFor } from "./record-search.ts";
import type { RecordPage, RecordQuery } from "./view/model.ts";

/** Merging takes a read for each partition. More partitions are read in one stream. */
const MERGED_PARTITIONS_MAX = 64;
const UNMERGED = `With more than ${MERGED_PARTITIONS_MAX} partitions, each page is sorted by itself only. Choose a partition to turn pages in order.`;

const NOTHING = { found: [], reachedMs: null, searched: 0, bytes: 0, isCut: false };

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
  return { ...rows, note: pages.isMerged ? "" : UNMERGED };
}

class Pages {
  readonly #client: CairnClient;
  readonly #description: TopicDescription;
  readonly #topic: Topic;
  readonly #chosen: readonly Partition[];

  constructor(client: CairnClient, description: TopicDescription, only: string | undefined) {
    const all = description.partitions.map((bounds, partition) => ({ ...bounds, partition }));
    this.#client = client;
    this.#description = description;
    this.#topic = client.topic(description.name);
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
    const fromTime = new Date(parseDate(from));
    if (Number.isNaN(fromTime.getTime())) throw new Error(`"${from}" is not a time.`);
    return mapFewAtOnce(this.#chosen, async ({ partition, startOffset, endOffset }) => {
      if (startOffset === endOffset) return endOffset;
      return findTime(this.#topic, { partition, startOffset, endOffset }, fromTime);
    });
  }

  async forward(from: Cursor, search: string): Promise<Rows> {
    const isWanted = searchFor(search);
    if (!this.isMerged) {
      const quota = { recordsMax: SEARCHED_MAX, isWanted };
      const { found, stops, isCut, searched } = await readForward(
        this.#topic,
        undefined,
        from,
        quota,
      );
      const records = found.map(({ row }) => row).sort((a, b) => a.timestampMs - b.timestampMs);
      return { records, older: null, next: stops.join(), isAtEnd: !isCut, searched };
    }
    const { partitions } = this.#description;
    const read = async (
      { partition, offset }: MergeStart,
      recordsMax: number,
    ): Promise<RecordRun> => {
      const stops = partitions.map(() => offset);
      if (offset === partitions[partition]?.endOffset) return { ...NOTHING, stops };
      return readForward(this.#topic, partition, stops, { recordsMax, isWanted });
    };
    const { records, cursor, hasMore, searched } = await mergeByTime(this.#startsAt(from), 1, read);
    const hasOlder = this.#chosen.some(({ startOffset }, at) => startOffset < (from[at] ?? 0));
    const older = hasOlder ? from.join() : null;
    return { records, older, next: cursor.join(), isAtEnd: !hasMore, searched };
  }

  /** The records before a cursor, or the newest ones. */
  async backward(before: string | undefined, search: string): Promise<Rows> {
    const ends = this.#chosen.map(({ endOffset }) => endOffset);
    if (before === undefined && search !== "") return this.forward(ends, search);
    if (before === undefined && !this.isMerged) return this.#newestOfMany();
    const starts = this.#startsAt(before === undefined ? ends : this.#cursorOf(before));
    const isWanted = searchFor(search);
    const merged = await mergeByTime(starts, -1, ({ partition, offset }, recordsMax) => {
      const startOffset = this.#description.partitions[partition]?.startOffset ?? 0;
      return readBackward(this.#topic, { partition, startOffset }, offset, {
        recordsMax,
        isWanted,
      });
    });
    // An open transaction may hold back records between the newest row and the end.
    const next = merged.firstRuns.map(({ found: [newest], stops }) =>
      newest ? newest.row.offset + 1 : stops.at(-1),
    );
    return {
      records: merged.records.reverse(),
      older: merged.hasMore ? merged.cursor.join() : null,
      next: next.join(),
      isAtEnd: starts.every(({ offset }, at) => offset === ends[at]),
      searched: merged.searched,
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

  get isMerged(): boolean {
    return this.#chosen.length <= MERGED_PARTITIONS_MAX;
  }

  /** A link may be older than a trim, or than a partition. */
  #cursorOf(text: string): Cursor {
    if (!/^\d+(,\d+)*$/.test(text))
      throw new Error(`"${text}" is neither an offset nor a time such as 2026-01-31T12:00Z.`);
    const offsets = text.split(",").map(Number);
    return this.#chosen.map(({ startOffset, endOffset }, at) =>
      Math.min(endOffset, Math.max(startOffset, offsets[at] ?? 0)),
    );
  }

  #startsAt(cursor: Cursor): MergeStart[] {
    return this.#chosen.map(({ partition }, at) => ({ partition, offset: cursor[at] ?? 0 }));
  }
}

function whyMissing(offset: number, { partition, startOffset, endOffset }: Partition): string {
  if (offset < startOffset)
    return `Offset ${offset} was deleted. Partition ${partition} now begins at ${startOffset}.`;
  if (offset >= endOffset)
    return `Offset ${offset} is not written yet. The next record of partition ${partition} gets offset ${endOffset}.`;
  const causes = "a transaction's marker, an aborted or uncommitted record, or was compacted";
  return `Offset ${offset} has no record to show. It is ${causes}.`;
}
