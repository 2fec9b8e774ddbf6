// Draws the reads of the log's solo run, and checks their answers. The log may change while a read
// waits for the disk: the answer must be right for some moment since the request, and must not have
// an entry that is truncated by now.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Offset, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import {
  type Entry,
  isEmptied,
  LOG_START,
  type LogPoint,
} from "../../../src/core/entries/entry.ts";
import type { LogEvent, LogRead, ReadFrom } from "../../../src/core/log/protocol.ts";
import { answerOf } from "../../checks/disk/trial-log.ts";
import { demand } from "../expectations.ts";
import {
  bytesOf,
  type Entries,
  endOf,
  isTrimmedBy,
  type LogModel,
  PARTITIONS,
  pointAt,
  trimOf,
} from "./log-model.ts";

type Request = Extract<LogEvent, { kind: "read" }>;

/** The log at one moment. */
interface Version {
  readonly entries: Entries;
  readonly start: LogPoint;
}

/** A request without an answer. */
interface OpenRead {
  readonly request: Request;
  /** The versions of the log since it was made. */
  readonly versions: Version[];
  /** How many others were open then. */
  readonly openCount: number;
}

export class FuzzedReads {
  readonly #model: LogModel;
  readonly #open = new Map<number, OpenRead>();
  #version: Version;
  #lastId = 0;

  constructor(model: LogModel, start: LogPoint) {
    this.#model = model;
    this.#version = { entries: model.entries, start };
  }

  get openCount(): number {
    return this.#open.size;
  }

  /** Call it after each event, before the answers are checked. */
  observe(start: LogPoint): void {
    const { entries } = this.#model;
    if (entries === this.#version.entries && start === this.#version.start) return;
    this.#version = { entries, start };
    for (const { versions } of this.#open.values()) versions.push(this.#version);
  }

  /** Half of the reads begin near the end, where entries wait for the disk. */
  draw(prng: Prng): Request {
    const { entries, start } = this.#version;
    const lowest = prng.chance(1, 2) ? Math.max(start.index, entries.length - 12) : start.index;
    const index = prng.between(Math.max(1, lowest), entries.length + 1) as LogIndex;
    const request: Request = {
      kind: "read",
      readId: ++this.#lastId,
      from: this.#drawFrom(prng, index),
      lastIndex: prng.pick([index - 1, index, index + 5, entries.length, 1e6, 1e6]) as LogIndex,
      bytesMax: prng.pick([1, 300, 500, 800, 2000, 1e6]),
    };
    this.#open.set(request.readId, {
      request,
      versions: [this.#version],
      openCount: this.#open.size,
    });
    return request;
  }

  /** A read of everything from this place on. */
  all(from: ReadFrom): Request {
    const [readId, lastIndex] = [++this.#lastId, 1e6 as LogIndex];
    const request: Request = { kind: "read", readId, from, lastIndex, bytesMax: 1e6 };
    this.#open.set(readId, { request, versions: [this.#version], openCount: this.#open.size });
    return request;
  }

  #drawFrom(prng: Prng, index: LogIndex): ReadFrom {
    const { entries, decided } = this.#model;
    const before = pointAt(entries, index - 1);
    const at = (before.timestamp + prng.below(2)) as WallMs;
    const what = prng.below(10);
    if (what === 0) return { kind: "index", index };
    if (what === 1) return { kind: "offset", offset: (before.endOffset + prng.below(3)) as Offset };
    if (what === 2) return { kind: "timestamp", at };
    if (what === 3) return { kind: "last", count: prng.pick([1, 2, 7, 1000]) };
    const partition = entries[index - 1]?.partition?.id ?? prng.pick(PARTITIONS);
    const since = prng.pick([1 as LogIndex, trimOf(entries, decided, partition).keptFrom]);
    if (what === 4) return { kind: "partition-time", partition, at, since };
    const wanted = endOf(entries, partition, index - 1) + prng.below(2);
    const offset = Math.max(wanted, decided.starts.get(partition) ?? 0) as Offset;
    return { kind: "partition", partition, offset, since };
  }

  /** `isExplained`: the read has failed because of a fault that the run has caused. */
  answered(read: LogRead, isExplained: boolean, waitingMax = Infinity): void {
    const open = this.#open.get(read.readId);
    demand(open !== undefined, "a read is answered once", { readId: read.readId });
    this.#open.delete(read.readId);
    const { request, versions, openCount } = open;
    if (read.kind === "failed") {
      if (isExplained || (read.fault.code === "overloaded" && openCount > waitingMax)) return;
      const isGone = versions.some(({ start }) => isBefore(request.from, start));
      const isRight = isGone && read.fault.code === "offset-out-of-range";
      demand(isRight, "only a read of trimmed entries fails", { request, fault: read.fault });
      return;
    }
    const { entries } = read;
    const indexes = entries.map(({ index }) => index);
    const fits = entries.length <= 1 || bytesOf(entries) <= request.bytesMax;
    demand(fits, "a read keeps its limit of bytes", { request, indexes });
    const isIntact = entries.every((entry) => this.#isInLog(entry));
    demand(isIntact, "a read returns entries that are in the log", { request, indexes });
    // A read by time may find trimmed entries that are still in memory. The node drops them.
    const starts = request.from.kind === "timestamp" ? [{}, { start: LOG_START }] : [{}];
    const isRight = versions.some((version) =>
      starts.some((start) => this.#isAnswer(entries, request, { ...version, ...start })),
    );
    demand(isRight, "a read returns the first entries that it asks for", { request, indexes });
  }

  #isInLog(entry: Entry): boolean {
    const own = this.#model.entries[entry.index - 1];
    if (own?.term !== entry.term) return false;
    if (isEmptied(entry)) return isTrimmedBy(this.#model.decided, own);
    return equalBytes(entry.frame, own.frame);
  }

  /** A read of a partition may skip trimmed records. */
  #isAnswer(got: Entries, { from, lastIndex }: Request, { entries, start }: Version): boolean {
    if (isBefore(from, start)) return false;
    const isOfPartition = "partition" in from;
    const readable = entries.slice(isOfPartition ? 0 : start.index, lastIndex);
    let count = 0;
    for (const due of answerOf(readable, from.kind === "last" ? byOffset(readable, from) : from)) {
      if (got[count]?.index === due.index) count++;
      else if (!isOfPartition || !isTrimmedBy(this.#model.decided, due))
        return count > 0 && count === got.length;
    }
    return count === got.length;
  }
}

function isBefore(from: ReadFrom, start: LogPoint): boolean {
  if (from.kind === "index") return from.index <= start.index;
  return from.kind === "offset" && from.offset < start.endOffset;
}

function byOffset(readable: Entries, { count }: { readonly count: number }): ReadFrom {
  const offset = Math.max(readable[0]?.offset ?? 0, pointAt(readable).endOffset - count);
  return { kind: "offset", offset: offset as Offset };
}
