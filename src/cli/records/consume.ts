// `cairn consume` and `cairn tail`: write records to standard output, as text or JSON.

import { fstatSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { stopperOf } from "../../client/abort-signals.ts";
import {
  type CairnClient,
  CairnError,
  type LogBounds,
  type LogRecord,
  type ReadOptions,
  type TopicReadOptions,
} from "../../client/client.ts";
import { helpersOf } from "../../client/groups/group-helpers.ts";
import { findGroup } from "../../client/groups/remote-group.ts";
import { startsOfLast } from "../../client/reads/last-records.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { type ConfirmFlags, confirm } from "../../terminal/confirm.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { earliestAppend, type PlaceInLog, placeOf } from "../../terminal/notation/place.ts";
import { Output, ProgressBar, printNote, Rate } from "../../terminal/terminal.ts";
import { findTarget, type Target, withClient } from "../connect.ts";
import {
  type ClusterFlags,
  hintWithName,
  type PlaceFlags,
  placeFlagsOf,
  quoted,
  wholeNumber,
} from "../hints.ts";
import { GroupExport } from "./group-export.ts";
import { FOLLOWER_PREFIX, hasPrograms } from "./group-members.ts";
import {
  type Destination,
  type FormatFlags,
  type Formatter,
  formatterOf,
} from "./record-output.ts";
import { parseUntil, type SelectionEnd, select, skipsRecords } from "./selection.ts";

export interface ConsumeFlags extends ClusterFlags, PlaceFlags, FormatFlags, ConfirmFlags {
  /** See `placeOf`. Absent: the first record. */
  readonly from?: string;
  /** The number of last records to read, instead of `from`. */
  readonly last?: string;
  /** See `parseUntil`. */
  readonly until?: string;
  readonly count?: string;
  readonly follow?: boolean;
  readonly group?: string;
}

const ANSWER_MS = 5_000;
/** Collects this many bytes before a write. Received records never wait for later ones. */
const CHUNK_BYTES = 64 * 1024;
/** How long to wait for a pipe's reader to exit before the first commit. It may still be starting then. */
const FIRST_LEAVE_MS = 500;
const LEAVE_MS = 10;

export async function runConsume(flags: ConsumeFlags): Promise<void> {
  refuseGroupWithPlace(flags);
  const last = flags.last === undefined ? null : wholeNumber("--last", flags.last);
  const nowMs = Date.now();
  const place = placeOf(flags.from, nowMs);
  const until = flags.until === undefined ? null : parseUntil(flags.until, place, nowMs);
  const count = flags.count === undefined ? null : wholeNumber("--count", flags.count);
  const { topic, partition } = placeFlagsOf(flags);
  const format = formatterOf(flags, findDestination(flags));
  const target = findTarget(flags);
  await checkReachable(target);
  const interrupted = stopperOf(undefined, ["SIGINT", "SIGTERM"]);
  // Ctrl-C is the normal end of --follow. Otherwise the output is incomplete.
  let isComplete =
    (flags.follow === true || flags.group !== undefined) && count === null && until === null;
  await withClient(target, {}, async (client) => {
    const { signal } = interrupted;
    try {
      const { group, follow = false } = flags;
      const name = topic ?? DEFAULT_TOPIC;
      if (group !== undefined && until === null)
        await copyAsMember(client, { ...flags, group, topic: name }, count, format, signal);
      else if (group !== undefined && until !== null) {
        await copyNew(
          await GroupExport.begin(client, group, name, signal),
          name,
          { until, count },
          format,
          signal,
        );
        // Reports success once the group has committed, because a script would drop the output of a
        // failed run.
        isComplete = true;
      } else {
        const wanted = { place, until, last, count, follow, partition };
        await copy(await findSpan(client, topic, wanted, signal), format, signal, { follow });
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  });
  if (interrupted.signal.aborted && !isComplete) process.exitCode = EXIT.interrupted;
}

function findDestination({ follow, group }: ConsumeFlags): Destination {
  if (process.stdout.isTTY === true) return "terminal";
  return follow === true || group !== undefined ? "stream" : "file";
}

/** A read waits for ever if no member can be reached, so ask once before. */
async function checkReachable(target: Target): Promise<void> {
  await withClient(target, { timeoutMs: ANSWER_MS }, async (client) => {
    try {
      await client.servers();
    } catch (error) {
      // A member that denies the request is there, too.
      if (!(error instanceof CairnError) || error.code !== "permission-denied") throw error;
    }
  });
}

interface Wanted {
  readonly place: PlaceInLog;
  readonly until: SelectionEnd | null;
  /** Instead of `place`: the number of last records. */
  readonly last: number | null;
  readonly count: number | null;
  readonly follow: boolean;
  readonly partition: number | undefined;
}

type Rest = Pick<ReadOptions, "onBeyondEnd" | "signal">;

/** What to read, and how much that is if it is known. */
interface Span {
  read(rest: Rest): AsyncGenerator<LogRecord>;
  /** How many records there are from the first one that is read; null if that is unknown. */
  recordsFrom(first: number): number | null;
  /** The requested offset, for errors. */
  readonly from: number | undefined;
}

/** The read that is sent to the cluster for a `Wanted` selection. */
interface Asked extends Omit<Wanted, "follow"> {
  /** Whether the read waits for new records. */
  readonly isOpen: boolean;
}

async function findSpan(
  client: CairnClient,
  topic: string | undefined,
  { follow, ...wanted }: Wanted,
  signal: AbortSignal,
): Promise<Span> {
  const { place, until, count } = wanted;
  const skips = skipsRecords(place, until);
  const asked = {
    ...wanted,
    place: place instanceof Date ? earliestAppend(place) : place,
    count: skips ? null : count,
    isOpen: until === null && (follow || count !== null),
  };
  const span =
    topic === undefined
      ? await spanOf(client, asked, signal)
      : await topicSpanOf(client, topic, asked, signal);
  // PERF: returns the read unwrapped if nothing is filtered, because another generator slows it.
  if (!skips && typeof until !== "number") return span;
  return {
    read: (rest) => select(span.read(rest), place, until, count),
    recordsFrom: () => null,
    from: span.from,
  };
}

/** Refuses an offset for several partitions. */
function checkOffsetFlag(
  flag: string,
  place: PlaceInLog | null,
  topic: string,
  partitions: number,
  remedy: string,
): void {
  if (typeof place !== "number" || partitions === 1) return;
  const what = `${flag}: ${topic} has ${partitions} partitions, each with its own offsets`;
  throw new CommandError(`${what}: ${remedy}`, EXIT.usage);
}

/** The offset of the first of the last `last` records, or the start of the log. */
async function startOfLast(
  client: CairnClient,
  last: number,
  signal: AbortSignal,
): Promise<number> {
  const end = await client.checkTail({ signal });
  const { startOffset } = await client.status({ signal });
  return Math.min(end, Math.max(startOffset, end - last));
}

async function spanOf(
  client: CairnClient,
  { place: given, last, count, isOpen }: Asked,
  signal: AbortSignal,
): Promise<Span> {
  const place = last === null ? given : await startOfLast(client, last, signal);
  const limit = count === null ? {} : { limit: count };
  // Without an end offset the read needs no leader, only a member that answers.
  const end = isOpen && place !== "end" ? null : await client.checkTail({ signal });
  const from = place === "end" ? (end ?? 0) : place;
  if (typeof from === "number" && end !== null && from > end) {
    throw new CommandError(
      `--from: the log ends at ${end}, before ${from}; use --follow to wait for it`,
    );
  }
  const begin = from instanceof Date ? { fromTime: from } : from === "begin" ? {} : { from };
  return {
    read: (rest) => client.read({ ...begin, ...limit, follow: isOpen, ...rest }),
    recordsFrom: (first) => count ?? (isOpen || end === null ? null : end - first),
    from: typeof from === "number" ? from : undefined,
  };
}

/** The span of a topic: all partitions, or one. */
async function topicSpanOf(
  client: CairnClient,
  name: string,
  { place, until, last, count, isOpen, partition }: Asked,
  signal: AbortSignal,
): Promise<Span> {
  const topic = await client.describeTopic(name, { signal });
  const { partitions } = topic;
  const readCount = partition === undefined ? partitions.length : 1;
  checkOffsetFlag("--from", place, name, readCount, "choose one with --partition");
  checkOffsetFlag("--until", until, name, readCount, "choose one with --partition");
  const only = partition === undefined ? {} : { partition };
  const starts =
    last === null
      ? partitions.map(({ endOffset }) => endOffset)
      : await startsOfLast(client, topic, last, { signal, ...only });
  const isFromEnd = last !== null || place === "end";
  const from = isFromEnd && partition === undefined ? starts : starts[partition ?? 0];
  const begin = place instanceof Date ? { fromTime: place } : {};
  const read: TopicReadOptions = {
    ...(isFromEnd ? { from: from ?? 0 } : typeof place === "number" ? { from: place } : begin),
    ...only,
    ...(count === null ? {} : { limit: count }),
    follow: isOpen,
  };
  return {
    read: (rest) => client.topic(name).read({ ...read, ...rest }),
    recordsFrom: () => count,
    from: typeof place === "number" ? place : undefined,
  };
}

async function copy(
  { read, recordsFrom, from }: Span,
  format: Formatter,
  interrupted: AbortSignal,
  { follow = false, awaitsReader = false },
): Promise<void> {
  const output = new Output();
  let progress: ProgressBar | null = null;
  const rate = new Rate();
  const chunk = new Chunk(output, awaitsReader);
  const beyond = new AbortController();
  const signal = AbortSignal.any([interrupted, output.closed, beyond.signal]);
  const onBeyondEnd = ({ endOffset }: LogBounds) => {
    const what = `--from: the log ends at ${endOffset}, before ${from}`;
    if (follow) printNote(`${what}: waiting for more records`);
    else beyond.abort(new CommandError(`${what}; use --follow to wait for it`));
  };
  let done = 0;
  try {
    for await (const record of read({ onBeyondEnd, signal })) {
      // On a terminal the records themselves show the progress.
      if (done === 0 && process.stdout.isTTY !== true) {
        progress = new ProgressBar("reading", recordsFrom(record.offset));
      }
      format(record, chunk);
      done++;
      if (chunk.bytes >= CHUNK_BYTES) await chunk.write();
      else chunk.writeSoon();
      if (done % 1000 === 0) {
        progress?.update(done, `${grouped(done)} records, ${grouped(rate.of(done))}/s`);
      }
    }
    await chunk.end(awaitsReader ? FIRST_LEAVE_MS : 0);
  } catch (error) {
    output.closed.throwIfAborted();
    beyond.signal.throwIfAborted();
    // If interrupted, writes the records that have arrived.
    await chunk.end(0);
    throw error;
  } finally {
    progress?.stop();
  }
}

/** Commits once, after the last record. A script that drops the output of a failed run loses nothing. */
async function copyNew(
  from: GroupExport,
  topic: string,
  { until, count }: { readonly until: SelectionEnd; readonly count: number | null },
  format: Formatter,
  interrupted: AbortSignal,
): Promise<void> {
  checkOffsetFlag("--until", until, topic, from.partitionCount, "give a time or `end`");
  const span: Span = {
    read: ({ signal = interrupted }) => from.read(until, count, signal),
    recordsFrom: () => null,
    from: undefined,
  };
  await copy(span, format, interrupted, { awaitsReader: isPipe(process.stdout.fd) });
  await from.commit();
}

/** Commits a batch once it has been written. */
async function copyAsMember(
  client: CairnClient,
  { group, topic, ...flags }: ConfirmFlags & { readonly group: string; readonly topic: string },
  count: number | null,
  format: Formatter,
  interrupted: AbortSignal,
): Promise<void> {
  if (count === 0) return;
  let mayShare = flags.yes === true;
  const protectPrograms = async (): Promise<void> => {
    if (mayShare || !hasPrograms(await findGroup(helpersOf(client).client, group))) return;
    const harm = `a program runs as the group ${group}, and would never get the records that this command prints`;
    await confirm(
      `${harm}. Go on?`,
      `${harm}; to look at them, leave out --group; to take them`,
      flags,
    );
    mayShare = true;
  };
  await protectPrograms();
  const output = new Output();
  const chunk = new Chunk(output);
  const enough = new AbortController();
  const signal = AbortSignal.any([interrupted, enough.signal]);
  const mayLeave = count === null && isPipe(process.stdout.fd);
  let done = 0;
  try {
    const options = { signal, memberPrefix: FOLLOWER_PREFIX };
    for await (const batch of client.group(group).consume([topic], options)) {
      // A program may have joined since, as after its restart.
      await protectPrograms();
      const records = batch.records.slice(0, (count ?? Infinity) - done);
      for (const record of records) format(record, chunk);
      await chunk.end(!mayLeave ? 0 : done === 0 ? FIRST_LEAVE_MS : LEAVE_MS);
      done += records.length;
      const unwanted = batch.records[records.length];
      if (unwanted !== undefined) return await batch.commit(unwanted.offset);
      if (done === count) enough.abort();
    }
  } catch (error) {
    if (!(error instanceof CairnError && error.code === "cancelled")) throw error;
  }
}

function isPipe(fd: number): boolean {
  const stats = fstatSync(fd);
  return stats.isFIFO() || stats.isSocket();
}

/** Collects pieces for standard output. */
class Chunk {
  readonly #output: Output;
  /** Whether `write` holds back the last byte until `end`. */
  readonly #keepsLast: boolean;
  #pieces: Uint8Array[] = [];
  #bytes = 0;
  #isScheduled = false;

  constructor(output: Output, keepsLast = false) {
    this.#keepsLast = keepsLast;
    this.#output = output;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(piece: Uint8Array): void {
    if (piece.length === 0) return;
    this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  async write(keepsLast = this.#keepsLast): Promise<void> {
    const joined = Buffer.concat(this.#pieces);
    const length = keepsLast ? Math.max(0, joined.length - 1) : joined.length;
    this.#pieces = [];
    this.#bytes = 0;
    this.add(joined.subarray(length));
    if (length > 0) await this.#output.write(joined.subarray(0, length));
  }

  /**
   * Flushes the output, optionally pausing before the last byte. A pipe buffers more than a reader such
   * as `head` wants, and only a later write shows that the reader has gone.
   */
  async end(pauseMs: number): Promise<void> {
    if (pauseMs > 0 && this.#bytes > 0) {
      await this.write(true);
      await this.#output.flush();
      await sleep(pauseMs);
    }
    await this.write(false);
    await this.#output.flush();
  }

  /** Writes in the next round of the event loop, with all that arrives in this one. */
  writeSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.write().catch(() => undefined);
    });
  }
}

function refuseGroupWithPlace(flags: ConsumeFlags): void {
  const { group, from, topic = DEFAULT_TOPIC } = flags;
  if (group === undefined || from === undefined) return;
  const options = `--topic ${quoted(topic)} --to ${quoted(from)}`;
  const how = `move it with \`${hintWithName("groups reset", group, options, flags)}\``;
  const what = "--from: does not go with --group, which continues where the group stands";
  throw new CommandError(`${what}; ${how}`, EXIT.usage);
}
