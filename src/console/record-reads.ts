// Reads records of one topic for the console. A record may have 100 MiB, so each read stops after a
// number of bytes, and keeps only a short row of each record.

import type { CairnClient, Topic, TopicReadOptions, TopicRecord } from "../client/client.ts";
import { jsonOf } from "../terminal/notation/record-json.ts";
import { rowOf, sizeOf } from "./record-text.ts";
import type { Download, RecordPlace, RecordRow } from "./view/model.ts";

export const PAGE_RECORDS = 50;
const READ_BYTES_MAX = 32 * 1024 * 1024;
/** A search returns after so many records, and the page asks it to go on. */
const SEARCHED_MAX = 50_000;
/** A backward read returns after so many offsets, which may all be without a record. */
const BACKWARD_OFFSETS_MAX = 100_000;
const WINDOW_GROWTH = 8;
/** Otherwise a read would wait for ever if the cluster stopped. */
const READ_TIMEOUT_MS = 60_000;

/** The records that follow or precede an offset of one partition. */
export interface Run {
  /** The nearest first. */
  readonly rows: readonly RecordRow[];
  /** The cursor that continues after all of `rows`. */
  readonly stop: number;
  /** The partition may have more records in this direction. */
  readonly isCut: boolean;
}

export interface Scan {
  readonly rows: readonly RecordRow[];
  /** By partition. */
  readonly next: readonly number[];
  readonly searched: number;
  readonly isCut: boolean;
}

function read(topic: Topic, options: TopicReadOptions): AsyncGenerator<TopicRecord, void> {
  const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
  return topic.read({ ...options, ifTrimmed: "earliest", ifHeld: "end", signal });
}

/** Reads one partition or all in one stream, so the partitions come in any order. */
export async function scan(
  topic: Topic,
  partition: number | undefined,
  from: readonly number[],
  isWanted: (record: TopicRecord) => boolean = () => true,
): Promise<Scan> {
  const [rows, next]: [RecordRow[], number[]] = [[], [...from]];
  let [searched, bytes] = [0, 0];
  for await (const record of read(topic, { from, ...(partition !== undefined && { partition }) })) {
    if (rows.length >= PAGE_RECORDS || searched >= SEARCHED_MAX || bytes >= READ_BYTES_MAX)
      return { rows, next, searched, isCut: true };
    searched++;
    bytes += sizeOf(record);
    next[record.partition] = record.offset + 1;
    if (isWanted(record)) rows.push(rowOf(record));
  }
  return { rows, next, searched, isCut: false };
}

/** Reads ever larger windows before `before`, because offsets do not tell where the records are. */
export async function readBackward(
  topic: Topic,
  partition: number,
  startOffset: number,
  before: number,
): Promise<Run> {
  const rows: RecordRow[] = [];
  const least = Math.max(startOffset, before - BACKWARD_OFFSETS_MAX);
  let [end, bytes] = [before, 0];
  for (let size = 1; end > least && rows.length < PAGE_RECORDS && bytes < READ_BYTES_MAX;) {
    const from = Math.max(least, end - size);
    const window: RecordRow[] = [];
    for await (const record of read(topic, { partition, from })) {
      if (record.offset < end) window.push(rowOf(record));
      if (record.offset >= end - 1) break;
    }
    for (const row of window.reverse()) {
      rows.push(row);
      bytes += row.bytes;
    }
    end = from;
    const affordable = Math.ceil(((READ_BYTES_MAX - bytes) * (before - end)) / bytes);
    size = Math.min(size * WINDOW_GROWTH, affordable);
  }
  return { rows, stop: end, isCut: end > startOffset };
}

export async function firstRecord(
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
  { topic: name, records: [first, ...others], format }: Download,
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
