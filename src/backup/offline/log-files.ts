// The data directory of a stopped node, as `cairn log` reads it: its files by name, and the entries
// of its segments, in constant memory. Holds the lock against a starting node, and changes nothing.

import { close, open } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";
import {
  DataDirectoryInUse,
  type DataLock,
  lockDataDirectory,
} from "../../adapters/disk/data-lock.ts";
import { readFully } from "../../adapters/disk/file-transfer.ts";
import { BACKUP_FILE_NAME } from "../../api/backup-format/files.ts";
import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import { plural } from "../../core/base/encoding/counts.ts";
import { describeError, Failure } from "../../core/base/failure.ts";
import type { LogIndex, Position } from "../../core/base/ids.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../core/entries/entry.ts";
import {
  ARCHIVE_MANIFESTS,
  baseOfStore,
  HARD_STATE_FILE,
  indexOfCheckpoint,
  MANIFEST_FILE,
  storeFile,
} from "../../core/log/format/file-names.ts";
import { decodeHardState, HARD_STATE_FILE_BYTES } from "../../core/log/format/hard-state.ts";
import { decodeManifest, type Manifest, withoutOldStop } from "../../core/log/format/manifest.ts";
import { SECTOR_BYTES } from "../../core/log/format/sector.ts";
import {
  decodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from "../../core/log/format/segment-header.ts";
import { StoreScan } from "../../core/log/recovery/store-scan.ts";
import { CORRUPT_ENTRIES_MAX } from "../../core/log/repair/corrupt-entries.ts";
import { ProgressBar } from "../../terminal/terminal.ts";

const openAsync = promisify(open);
const closeAsync = promisify(close);

export interface FileScanOptions {
  readonly truncateFrom: LogIndex | null;
  /** A corrupt entry was durable, and its body cannot be read (src/core/log/repair/corrupt-entries.ts). */
  readonly visit: (head: EntryHead, position: Position, isCorrupt: boolean) => void;
  /** Called after each chunk with the number of bytes that were read. */
  readonly passed?: (bytes: number) => Promise<void>;
}

export class LogFiles {
  readonly directory: string;
  /** File sizes by name. */
  readonly sizes: ReadonlyMap<string, number>;
  readonly #lock: DataLock | null;
  readonly #open = new Map<string, Promise<number>>();
  /** Corrupt entries found so far, at most as many as a node would open the log with. */
  readonly #corruptEntries = new Set<LogIndex>();

  private constructor(
    directory: string,
    sizes: ReadonlyMap<string, number>,
    lock: DataLock | null,
  ) {
    this.directory = directory;
    this.sizes = sizes;
    this.#lock = lock;
  }

  /** Throws a Failure if it is not a data directory, or if a running node uses it. */
  static async open(directory: string): Promise<LogFiles> {
    const names = await readdir(directory).catch((error: unknown) => {
      throw new Failure(`cannot read ${directory}: ${describeError(error)}`);
    });
    const isDirectory = names.some((name) => name === MANIFEST_FILE || BACKUP_FILE_NAME.test(name));
    if (!isDirectory) {
      const what = `${directory} is not a data directory of a node: it has no manifest and no segments`;
      throw new Failure(what, "bad-input");
    }
    const lock = await lockAtRest(directory);
    const sizes = new Map<string, number>();
    for (const name of names.sort()) {
      const found = await stat(path.join(directory, name));
      if (found.isFile() && !name.startsWith(".")) sizes.set(name, found.size);
    }
    return new LogFiles(directory, sizes, lock);
  }

  /** The first index of every segment, ascending. */
  get bases(): LogIndex[] {
    const bases = [...this.sizes.keys()].map(baseOfStore).filter((base) => base !== null);
    return bases.sort((a, b) => a - b);
  }

  /** The size of all stores together. */
  get storeBytes(): number {
    return this.bases.reduce((sum, base) => sum + (this.sizes.get(storeFile(base)) ?? 0), 0);
  }

  get hasArchive(): boolean {
    return this.archive.files > 0 || ARCHIVE_MANIFESTS.some((name) => this.sizes.has(name));
  }

  /** The files with archived frames. */
  get archive(): { readonly files: number; readonly bytes: number } {
    const files = [...this.sizes].filter(([name]) => /\.(archive|frames)$/.test(name));
    return { files: files.length, bytes: files.reduce((sum, [, bytes]) => sum + bytes, 0) };
  }

  /** At most `length` bytes; fewer only at the end of the file. */
  async read(file: string, position: number, length: number): Promise<FrozenBytes> {
    return freeze(await readFully(await this.#descriptor(file), position, length));
  }

  async readWhole(file: string): Promise<FrozenBytes> {
    return this.read(file, 0, this.sizes.get(file) ?? 0);
  }

  /** The body of an entry that a scan has found intact; a new copy. */
  body(base: LogIndex, position: Position, head: EntryHead): Promise<FrozenBytes> {
    return this.read(storeFile(base), position + FRAME_HEADER_BYTES, head.bodyLength);
  }

  /** Null when it cannot be read. */
  async manifest(): Promise<Manifest | null> {
    if (!this.sizes.has(MANIFEST_FILE)) return null;
    const decoded = decodeManifest(await this.read(MANIFEST_FILE, 0, SECTOR_BYTES));
    return decoded.kind === "manifest" ? decoded.manifest : null;
  }

  async header(base: LogIndex): Promise<SegmentHeader | null> {
    const bytes = await this.read(storeFile(base), 0, SEGMENT_HEADER_BYTES);
    const decoded = decodeSegmentHeader(bytes);
    return decoded.kind === "header" ? decoded.header : null;
  }

  /**
   * Reads a store from its header to its end, including entries after corrupt ones. The evidence
   * that an entry was durable may come after it: then the store is read once more.
   */
  async scan(base: LogIndex, header: SegmentHeader, options: FileScanOptions): Promise<StoreScan> {
    const { visit } = options;
    let visited = 0;
    const visitOnce: FileScanOptions["visit"] = (head, position, isCorrupt) => {
      if (head.index <= visited) return;
      visited = head.index;
      if (isCorrupt) this.#corruptEntries.add(head.index);
      visit(head, position, isCorrupt);
    };
    const isLast = base === this.bases.at(-1);
    for (let durable = isLast ? await this.#durableIndex() : Number.MAX_SAFE_INTEGER; ;) {
      const scan = await this.#scanOnce(base, header, { ...options, visit: visitOnce }, durable);
      if (scan.verdict.kind !== "damage" || scan.provenIndex <= durable) return scan;
      durable = scan.provenIndex;
    }
  }

  /** Entries up to here were durable, according to all files but the stores. */
  async #durableIndex(): Promise<number> {
    const checkpoints = [...this.sizes.keys()].map((file) => indexOfCheckpoint(file) ?? 0);
    const manifest = await this.manifest();
    const stopped = manifest?.cleanStop?.endIndex ?? 0;
    if (!this.sizes.has(HARD_STATE_FILE)) return Math.max(stopped, ...checkpoints);
    const decoded = decodeHardState(await this.read(HARD_STATE_FILE, 0, HARD_STATE_FILE_BYTES));
    if (decoded.kind !== "hard-state" || manifest === null)
      return Math.max(stopped, ...checkpoints);
    const cleanStop = withoutOldStop(manifest, decoded.state).cleanStop?.endIndex ?? 0;
    return Math.max(decoded.state.durableIndex, cleanStop, ...checkpoints);
  }

  async #scanOnce(
    base: LogIndex,
    header: SegmentHeader,
    { truncateFrom, visit, passed }: FileScanOptions,
    durable: number,
  ): Promise<StoreScan> {
    const mayBeCorrupt = ({ index }: EntryHead): boolean => {
      return (
        index <= durable &&
        (this.#corruptEntries.has(index) || this.#corruptEntries.size < CORRUPT_ENTRIES_MAX)
      );
    };
    const scan = new StoreScan({ header, truncateFrom, mayBeCorrupt, visit });
    for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
      const bytes = await this.read(storeFile(base), wanted.position, wanted.length);
      scan.take(bytes);
      await passed?.(Math.min(wanted.position + bytes.length, scan.end));
    }
    return scan;
  }

  async close(): Promise<void> {
    for (const opened of this.#open.values()) await closeAsync(await opened);
    this.#open.clear();
    await this.#lock?.release();
  }

  /** Keeps one file open at a time: a log may have more files than a process can open. */
  async #descriptor(file: string): Promise<number> {
    const known = this.#open.get(file);
    if (known !== undefined) return known;
    for (const [name, opened] of this.#open) {
      this.#open.delete(name);
      await closeAsync(await opened);
    }
    const opened = openAsync(path.join(this.directory, file), "r");
    this.#open.set(file, opened);
    return opened;
  }
}

/** Null on a read-only medium, where no node can run. */
async function lockAtRest(directory: string): Promise<DataLock | null> {
  try {
    return await lockDataDirectory(directory);
  } catch (error) {
    if (error instanceof DataDirectoryInUse) throw new Failure(error.message);
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EROFS" || code === "EACCES") return null;
    throw new Failure(`cannot lock ${directory}: ${describeError(error)}`);
  }
}

/** Opens the directory, shows progress while its stores are read, and always closes it. */
export async function withLogFiles<Result>(
  directory: string,
  label: string,
  work: (files: LogFiles, advance: (bytes: number) => void) => Promise<Result>,
): Promise<Result> {
  const files = await LogFiles.open(directory);
  const total = files.storeBytes + files.archive.bytes;
  const progress = new ProgressBar(label, total);
  try {
    return await work(files, (bytes) => {
      progress.update(bytes, `${mebibytes(bytes)} of ${mebibytes(total)}`);
    });
  } finally {
    progress.stop();
    await files.close();
  }
}

export function mebibytes(bytes: number): string {
  return `${(bytes / (1024 * 1024)).toFixed(1)} MiB`;
}

/** "1 file, 2.0 MiB". */
export function filesAndBytes(files: number, bytes: number): string {
  return `${plural(files, "file")}, ${mebibytes(bytes)}`;
}
