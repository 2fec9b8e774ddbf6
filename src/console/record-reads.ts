// Reads records of one topic for the console. A record may have 100 MiB, so each read stops after a
// number of bytes, and keeps only a short row of each record.

import type {
  CairnClient,
  PartitionBounds,
  Topic,
  TopicReadOptions,
  TopicRecord,
} from "../client/client.ts";
import { earliestAppend } from "../terminal/notation/place.ts";
import { jsonOf } from "../terminal/notation/record-json.ts";
import type { RecordTest } from "./record-search.ts";
import { rowOf, sizeOf } from "./record-text.ts";
import type { DownloadRequest, RecordPlace, RecordRow } from "./view/model.ts";

export const PAGE_RECORDS = 50;
export const READ_BYTES_MAX: number = 32 * 1024 * 1024;
/** A backward read returns after so many offsets, which may all be without a record. */
const BACKWARD_OFFSETS_MAX = 100_000;
const WINDOW_GROWTH = 8;
/** Otherwise a read would wait for ever if the cluster stopped. */
const READ_TIMEOUT_MS = 60_000;

/** A read ends after so many records, or with a page of wanted ones. */
export interface Quota {
  readonly recordsMax: number;
  readonly isWanted: RecordTest;
}

/** The wanted records that follow or precede a cursor. */
export interface RecordRun {
  /** The matches, nearest to the cursor first, each with the number of records that were searched before it. */
  readonly found: { readonly row: RecordRow; readonly nth: number }[];
  /** By partition: the cursor that continues after the searched records. */
  readonly stops: readonly number[];
  /** The time of the farthest record that was read; null if none was. */
  readonly reachedMs: number | null;
  readonly searched: number;
  readonly bytes: number;
  /** Whether the read stopped early, so that there may be more records in this direction. */
  readonly isCut: boolean;
}

function read(topic: Topic, options: TopicReadOptions): AsyncGenerator<TopicRecord, void> {
  const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
  return topic.read({ ...options, ifTrimmed: "earliest", ifHeld: "end", signal });
}

/** Reads one partition or all in one stream, so the partitions come in any order. */
export async function readForward(
  topic: Topic,
  partition: number | undefined,
  from: readonly number[],
  { recordsMax, isWanted }: Quota,
): Promise<RecordRun> {
  const [found, stops]: [RecordRun["found"], number[]] = [[], [...from]];
  let [searched, bytes] = [0, 0];
  // One more record tells whether the read was cut. The limit keeps the client from reading ahead.
  const options = { from, limit: recordsMax + 1, ...(partition !== undefined && { partition }) };
  for await (const record of read(topic, options)) {
    if (found.length >= PAGE_RECORDS || searched >= recordsMax || bytes >= READ_BYTES_MAX)
      return { found, stops, reachedMs: record.timestampMs, searched, bytes, isCut: true };
    if (isWanted(record)) found.push({ row: rowOf(record), nth: searched });
    searched++;
    bytes += sizeOf(record);
    stops[record.partition] = record.offset + 1;
  }
  return { found, stops, reachedMs: null, searched, bytes, isCut: false };
}

/** Reads ever larger windows before `before`, because offsets do not tell where the records are. */
export async function readBackward(
  topic: Topic,
  { partition, startOffset }: { readonly partition: number; readonly startOffset: number },
  before: number,
  { recordsMax, isWanted }: Quota,
): Promise<RecordRun> {
  const found: RecordRun["found"] = [];
  const least = Math.max(startOffset, before - BACKWARD_OFFSETS_MAX);
  let [end, searched, bytes] = [before, 0, 0];
  let reachedMs: number | null = null;
  const isDone = () =>
    found.length >= PAGE_RECORDS || searched >= recordsMax || bytes >= READ_BYTES_MAX;
  for (let size = 1; end > least && !isDone();) {
    const from = Math.max(least, end - size);
    const window: RecordRun["found"] = [];
    let count = 0;
    for await (const record of read(topic, { partition, from, limit: end - from })) {
      if (record.offset >= end) break;
      if (count++ === 0) reachedMs = record.timestampMs;
      if (isWanted(record)) window.push({ row: rowOf(record), nth: count });
      bytes += sizeOf(record);
    }
    searched += count;
    for (const { row, nth } of window.reverse()) found.push({ row, nth: searched - nth });
    end = from;
    const affordable = Math.ceil(((READ_BYTES_MAX - bytes) * (before - end)) / bytes);
    size = Math.min(size * WINDOW_GROWTH, affordable, count === 0 ? Infinity : recordsMax);
  }
  const stops: number[] = [];
  stops[partition] = end;
  return { found, stops, reachedMs, searched, bytes, isCut: end > startOffset };
}

/**
 * Finds the first record whose own time is `time` or later. The cluster finds only the time of the append,
 * which after an import is much later.
 */
export async function findTime(
  topic: Topic,
  { partition, startOffset, endOffset }: PartitionBounds & { readonly partition: number },
  time: Date,
): Promise<number> {
  const isReached = ({ timestampMs }: { timestampMs: number }) => timestampMs >= time.getTime();
  const appended = (await firstRecord(topic, { partition, fromTime: time }))?.offset ?? endOffset;
  // PERF: reads the earlier appends only if the last of them is dated ahead.
  const quota = { recordsMax: 1, isWanted: () => true };
  const [before] = (await readBackward(topic, { partition, startOffset }, appended, quota)).found;
  const begin =
    before && isReached(before.row) ? { fromTime: earliestAppend(time) } : { from: appended };
  for await (const record of read(topic, { partition, ...begin }))
    if (isReached(record)) return record.offset;
  return endOffset;
}

async function firstRecord(
  topic: Topic,
  options: TopicReadOptions,
): Promise<TopicRecord | undefined> {
  for await (const record of read(topic, { ...options, limit: 1 })) return record;
  return undefined;
}

export async function recordAt(
  topic: Topic,
  { partition, offset }: RecordPlace,
): Promise<TopicRecord> {
  const record = await firstRecord(topic, { partition, from: offset });
  if (record?.offset === offset) return record;
  throw new Error(`Partition ${partition} has no record at offset ${offset}.`);
}

/** The first record is read at once, so that the usual failures are answered with their message. */
export async function downloadOf(
  client: CairnClient,
  { topic: name, records: [first, ...others], format }: DownloadRequest,
): Promise<AsyncIterable<Uint8Array | string>> {
  if (first === undefined) throw new Error("There are no records to download.");
  const contentOf = async (place: RecordPlace) => {
    const record = await recordAt(client.topic(name), place);
    return format === "value" ? record.value : `${jsonOf(record)}\n`;
  };
  const head = await contentOf(first);
  return (async function* () {
    yield head;
    for (const place of others) yield await contentOf(place);
  })();
}
