// Determines where a read begins and ends, for the whole log and for each partition of a topic.
// reader.ts reads the records in between. The program's options are checked before any request is
// sent.

import type { TopicTarget } from "../../base/rpc-messages.ts";
import { maybeCount, maybeDate, maybeFunction, oneOf } from "../arguments.ts";
import { type Call, readBatchCall } from "../calls.ts";
import type { ClientTime } from "../client-time.ts";
import type { Routes } from "../connection/routes.ts";
import { beyondEnd, type LogBounds } from "../errors.ts";
import { type LogRecord, readRecords } from "./reader.ts";

export interface ReadOptions {
  /** Aborting it makes the call reject with "cancelled". */
  readonly signal?: AbortSignal;
  /** The first offset to read. Default: the first record that was not trimmed. */
  readonly from?: number;
  /** Instead of `from`: begin at the first batch with this timestamp or a later one. */
  readonly fromTime?: Date;
  /** Wait for new records at the end of the log. Default: stop at the current end. */
  readonly follow?: boolean;
  /** The most records to read. */
  readonly limit?: number;
  /**
   * Where to continue if the next records were trimmed: at the first remaining record, at the end
   * of the log, or nowhere, with the error "offset-out-of-range". Default "error".
   */
  readonly ifTrimmed?: "earliest" | "latest" | "error";
  /**
   * Called once if `from` is beyond the end of the log; perhaps it is an offset of another log.
   * With `follow` the read then waits until the log has grown that far, else it ends. Default:
   * with `follow` emits a process warning with the code CAIRN_READ_BEYOND_END, else throws
   * "offset-out-of-range".
   */
  readonly onBeyondEnd?: (bounds: LogBounds) => void;
}

/** The checked options of a read. */
export interface ReadPlan {
  readonly from: number | null;
  readonly time: Date | undefined;
  readonly follow: boolean;
  /** Infinity: no limit. */
  readonly limit: number;
  readonly ifTrimmed: "earliest" | "latest" | "error";
  readonly onBeyondEnd: ((bounds: LogBounds) => void) | undefined;
}

export function readPlan(options: ReadOptions): ReadPlan {
  const { follow = false, limit, ifTrimmed = "error", onBeyondEnd } = options;
  const all = Number.POSITIVE_INFINITY;
  oneOf("read: ifTrimmed", ["earliest", "latest", "error"], ifTrimmed);
  return {
    from: maybeCount("read: from", options.from) ?? null,
    time: maybeDate("read: fromTime", options.fromTime),
    follow,
    limit: limit === all ? all : (maybeCount("read: limit", limit) ?? all),
    ifTrimmed,
    onBeyondEnd: maybeFunction("read: onBeyondEnd", onBeyondEnd),
  };
}

/** How reads use the client. */
export interface ReadPorts {
  readonly routes: Routes;
  readonly time: ClientTime;
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  call<Result>(call: Call<Result>): Promise<Result>;
}

/** A partition of a topic to read. */
export interface ReadPlace {
  readonly topic: TopicTarget;
  readonly aheadBytes: number;
}

export class LogReads {
  readonly #ports: ReadPorts;

  constructor(ports: ReadPorts) {
    this.#ports = ports;
  }

  /** Records in blocks up to `end`, exclusive; null: without end. */
  async *blocks(
    { from: given, time, ifTrimmed, onBeyondEnd }: ReadPlan,
    end: number | null,
    signal: AbortSignal | null,
    place?: ReadPlace,
  ): AsyncGenerator<readonly LogRecord[], void, undefined> {
    const topic = place?.topic;
    const from = time === undefined ? given : await this.#first(time, signal, topic);
    const bounds = (left?: AbortSignal) => this.#bounds(left, topic);
    if (end !== null && from !== null && from > end) {
      const known = await bounds(signal ?? undefined);
      if (onBeyondEnd === undefined) throw beyondEnd(from, known);
      onBeyondEnd(known);
      return;
    }
    const { routes, time: clock, timeoutMs, attemptTimeoutMs: stallMs } = this.#ports;
    const reader = {
      ...{ timeoutMs, stallMs, time: clock, ifTrimmed, bounds, ...place },
      beyondEnd: onBeyondEnd ?? warnBeyondEnd,
    };
    yield* readRecords(routes, reader, from, end, signal);
  }

  /** The offset of the first batch at this time or later; the end of the log if there is none. */
  async #first(time: Date, signal: AbortSignal | null, topic?: TopicTarget): Promise<number> {
    const from = { kind: "timestamp", timestampMs: time.getTime() } as const;
    const call = readBatchCall(from, "linearizable", signal ?? undefined, topic);
    const { batches, startOffset, endOffset } = await this.#ports.call(call);
    // The batch may begin with trimmed records.
    return Math.max(batches[0]?.offset ?? endOffset, startOffset);
  }

  async #bounds(signal: AbortSignal | undefined, topic?: TopicTarget): Promise<LogBounds> {
    const call = readBatchCall({ kind: "latest" }, "linearizable", signal, topic);
    const { startOffset, endOffset } = await this.#ports.call(call);
    return { startOffset, endOffset };
  }
}

export function warnBeyondEnd({ endOffset }: LogBounds, from: number): void {
  const what = `cairnlog: asked to read from offset ${from}, the log ends at ${endOffset}`;
  process.emitWarning(what, { code: "CAIRN_READ_BEYOND_END" });
}
