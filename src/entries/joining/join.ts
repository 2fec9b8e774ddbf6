// Joins the bodies of neighbouring entries into one batch. It needs no log, disk or reader: `joinEntries`
// takes entries, and src/log/format/frame-run.ts takes frames that were never decoded.

import {
  type Entry,
  FRAME_HEADER_BYTES,
  KAFKA_CODEC,
  type PartitionSpan,
  spanOf,
} from "../entry.ts";
import { type BatchWriter, CairnWriter, KafkaWriter } from "./batch-writers.ts";
import {
  type FetchedBatch,
  JOINED_ENTRIES_MIN,
  JOINED_FRAME_BYTES_MAX,
  type JoinedBatch,
  type JoinFormat,
} from "./joined-batch.ts";
import { RecordWalker } from "./record-walker.ts";
import { INPUT_BYTES_MAX, WORKSPACE } from "./workspace.ts";

const WALKER = new RecordWalker();

/** Builds one batch. Only one joiner can be in use at a time, because all share the workspace. */
export class Joiner {
  readonly #writer: BatchWriter;

  constructor(format: JoinFormat, firstLogTime: number) {
    this.#writer = format === "kafka" ? new KafkaWriter() : new CairnWriter(firstLogTime);
  }

  /** Adds a body in the workspace that has `count` records. After false, the joiner is of no use. */
  add(isKafka: boolean, start: number, end: number, logTime: number, count: number): boolean {
    const writer = this.#writer;
    const expected = writer.count + count;
    const isUsual = isKafka
      ? WALKER.walkKafka(start, end, writer)
      : WALKER.walkCairn(start, end, logTime, writer);
    return isUsual && writer.count === expected;
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }
}

/** Whether the Kafka body at `start` has no compression, and no other attribute. */
export function hasNoAttributes(bytes: Uint8Array, start: number): boolean {
  return bytes[start] === 0 && bytes[start + 1] === 0;
}

/** Joins each run of small entries among the batches of one partition, and keeps the others. */
export function joinEntries(
  batches: readonly FetchedBatch[],
  format: JoinFormat,
): readonly FetchedBatch[] {
  if (batches.length < JOINED_ENTRIES_MIN) return batches;
  const result: FetchedBatch[] = [];
  for (let first = 0, end = 0; first < batches.length; first = end) {
    end = Math.max(first + 1, runEnd(batches, first));
    const isLong = end - first >= JOINED_ENTRIES_MIN;
    const joined = isLong ? joinRun(batches.slice(first, end) as Entry[], format) : null;
    if (joined !== null) result.push(joined);
    else for (let nth = first; nth < end; nth++) result.push(batches[nth] as FetchedBatch);
  }
  return result;
}

function runEnd(batches: readonly FetchedBatch[], first: number): number {
  let end = first;
  for (let bytes = 0; end < batches.length; end++) {
    const entry = batches[end] as FetchedBatch;
    if (entry.kind === "joined" || !isJoinable(entry)) break;
    bytes += entry.frame.length;
    if (bytes > INPUT_BYTES_MAX || (end > first && !follows(entry, batches[end - 1] as Entry)))
      break;
  }
  return end;
}

function isJoinable({ kind, codec, frame, transaction, isCompacted }: Entry): boolean {
  if (kind !== "topic-records" && kind !== "records") return false;
  if (frame.length > JOINED_FRAME_BYTES_MAX || transaction !== undefined || isCompacted)
    return false;
  return codec === 0 || (codec === KAFKA_CODEC && hasNoAttributes(frame, FRAME_HEADER_BYTES));
}

function follows(entry: Entry, before: Entry): boolean {
  const { offset, count } = before.partition ?? before;
  const isNext = (entry.partition ?? entry).offset === offset + count;
  return isNext && entry.term === before.term && entry.timestamp >= before.timestamp;
}

function joinRun(run: readonly Entry[], format: JoinFormat): JoinedBatch | null {
  const { term, timestamp } = run[0] as Entry;
  const partition = { ...(spanOf(run[0] as Entry) as PartitionSpan), count: 0 };
  const joiner = new Joiner(format, timestamp);
  let frameBytes = 0;
  for (const entry of run) {
    const { frame, codec } = entry;
    const { count } = entry.partition ?? entry;
    WORKSPACE.set(frame);
    if (
      !joiner.add(codec === KAFKA_CODEC, FRAME_HEADER_BYTES, frame.length, entry.timestamp, count)
    )
      return null;
    partition.count += count;
    frameBytes += frame.length;
  }
  return {
    kind: "joined",
    format,
    partition,
    term,
    timestamp,
    body: joiner.finish(),
    entryCount: run.length,
    frameBytes,
    source: run,
  };
}
