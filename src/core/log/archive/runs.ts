// The frames of an archive file, which is a series of runs. An adopted segment has them in log
// order, among entries that the archive ignores. A merged or received file has each run sorted by
// partition and followed by eight zeros. So a partition is read in long pieces, and one run in
// memory is enough to read or write in log order.

import { assert } from "../../base/assert.ts";
import { type FrozenBytes, freeze, viewOf } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  LOG_START,
  partitionOf,
  pointAfter,
  storedSpanOf,
} from "../../entries/entry.ts";
import type { DiskSpace } from "../disk-space.ts";
import { type Flow, listFiles, perform } from "../flow.ts";
import { archiveFile, tableFile } from "../format/file-names.ts";
import {
  decodeHead,
  FRAME_ALIGNMENT,
  FRAME_LIMITS,
  paddedLength,
  withFrame,
} from "../format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../format/segment-header.ts";
import { type Pace, UNPACED, workOfFrame } from "../pace.ts";
import { type ArchiveFile, overwrite } from "./manifest.ts";
import type { StartOf } from "./summary.ts";
import { digestWith, listedAs, type Run, TableBuilder } from "./table.ts";

export const RUN_BYTES = 1024 * 1024;
/** A writer syncs after this many runs, because one long fsync would delay those of appends. */
const RUNS_UNSYNCED_MAX = 4;
/** The work of decoding a header, and also of adding it to a table (pace.ts). */
const HEADER_WORK = 1;

/** Whether the archive keeps an entry. Without `startOf`, no partition counts as trimmed. */
export function isLive(head: EntryHead, startOf: StartOf | undefined): boolean {
  if (listedAs(head) === null) return false;
  if (startOf === undefined) return true;
  const span = storedSpanOf(head);
  if (span !== null) return span.offset + span.count > (startOf(span.id) ?? Infinity);
  const { control } = head;
  if (control?.kind === "trim") return control.startOffset === startOf(partitionOf(head));
  return control?.kind !== "fence" || startOf(partitionOf(head)) !== null;
}

/** A frame whose body has not been verified. */
export interface FoundFrame {
  readonly head: EntryHead;
  /** Where it begins in the bytes of its run. */
  readonly at: number;
}

/** The frames of a run in log order; null if the headers are not those that the table describes. */
export function* framesIn(
  bytes: FrozenBytes,
  run: Run,
  pace: Pace,
): Flow<readonly FoundFrame[] | null> {
  if (bytes.length < run.length) return null;
  const view = viewOf(bytes);
  const frames: FoundFrame[] = [];
  let digest = 0;
  for (let at = 0; at < bytes.length; ) {
    const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
    if (decoded.kind !== "head") return null;
    if (listedAs(decoded.head) !== null) {
      frames.push({ head: decoded.head, at });
      digest = digestWith(digest, bytes, at);
    }
    at += paddedLength(decoded.length);
    if (pace.spend(HEADER_WORK)) yield* pace.rest();
  }
  if (frames.length !== run.frames || digest !== run.digest) return null;
  return frames.sort((a, b) => a.head.index - b.head.index);
}

/** Builds a table from the headers in a file; null if one of them cannot be read. */
export function* scanFrames(
  read: (position: number) => Flow<FrozenBytes>,
  { bytes: end, runBytes }: Pick<ArchiveFile, "bytes" | "runBytes">,
  visit?: (head: EntryHead) => void,
  pace: Pace = UNPACED,
): Flow<TableBuilder | null> {
  const table = new TableBuilder();
  const isAdopted = runBytes > 0;
  for (
    let position = isAdopted ? SEGMENT_HEADER_BYTES : 0;
    position + FRAME_HEADER_BYTES <= end;
  ) {
    const bytes = yield* read(position);
    const view = viewOf(bytes);
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= Math.min(bytes.length, end - position)) {
      if (!isAdopted && bytes[at] === 0) {
        table.endRun();
        at += FRAME_ALIGNMENT;
        continue;
      }
      const decoded = decodeHead(bytes, at, FRAME_LIMITS, view);
      if (decoded.kind !== "head") return null;
      if (decoded.head.kind !== "marker") visit?.(decoded.head);
      if (isAdopted && table.isRunOver(position + at, runBytes)) table.endRun();
      table.add(decoded.head, position + at, bytes, at);
      at += paddedLength(decoded.length);
      if (pace.spend(2 * HEADER_WORK)) yield* pace.rest();
    }
    if (at === 0) return null;
    position += at;
  }
  table.endRun();
  return table;
}

/** Writes a new archive file. It counts only once a manifest lists it. */
export class FileWriter {
  readonly id: number;
  readonly table = new TableBuilder();
  readonly #runBytes: number;
  readonly #blockSlots: number;
  readonly #reserve: DiskSpace | undefined;
  readonly #pace: Pace;
  #waiting: Entry[] = [];
  #waitingBytes = 0;
  #writtenBytes = 0;
  #after: LogIndex | null = null;
  #last = LOG_START;
  #finished: readonly ArchiveFile[] | null = null;

  /** With `reserve`, the file may use the reserve of a full disk. */
  constructor(id: number, runBytes: number, blockSlots: number, pace: Pace, reserve?: DiskSpace) {
    this.#pace = pace;
    this.#blockSlots = blockSlots;
    this.#reserve = reserve;
    this.id = id;
    this.#runBytes = runBytes;
  }

  get bytes(): number {
    return this.#writtenBytes + this.#waitingBytes;
  }

  /** What `finish` has returned; null until then. */
  get finished(): readonly ArchiveFile[] | null {
    return this.#finished;
  }

  /** Takes the next entries in log order. */
  *add(entries: readonly Entry[]): Flow<void> {
    assert(this.#finished === null, "a finished file never changes", this.id);
    // A few frames that wait would keep the much larger buffer that they were read into.
    const bytes = entries.reduce((sum, { frame }) => sum + frame.length, 0);
    const isSparse = 4 * bytes < (entries[0]?.frame.buffer.byteLength ?? 0);
    for (const entry of entries) {
      assert(entry.index > this.#last.index, "archived entries ascend", entry.index);
      this.#after ??= (entry.index - 1) as LogIndex;
      this.#last = pointAfter(entry);
      this.#waiting.push(isSparse ? withFrame(entry, freeze(new Uint8Array(entry.frame))) : entry);
      this.#waitingBytes += paddedLength(entry.frame.length);
      if (this.#waitingBytes >= this.#runBytes) yield* this.#writeRun();
    }
  }

  *#writeRun(): Flow<void> {
    const file = archiveFile(this.id);
    const position = this.#writtenBytes as Position;
    const bytes = new Uint8Array(this.#waitingBytes + FRAME_ALIGNMENT);
    let at = 0;
    for (const entry of this.#waiting.sort((a, b) => (listedAs(a) ?? 0) - (listedAs(b) ?? 0))) {
      bytes.set(entry.frame, at);
      this.table.add(entry, position + at, bytes, at);
      at += paddedLength(entry.frame.length);
      if (this.#pace.spend(workOfFrame(entry))) yield* this.#pace.rest();
    }
    this.table.endRun();
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#writtenBytes += bytes.length;
    if (position === 0) yield* this.#withRoom(() => perform({ kind: "create", file }));
    yield* this.#withRoom(() => perform({ kind: "write-at", file, position, parts: [bytes] }));
    if (this.table.facts.runs % RUNS_UNSYNCED_MAX === 0) yield* perform({ kind: "sync", file });
  }

  /** Returns the file once it is durable under its name; none if it got no entries. */
  *finish(): Flow<readonly ArchiveFile[]> {
    this.#finished = this.#after === null ? [] : [yield* this.#makeDurable(this.#after)];
    return this.#finished;
  }

  *#makeDurable(after: LogIndex): Flow<ArchiveFile> {
    if (this.#waiting.length > 0) yield* this.#writeRun();
    const { id, bytes } = this;
    const file = {
      id,
      after,
      last: this.#last,
      bytes,
      runBytes: 0,
      ...this.table.facts,
    };
    yield* perform({ kind: "sync", file: archiveFile(id) });
    const table = yield* this.table.encode(file, this.#blockSlots, this.#pace);
    // Creating the table syncs the directory.
    yield* this.#withRoom(() => overwrite(tableFile(id), [table]));
    return file;
  }

  #withRoom(write: () => Flow<unknown>): Flow<unknown> {
    return this.#reserve?.withReserve(write) ?? write();
  }
}

/** Removes files that no manifest lists. After a crash the next opening does it. */
export function removeFiles(files: readonly { readonly id: number }[]): Flow<void> {
  return removeExisting(files.flatMap(({ id }) => [archiveFile(id), tableFile(id)]));
}

/** Removes those of the files that exist, and returns when that is durable. */
export function* removeExisting(files: readonly string[]): Flow<void> {
  if (files.length === 0) return;
  const names = yield* listFiles();
  for (const file of files) {
    if (names.has(file)) yield* perform({ kind: "unlink", file });
  }
  yield* perform({ kind: "sync-dir" });
}
