// Reads the log as a sequence of records, each offset once and ascending. It reads one stream from
// any server; when the stream breaks or stalls, it continues at the next offset from another
// server.

import { gunzipSync } from "node:zlib";
import type { ClientReadableStream, ServiceError } from "@grpc/grpc-js";
import {
  type RecordExtras,
  type RecordHeader,
  timeOf,
  withExtras,
} from "../../base/record-batch.ts";
import type { ReadBatch, TopicTarget } from "../../base/rpc-messages.ts";
import { decodeReadResponse, encodeReadRequest, recordsOfBatch } from "../../proto/cairn-read.ts";
import { Malformed } from "../../proto/fields.ts";
import { isAborted, onAbort, unlessAborted } from "../abort-signals.ts";
import type { ClientTime } from "../client-time.ts";
import type { Channel } from "../connection/channel.ts";
import type { Routes } from "../connection/routes.ts";
import { beyondEnd, CairnError, type LogBounds, remedyOf } from "../errors.ts";

export interface ReaderOptions {
  /** The read fails if no server has sent a record for this long although there are more. */
  readonly timeoutMs: number;
  /**
   * Another server is tried if this one has sent no record for this long although there are more.
   */
  readonly stallMs: number;
  /** The clock of both limits, which counts only the time of waiting for servers. */
  readonly time: ClientTime;
  /** The bounds of the log, linearizable. */
  readonly bounds: (signal?: AbortSignal) => Promise<LogBounds>;
  /** Called once if the read begins beyond the end of the log. */
  readonly beyondEnd: (bounds: LogBounds, from: number) => void;
  /** Where to go on when the next records were trimmed. */
  readonly ifTrimmed: "earliest" | "latest" | "error";
  /** Called when records from `from` on, up to `to`, are left out because they were trimmed. */
  readonly leftOut?: (from: number, to: number) => void;
  /** Absent: the default topic. */
  readonly topic?: TopicTarget;
  /** How much to read ahead of the iteration. */
  readonly aheadBytes?: number;
}

/** A record in the log. Its bytes are views of a larger buffer, which they keep in memory. */
export interface ReadRecord extends RecordExtras {
  readonly offset: number;
  /** In milliseconds since 1970: `createdMs`, or else the log's time, which never decreases. */
  readonly timestampMs: number;
  readonly value: Uint8Array;
  readonly key?: Uint8Array;
  readonly headers?: readonly RecordHeader[];
  /** In records of a topic: the partition that the offset belongs to. */
  readonly partition?: number;
}

/** A record with methods to decode its value. */
export interface LogRecord extends ReadRecord {
  /** The value as UTF-8. */
  text(): string;
  /** The value as JSON. Throws a SyntaxError with the offset if it is not. */
  json<Value = unknown>(): Value;
}

/** PERF: the methods are on the prototype, so that a record costs no more than its fields. */
class ReceivedRecord implements LogRecord {
  readonly offset: number;
  readonly timestampMs: number;
  readonly value: Uint8Array;
  declare readonly key?: Uint8Array;
  declare readonly headers?: readonly RecordHeader[];
  declare readonly isNull?: boolean;
  declare readonly createdMs?: number;
  declare readonly partition?: number;

  constructor(offset: number, timestampMs: number, value: Uint8Array) {
    this.offset = offset;
    this.timestampMs = timestampMs;
    this.value = value;
  }

  text(): string {
    const { buffer, byteOffset, byteLength } = this.value;
    return Buffer.from(buffer, byteOffset, byteLength).toString();
  }

  json<Value = unknown>(): Value {
    try {
      return JSON.parse(this.text());
    } catch (error) {
      throw new SyntaxError(`record ${this.offset}: ${(error as Error).message}`, { cause: error });
    }
  }
}

type Received = { -readonly [Name in keyof ReceivedRecord]: ReceivedRecord[Name] };

const READ_PATH = "/cairn.v1.Log/ReadStream";
/** How far to read ahead of the iteration; above either limit the stream is paused. */
const AHEAD_RECORDS_MAX = 4096;
const AHEAD_BYTES_MAX = 1024 * 1024;
/** An idle reader asks for the end of the log at least once in this many times `stallMs`. */
const IDLE_STALLS_MAX = 16;

/** The server has sent everything up to the end that the request named. */
const STREAM_OVER = new CairnError("cancelled", "the stream reached its end");

/**
 * Reads lists of records from `from`, or the first retained record if it is null, to `end`
 * (exclusive), or forever if that is null. When `signal` is aborted it throws "cancelled". No list
 * is empty.
 */
export async function* readRecords(
  routes: Routes,
  options: ReaderOptions,
  from: number | null,
  end: number | null,
  signal: AbortSignal | null,
): AsyncGenerator<readonly LogRecord[], void, undefined> {
  let next = from ?? 0;
  let isAtStart = from === null;
  await unlessAborted(routes.known(options.stallMs), signal ?? undefined);
  let route = routes.toReader();
  let hasFailed = false;
  const endCheck = end === null ? new EndCheck(options) : null;
  const progress = { at: options.time.now() };
  while (end === null || next < end) {
    if (isAborted(signal)) throw aborted();
    try {
      const channel = route.next();
      const stream = { from: next, end, progress, endCheck };
      for await (const received of streamFrom(channel, options, stream, signal)) {
        const records = between(received, next, end);
        const last = records.at(-1);
        if (last === undefined) continue;
        isAtStart = false;
        if (hasFailed) route = routes.toReader();
        hasFailed = false;
        next = last.offset + 1;
        if (endCheck !== null) endCheck.hasRead = true;
        yield records;
        if (end !== null && next >= end) return;
      }
    } catch (error) {
      if (error === STREAM_OVER) return;
      if (!(error instanceof CairnError)) throw error;
      if (isAborted(signal)) throw aborted(error);
      const start = error.code === "offset-out-of-range" ? Number(error.facts["startOffset"]) : 0;
      const goOn = isAtStart ? "earliest" : options.ifTrimmed;
      if (start > next && goOn !== "error") {
        const latest = end ?? (await options.bounds(signal ?? undefined)).endOffset;
        const then = goOn === "earliest" ? start : Math.max(start, latest);
        if (!isAtStart) options.leftOut?.(next, then);
        next = then;
        continue;
      }
      const isLate = end !== null && options.time.now() - progress.at >= options.timeoutMs;
      if (routes.isClosed || remedyOf(error) === "give-up" || isLate) throw error;
      hasFailed = true;
      await unlessAborted(route.failed(error), signal ?? undefined);
    }
  }
}

/** A server sends whole batches, which may begin before `next` and end after `end`. */
function between(
  records: readonly LogRecord[],
  next: number,
  end: number | null,
): readonly LogRecord[] {
  const [first, last] = [records[0], records.at(-1)];
  if (first === undefined || last === undefined) return records;
  if (first.offset >= next && (end === null || last.offset < end)) return records;
  return records.filter(({ offset }) => offset >= next && (end === null || offset < end));
}

/**
 * Compares a reader that waits for new records with the end of the log. Servers report neither that
 * the reader is beyond it, nor that they are cut off from their cluster and get no new records.
 */
class EndCheck {
  readonly #options: ReaderOptions;
  #hasReported = false;
  /** Records of a topic before this offset may be missing because they were compacted. */
  #retriedUpTo = 0;
  hasRead = false;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /**
   * Calls `stalled` if the log has had records from `next` on for `stallMs`, unless the returned
   * function is called before. It asks less and less often while there are none.
   */
  watch(next: number, signal: AbortSignal, stalled: () => void): () => void {
    const { time, stallMs, bounds, topic } = this.#options;
    let isOver = false;
    let waitMs = stallMs;
    const ask = async () => {
      const { endOffset } = await bounds(signal).catch(() => ({ endOffset: 0 }));
      if (isOver) return;
      if (endOffset <= Math.max(next, this.#retriedUpTo)) {
        waitMs = Math.min(2 * waitMs, IDLE_STALLS_MAX * stallMs);
        stop = time.alarm?.(waitMs, ask);
        return;
      }
      stop = time.alarm?.(stallMs, () => {
        // A stream of a topic begins only on a server that has caught up.
        if (topic !== undefined) this.#retriedUpTo = endOffset;
        stalled();
      });
    };
    let stop = time.alarm?.(waitMs, ask);
    return () => {
      isOver = true;
      stop?.();
    };
  }

  /** The error if the log was shorter than what was read from it; null also if that is unknown. */
  async run(from: number, signal: AbortSignal): Promise<CairnError | null> {
    if (from === 0) return null;
    try {
      const bounds = await this.#options.bounds(signal);
      if (from <= bounds.endOffset || signal.aborted) return null;
      if (this.hasRead) return restoredError(from, bounds);
      if (!this.#hasReported) this.#options.beyondEnd(bounds, from);
      this.#hasReported = true;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
    return null;
  }
}

function restoredError(from: number, bounds: LogBounds): CairnError {
  const what = `the log ends at ${bounds.endOffset}, but was read up to ${from} before`;
  return beyondEnd(from, bounds, `${what}: it was restored from an older backup`);
}

function aborted(cause?: CairnError): CairnError {
  return new CairnError("cancelled", "read: aborted", { cause });
}

interface Stream {
  readonly from: number;
  /** If it is set, there are more records, so a server that sends none has stalled. */
  readonly end: number | null;
  /** Since when the reader waits for a record. */
  readonly progress: { at: number };
  readonly endCheck: EndCheck | null;
}

/** The records of one stream. It ends only by throwing a CairnError. */
async function* streamFrom(
  channel: Channel,
  options: ReaderOptions,
  { from, end, progress, endCheck }: Stream,
  signal: AbortSignal | null,
): AsyncGenerator<readonly LogRecord[], void, undefined> {
  const { time, stallMs, topic, aheadBytes = AHEAD_BYTES_MAX } = options;
  const request = encodeReadRequest({
    from: { kind: "offset", offset: from },
    bytesMax: topic === undefined ? 0 : aheadBytes,
    maxWaitMs: 0,
    // A server that is behind may not know the topic yet.
    consistency: topic === undefined ? "local" : "linearizable",
    // The last records before the end may have been removed.
    endOffset: topic === undefined ? null : end,
    ...(topic === undefined ? {} : { topic }),
  });
  const call = await channel.stream(READ_PATH, request, stallMs, signal ?? undefined);
  const left = new AbortController();
  let next = from;
  const arrivals = new Arrivals(call, channel, {
    alarm: (stalled) =>
      endCheck?.watch(next, left.signal, stalled) ?? time.alarm?.(stallMs, stalled),
    aheadBytes,
    partition: topic?.partition ?? null,
    hasEnd: topic !== undefined && end !== null,
  });
  void endCheck?.run(from, left.signal).then((error) => {
    if (error !== null) arrivals.fail(error);
  });
  const settled = signal === null ? null : onAbort(signal, () => call.cancel());
  // The signal may have been aborted while the stream was opened.
  if (isAborted(signal)) call.cancel();
  try {
    for (;;) {
      const records = await arrivals.take();
      next = (records.at(-1)?.offset ?? 0) + 1;
      yield records;
      progress.at = time.now();
    }
  } finally {
    settled?.();
    left.abort();
    arrivals.stop();
    call.cancel();
  }
}

/** More than any batch that a server accepts. */
const DECOMPRESSED_BYTES_MAX = 1024 * 1024 * 1024;

/** If the body is not a gzip stream, the result has an empty body, which is malformed. */
export function decompress(batch: ReadBatch): ReadBatch {
  try {
    return {
      ...batch,
      codec: 0,
      body: gunzipSync(batch.body, { maxOutputLength: DECOMPRESSED_BYTES_MAX }),
    };
  } catch {
    return { ...batch, codec: 0, body: new Uint8Array(0) };
  }
}

interface ArrivalOptions {
  /** Calls its argument when no record has arrived for too long. */
  readonly alarm: (act: () => void) => (() => void) | undefined;
  /** With more bytes waiting, the stream is paused. */
  readonly aheadBytes: number;
  /** Null for the default topic. */
  readonly partition: number | null;
  /** The request named an end, where the server ends the stream. */
  readonly hasEnd: boolean;
}

/** The received records of a stream, taken many at a time, because a promise for each is slow. */
class Arrivals {
  readonly #call: ClientReadableStream<Buffer>;
  readonly #options: ArrivalOptions;
  #records: LogRecord[] = [];
  #bytes = 0;
  #error: CairnError | null = null;
  #wake: (() => void) | null = null;
  #stopAlarm: (() => void) | undefined;

  constructor(call: ClientReadableStream<Buffer>, channel: Channel, options: ArrivalOptions) {
    const { aheadBytes, hasEnd } = options;
    this.#call = call;
    this.#options = options;
    call.on("data", (bytes: Buffer) => {
      const malformed = this.#arrived(bytes);
      if (malformed !== null) {
        this.#end(new CairnError("unreachable", `${channel.address}: ${malformed.what}`));
        return;
      }
      this.#bytes += bytes.length;
      const isAhead = this.#records.length >= AHEAD_RECORDS_MAX || this.#bytes >= aheadBytes;
      if (isAhead) call.pause();
      this.#notify();
    });
    call.on("error", (error: ServiceError) => this.#end(channel.errorOf(error)));
    call.on("end", () => {
      const early = new CairnError("unreachable", `${channel.address}: the stream ended`);
      this.#end(hasEnd ? STREAM_OVER : early);
    });
  }

  #arrived(bytes: Buffer): Malformed | null {
    const response = decodeReadResponse(bytes);
    if (response instanceof Malformed) return response;
    const { partition } = this.#options;
    for (const batch of response.batches) {
      const views = recordsOfBatch(batch.codec === 0 ? batch : decompress(batch));
      if (views instanceof Malformed) return views;
      for (const view of views) {
        const { offsetDelta, value, key, headers } = view;
        const [offset, at] = [batch.offset + offsetDelta, timeOf(view, batch.timestampMs)];
        // A batch may begin with records that are trimmed.
        if (offset < response.startOffset) continue;
        const record: Received = new ReceivedRecord(offset, at, value);
        if (key !== null) record.key = key;
        if (headers.length > 0) record.headers = headers;
        if (partition !== null) record.partition = partition;
        this.#records.push(withExtras(record, view.isNull, view.createdMs));
      }
    }
    return null;
  }

  /** At least one record. Once all were taken, throws the error that ended the stream. */
  async take(): Promise<readonly LogRecord[]> {
    while (this.#records.length === 0) {
      if (this.#error !== null) throw this.#error;
      await this.#arrival();
    }
    const records = this.#records;
    this.#records = [];
    this.#bytes = 0;
    if (this.#call.isPaused()) this.#call.resume();
    return records;
  }

  fail(error: CairnError): void {
    this.#end(error);
  }

  stop(): void {
    this.#end(new CairnError("cancelled", "the stream was left"));
  }

  #arrival(): Promise<void> {
    this.#stopAlarm = this.#options.alarm(() => {
      this.#end(new CairnError("deadline-exceeded", "the server sends no records"));
    });
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #end(error: CairnError): void {
    this.#error ??= error;
    this.#notify();
  }

  #notify(): void {
    this.#stopAlarm?.();
    this.#stopAlarm = undefined;
    const wake = this.#wake;
    this.#wake = null;
    wake?.();
  }
}
