// What `npm run bench -- log` compares: the log engine on real files with the production disk
// adapter, without network and consensus, and a file that is written in the simplest way through
// the same thread pool.

import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { FileDisk } from "../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../src/adapters/disk/index-maps.ts";
import { freeze } from "../src/core/base/encoding/bytes.ts";
import { crc32c } from "../src/core/base/encoding/crc32c.ts";
import type {
  Instant,
  LogIndex,
  NodeId,
  Offset,
  Term,
  WallMs,
  WriteId,
} from "../src/core/base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../src/core/entries/entry.ts";
import { sealFrame } from "../src/core/log/format/frame.ts";
import { Log } from "../src/core/log/log.ts";
import type { LogEvent, LogOpened, LogOptions, LogRead } from "../src/core/log/protocol.ts";
import type { Disk } from "../src/core/ports/disk.ts";

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

const NOW = 0 as Instant;

/** The defaults of an agent, with changes for a benchmark. */
export function optionsWith(changes: Partial<LogOptions> = {}): LogOptions {
  return {
    identity: {
      clusterId: "be".repeat(16),
      nodeName: "bench" as NodeId,
      instanceId: "ac".repeat(16),
    },
    segmentBytesMax: 64 * MIB,
    indexEntriesMax: 64 * KIB,
    preallocateBytes: MIB,
    cacheBytesMax: 0,
    ...changes,
  };
}

/** An entry that was prepared before the measurement, with the checksum of its body. */
export interface Made {
  /** Room for the header, then the body. */
  readonly bytes: Uint8Array;
  readonly bodyCrc: number;
  readonly records: number;
}

/** An entry with this many records of this size. */
export function made(records: number, recordBytes: number): Made {
  const body = new Uint8Array(records * recordBytes);
  for (let at = 0; at < body.length; at++) body[at] = at % 251;
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return { bytes, bodyCrc: crc32c(body), records };
}

/** An entry with one record of zeros. */
export function zeroEntry(bodyBytes: number): Made {
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + bodyBytes);
  return { bytes, bodyCrc: crc32c(bytes, 0, FRAME_HEADER_BYTES), records: 1 };
}

/** The same entry in a copy of its bytes. */
export function copyOf({ bytes, ...same }: Made): Made {
  return { bytes: bytes.slice(), ...same };
}

type ClosableDisk = Disk & { close(): Promise<void> };

/** A log in a directory of its own, driven as a node does it, but with promises. */
export class BenchLog {
  readonly #log: Log;
  readonly #disk: ClosableDisk;
  #end: LogPoint = LOG_START;
  #writeId = 0;
  #readId = 0;
  readonly #writes: { readonly writeId: number; readonly done: () => void }[] = [];
  readonly #reads = new Map<number, (read: LogRead) => void>();
  #opened: (opened: LogOpened) => void = () => {};
  #closed: () => void = () => {};

  constructor(directory: string, options: LogOptions, disk: ClosableDisk = diskOn(directory)) {
    this.#log = new Log(options);
    this.#disk = disk;
    this.#disk.attach({
      diskDone: (opId, result) => this.#step({ kind: "disk-done", opId, result }),
    });
  }

  #step(event: LogEvent): void {
    this.#log.step(NOW, event);
    const output = this.#log.takeOutput();
    if (output === null) return;
    for (const operation of output.operations) this.#disk.submit(operation);
    if (output.refused !== null || output.poisoned !== null) {
      throw new Error(`the log failed: ${JSON.stringify(output.refused ?? output.poisoned)}`);
    }
    if (output.opened !== null) this.#opened(output.opened);
    if (output.closed) this.#closed();
    for (const read of output.reads) this.#reads.get(read.readId)?.(read);
    const persisted = output.persisted ?? 0;
    while ((this.#writes[0]?.writeId ?? Number.MAX_SAFE_INTEGER) <= persisted) {
      this.#writes.shift()?.done();
    }
  }

  get end(): LogPoint {
    return this.#end;
  }

  async open(): Promise<LogOpened> {
    const opened = await new Promise<LogOpened>((resolve) => {
      this.#opened = resolve;
      this.#step({ kind: "open" });
    });
    this.#end = opened.end;
    if (opened.hardState.term === 0) {
      await this.#write({ term: 1 as Term, votedFor: null }, []);
    }
    return opened;
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#closed = resolve;
      this.#step({ kind: "close" });
    });
    await this.#disk.close();
  }

  #write(hardState: LogOpened["hardState"] | null, entries: readonly Entry[]): Promise<void> {
    const writeId = ++this.#writeId as WriteId;
    return new Promise((done) => {
      this.#writes.push({ writeId, done });
      const write = { writeId, hardState, truncateFrom: null, entries };
      this.#step({ kind: "write", write });
    });
  }

  /**
   * Appends these as the next entries. Resolves when they are durable. The bytes then still belong
   * to the log, which may keep them in memory.
   */
  append(entries: readonly Made[]): Promise<void> {
    const sealed = entries.map((one) => {
      const entry = entryAfter(this.#end, one);
      this.#end = pointAfter(entry);
      return entry;
    });
    return this.#write(null, sealed);
  }

  /** Writes a checkpoint of the current end. Only a close waits for it. */
  checkpoint(): void {
    this.#step({ kind: "checkpoint", at: this.#end, state: freeze(new Uint8Array(64)) });
  }

  read(index: number, bytesMax: number): Promise<LogRead> {
    const readId = ++this.#readId;
    return new Promise((resolve) => {
      this.#reads.set(readId, (read) => {
        this.#reads.delete(readId);
        resolve(read);
      });
      const from = { kind: "index", index: index as LogIndex } as const;
      this.#step({ kind: "read", readId, from, lastIndex: this.#end.index, bytesMax });
    });
  }
}

export function diskOn(directory: string): FileDisk {
  return new FileDisk({ directory, index: chooseIndex("auto").maps });
}

function entryAfter(before: LogPoint, { bytes, bodyCrc, records }: Made): Entry {
  const bodyLength = bytes.length - FRAME_HEADER_BYTES;
  const head: EntryHead = {
    kind: "records",
    codec: 0,
    critical: true,
    index: (before.index + 1) as LogIndex,
    term: 1 as Term,
    prevTerm: before.term,
    offset: before.endOffset as Offset,
    count: records,
    timestamp: before.timestamp as WallMs,
    bodyLength,
    bodyCrc,
    rawLength: bodyLength,
    producerId: 0,
    epoch: 0,
    sequence: 0,
  };
  return { ...head, frame: sealFrame(head, bytes) };
}

/** Makes each write durable when it returns, as for the log's files. Only Linux has this. */
const DURABLE_WRITES = process.platform === "linux" ? constants.O_DSYNC : 0;

/**
 * A plain file with durable writes through the thread pool: one call for a write and its sync if
 * the system has that, as for the log's disk, otherwise two.
 */
export class RawFile {
  readonly #file: Awaited<ReturnType<typeof open>>;
  #position = 0;

  private constructor(file: Awaited<ReturnType<typeof open>>) {
    this.#file = file;
  }

  static async make(name: string): Promise<RawFile> {
    const flags = constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC | DURABLE_WRITES;
    return new RawFile(await open(name, flags));
  }

  /** Writes zeros where data is appended later. */
  async preallocate(bytes: number): Promise<void> {
    const chunk = new Uint8Array(64 * KIB);
    for (let at = 0; at < bytes;) {
      const parts = Array.from({ length: 64 }, () => chunk);
      at += (await this.#file.writev(parts, at)).bytesWritten;
    }
    await this.#file.datasync();
  }

  async append(parts: readonly Uint8Array[]): Promise<void> {
    const { bytesWritten } = await this.#file.writev(parts, this.#position);
    this.#position += bytesWritten;
    if (DURABLE_WRITES === 0) await this.#file.datasync();
  }

  async close(): Promise<void> {
    await this.#file.close();
  }
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? 0;
}

/** Runs `once` repeatedly for `ms`, at most `most` times. Returns how often per second. */
export async function rate(
  ms: number,
  once: () => Promise<void>,
  most = Number.MAX_SAFE_INTEGER,
): Promise<number> {
  const started = performance.now();
  let times = 0;
  let now = started;
  for (; now - started < ms && times < most; times++) {
    await once();
    now = performance.now();
  }
  return (times * 1000) / (now - started);
}
