// Writes and removes archive files. A file is written a run at a time (runs.ts), and its table last.

import { assert } from "../../base/assert.ts";
import { freeze } from "../../base/encoding/bytes.ts";
import type { LogIndex, PartitionId, Position } from "../../base/ids.ts";
import { type Entry, LOG_START, pointAfter } from "../../entries/entry.ts";
import type { DiskSpace } from "../disk-space.ts";
import { type Flow, listFiles, perform } from "../flow.ts";
import { archiveFile, tableFile } from "../format/file-names.ts";
import { FRAME_ALIGNMENT, paddedLength, withFrame } from "../format/frame.ts";
import { type Pace, workOfFrame } from "../pace.ts";
import { packSalt } from "../packs/pack.ts";
import type { Packer } from "../packs/packer.ts";
import { type ArchiveFile, overwrite } from "./manifest.ts";
import { listedAs, TableBuilder } from "./table.ts";

/** A writer syncs after this many runs, because one long fsync would delay those of appends. */
const RUNS_UNSYNCED_MAX = 4;

/** With more partitions than this, a run grows in proportion, so that each partition's packs stay large. */
const RUN_PARTITIONS = 64;

export interface WriterOptions {
  readonly pace: Pace;
  /** If it is given, the file may use the reserve of a full disk. */
  readonly reserve?: DiskSpace | undefined;
  /** Absent or null: the file gets no packs. */
  readonly packer?: Packer | null;
  readonly runsUnsyncedMax?: number | undefined;
  /** The size to which a run with packs may grow. If absent, runs keep their usual size. */
  readonly runBytesMax?: number;
}

/** Writes a new archive file. It counts only once a manifest lists it. */
export class FileWriter {
  readonly id: number;
  readonly table: TableBuilder;
  readonly #runBytes: number;
  readonly #runBytesMax: number;
  readonly #runsUnsyncedMax: number;
  readonly #blockSlots: number;
  readonly #reserve: DiskSpace | undefined;
  readonly #pace: Pace;
  readonly #packer: Packer | null;
  #waiting: Entry[] = [];
  #waitingBytes = 0;
  readonly #waitingPartitions = new Set<PartitionId | null>();
  /** The runs that were written: their size without packs, and on the disk. */
  #writtenBytes = 0;
  #storedBytes = 0;
  #after: LogIndex | null = null;
  #last = LOG_START;
  #finished: readonly ArchiveFile[] | null = null;

  constructor(id: number, runBytes: number, blockSlots: number, options: WriterOptions) {
    const { pace, reserve, packer = null, runsUnsyncedMax = RUNS_UNSYNCED_MAX } = options;
    this.#runsUnsyncedMax = runsUnsyncedMax;
    this.table = new TableBuilder(packer !== null);
    this.#packer = packer;
    this.#pace = pace;
    this.#blockSlots = blockSlots;
    this.#reserve = reserve;
    this.id = id;
    this.#runBytes = runBytes;
    this.#runBytesMax = packer === null ? 0 : (options.runBytesMax ?? 0);
  }

  /** Its size without packs. */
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
      this.#waitingPartitions.add(listedAs(entry));
      if (this.#waitingBytes >= this.#fullRunBytes) yield* this.#writeRun();
    }
  }

  get #fullRunBytes(): number {
    const wanted = (this.#runBytes * this.#waitingPartitions.size) / RUN_PARTITIONS;
    return Math.max(this.#runBytes, Math.min(wanted, this.#runBytesMax));
  }

  *#writeRun(): Flow<void> {
    const file = archiveFile(this.id);
    const position = this.#storedBytes as Position;
    const bytes = yield* this.#encodeRun(position);
    this.table.endRun();
    this.#writtenBytes += this.#waitingBytes + FRAME_ALIGNMENT;
    this.#storedBytes += bytes.length;
    const isLong = this.#fullRunBytes > this.#runBytes;
    this.#waiting = [];
    this.#waitingPartitions.clear();
    this.#waitingBytes = 0;
    if (position === 0) yield* this.#withRoom(() => perform({ kind: "create", file }));
    yield* this.#withRoom(() => perform({ kind: "write-at", file, position, parts: [bytes] }));
    if (isLong || this.table.facts.runs % this.#runsUnsyncedMax === 0)
      yield* perform({ kind: "sync", file });
  }

  /** Sorts the waiting entries by partition, packs them, and adds them to the table. */
  *#encodeRun(position: Position): Flow<Uint8Array> {
    const run = this.#waiting.sort((a, b) => (listedAs(a) ?? 0) - (listedAs(b) ?? 0));
    const bytes = new Uint8Array(this.#waitingBytes + FRAME_ALIGNMENT);
    let at = 0;
    for (let first = 0; first < run.length;) {
      const salt = packSalt(this.id, position + at);
      const { entries, pack } =
        this.#packer === null
          ? { entries: run, pack: null }
          : yield* this.#packer.groupAt(run, first, salt, this.#pace);
      first += entries.length;
      for (const entry of entries) {
        this.table.add(entry, position + at, entry.frame, 0, pack?.length);
        if (pack === null) {
          bytes.set(entry.frame, at);
          at += paddedLength(entry.frame.length);
        }
        if (this.#pace.spend(workOfFrame(entry))) yield* this.#pace.rest();
      }
      if (pack === null) continue;
      bytes.set(pack, at);
      at += paddedLength(pack.length);
    }
    return bytes.subarray(0, at + FRAME_ALIGNMENT);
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
      ...(this.#packer !== null && { packedBytes: this.#storedBytes }),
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
