// The Disk port for one flat data directory, with most work done by the thread pool. It keeps the
// operations on each file in order and translates errors; src/core/log decides what is written. The
// simulated counterpart is sim/world/sim-disk.ts; test/adapters/contract/disk.contract.ts tests both.
//
// Nearly every write of the log is followed by a sync of the same file. Both are then made with one
// system call (O_DSYNC), which saves one way through the thread pool and one turn of the event
// loop. It is only possible if nothing else of the file waits to be synced, because such a write
// syncs only its own bytes.
//
// Names that begin with a dot do not belong to the log (the data lock is there) and are not listed.

import {
  close,
  fdatasync,
  fsync,
  open,
  readdir,
  rename,
  stat,
  statfs,
  truncate,
  unlink,
  writev,
  writevSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { assert, unreachable } from "../../core/base/assert.ts";
import type { DiskErrorCode, DiskOperation, DiskResult, FileRange } from "../../core/base/disk.ts";
import { freeze } from "../../core/base/encoding/bytes.ts";
import type { Disk, DiskInbox } from "../../core/ports/disk.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { joinedIfSmall } from "../small-parts.ts";
import { blockBytesOf } from "./block-size.ts";
import { DIRECT_AFTER, DirectReads, DirectWrites } from "./direct-io.ts";
import type { IndexKind, IndexMaps } from "./file-index.ts";
import { readEach, readNow, writeFully } from "./file-transfer.ts";
import { checkNamed, type OpenFile, OpenFiles } from "./open-files.ts";
import { ReadThread } from "./read-thread.ts";
import { isShortage, Shortages } from "./shortages.ts";
import { type DiskRead, UnreadableFiles } from "./unreadable-files.ts";

const fdatasyncAsync = promisify(fdatasync);
const fsyncAsync = promisify(fsync);
const openAsync = promisify(open);
const closeAsync = promisify(close);
const readdirAsync = promisify(readdir);
const renameAsync = promisify(rename);
const statAsync = promisify(stat);
const statfsAsync = promisify(statfs);
const truncateAsync = promisify(truncate);
const unlinkAsync = promisify(unlink);

export interface FileDiskOptions {
  /** An existing directory that this process has locked (data-lock.ts). */
  readonly directory: string;
  readonly index: IndexMaps;
  /** Descriptors kept open; more only while more operations than this are under way. */
  readonly openFilesMax?: number;
  /** Small writes or reads in a row before one is made on this thread (direct-io.ts). */
  readonly directAfter?: number;
  /** Whether this thread may wait for the disk now. Default: always. */
  readonly mayBlock?: () => boolean;
  /** Gets a notice when the system lacks resources for an operation, and when it continues. */
  readonly telemetry?: Telemetry;
  /** Called when a file is about to be fsynced, which every acknowledged change needs. */
  readonly onSync?: () => void;
}

type Write = Extract<DiskOperation, { kind: "write-at" }>;
type Sync = Extract<DiskOperation, { kind: "sync" }>;

/** A write that has not begun, and the sync that was submitted after it. */
interface WaitingWrite {
  sync: Sync | null;
}

/** A write to an idle file. It waits for its sync until the end of the tick. */
interface HeldWrite extends WaitingWrite {
  readonly write: Write;
  /** Whether this thread makes it, instead of the thread pool. */
  readonly isDirect: boolean;
}

/** A message to a thread costs about as much as so many trips through the pool. */
const THREAD_RANGES_MIN = 4;
/** From so many ranges on, the thread is worth it even if this one may wait for the disk. */
const DIRECT_RANGES_MAX = 256;

const DONE: DiskResult = { kind: "done" };
const SILENT: Telemetry = { notice: () => undefined };
/** No file has this name, so it is the queue of operations on the directory itself. */
const DIRECTORY = "";

export class FileDisk implements Disk {
  readonly #directory: string;
  readonly #onSync: (() => void) | undefined;
  readonly #index: IndexMaps;
  readonly #files: OpenFiles;
  readonly #shortages: Shortages;
  readonly #unreadable: UnreadableFiles;
  /** The last operation submitted for each file that has one under way. */
  readonly #tails = new Map<string, Promise<void>>();
  /** The last operation submitted for a file, if it is a write that has not begun. */
  readonly #waiting = new Map<string, WaitingWrite>();
  /** The last operations submitted for a file, if they are reads that have not begun. */
  readonly #waitingReads = new Map<string, DiskRead[]>();
  readonly #direct: DirectWrites;
  readonly #directReads: DirectReads;
  readonly #readThread = new ReadThread();
  #held: HeldWrite | null = null;
  #inbox: DiskInbox | null = null;
  #closed = false;

  constructor(options: FileDiskOptions) {
    this.#directory = options.directory;
    this.#onSync = options.onSync;
    this.#index = options.index;
    this.#files = new OpenFiles((file) => this.#path(file), options.openFilesMax ?? 64);
    const { directAfter = DIRECT_AFTER, telemetry = SILENT } = options;
    this.#shortages = new Shortages(telemetry);
    this.#unreadable = new UnreadableFiles(telemetry, (read) => this.#perform(read));
    this.#direct = new DirectWrites(directAfter, options.mayBlock);
    this.#directReads = new DirectReads(directAfter, options.mayBlock);
  }

  /** Which kind of index is active: for the status, and for a notice at the start. */
  get indexKind(): IndexKind {
    return this.#index.kind;
  }

  get openFiles(): number {
    return this.#files.count;
  }

  get trouble(): string | null {
    return this.#unreadable.trouble;
  }

  attach(inbox: DiskInbox): void {
    assert(this.#inbox === null, "a disk has one inbox");
    this.#inbox = inbox;
  }

  submit(operation: DiskOperation): void {
    assert(!this.#closed, "an operation on a closed disk", operation.kind);
    for (const file of filesOf(operation))
      assert(isPlainName(file), "a file name that is not plain", file);
    if (operation.kind === "sync") this.#onSync?.();
    if (this.#maybeHold(operation)) return;
    this.#enqueueHeld();
    if (operation.kind !== "read-at" || !this.#maybeReadNow(operation)) this.#enqueue(operation);
  }

  /** PERF: the promises of the usual way cost more than a small read from the page cache. */
  #maybeReadNow(read: DiskRead): boolean {
    const open = this.#tails.has(read.file) ? null : this.#files.maybeOpen(read.file);
    const bytes = open && readNow(open.fd, rangesOf(read), this.#directReads);
    if (bytes === null) return false;
    void Promise.resolve().then(() => this.#complete(read, { kind: "read", bytes: freeze(bytes) }));
    return true;
  }

  /** Holds a write and its sync until the end of the tick, if the file has nothing else to wait for. */
  #maybeHold(operation: DiskOperation): boolean {
    const held = this.#held;
    if (held !== null) {
      const isItsSync = operation.kind === "sync" && operation.file === held.write.file;
      if (!isItsSync || held.sync !== null) return false;
      held.sync = operation;
      return true;
    }
    if (operation.kind !== "write-at" || this.#tails.has(operation.file)) return false;
    const isDirect = this.#direct.mayWaitFor(operation.parts);
    this.#held = { write: operation, sync: null, isDirect };
    // The messages of this turn leave with the next tick, and must not wait for a direct write.
    if (isDirect) process.nextTick(process.nextTick, this.#writeHeld);
    else process.nextTick(this.#writeHeld);
    return true;
  }

  #enqueueHeld(): void {
    const held = this.#held;
    if (held === null) return;
    this.#held = null;
    this.#enqueue(held.write);
    if (held.sync !== null) this.#enqueue(held.sync);
  }

  /**
   * Makes the held write and its sync with one system call. PERF: the queue of a busy file takes two
   * dozen promises, for which the acknowledgement would wait.
   */
  readonly #writeHeld = (): void => {
    if (this.#held === null) return;
    const { write, sync, isDirect } = this.#held;
    const { file, position, parts } = write;
    const open = sync === null ? null : this.#files.maybeOpen(file);
    if (sync === null || open === null || open.durableFd === null || !open.isDurable) {
      this.#enqueueHeld();
      return;
    }
    this.#held = null;
    open.dirty = true;
    open.isDurable = false;
    const begunMs = performance.now();
    const judge = (written: number | Error): DiskResult | null => {
      this.#direct.took(performance.now() - begunMs);
      return checkDurableWrite(write, open, written);
    };
    if (isDirect) {
      const result = judge(writeNow(open.durableFd, write));
      if (result === DONE) this.#completeBoth(write, sync);
      else this.#setTail([file], this.#finishBoth(write, sync, result));
      return;
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#setTail([file], promise);
    open.users++;
    writev(open.durableFd, joinedIfSmall(parts), position, (error, written) => {
      const result = judge(error ?? written);
      // Frees the file first, so that the turn for these results finds it idle.
      resolve(result === DONE ? undefined : this.#finishBoth(write, sync, result));
      if (result === DONE) this.#completeBoth(write, sync);
      void this.#files.release(open);
    });
  };

  #completeBoth(write: Write, sync: Sync): void {
    this.#complete(write, DONE);
    this.#complete(sync, DONE);
  }

  /** Performs an operation after all earlier ones on its files. */
  #enqueue(operation: DiskOperation): void {
    if (operation.kind === "sync" && this.#maybeJoin(operation)) return;
    if (operation.kind === "read-at" && this.#maybeJoinRead(operation)) return;
    const files = filesOf(operation);
    const waiting: WaitingWrite = { sync: null };
    for (const file of files) {
      this.#waiting.delete(file);
      this.#waitingReads.delete(file);
    }
    if (operation.kind === "write-at") this.#waiting.set(operation.file, waiting);
    const queues = files.length === 0 ? [DIRECTORY] : files;
    const before = queues.map((queue) => this.#tails.get(queue));
    const run =
      operation.kind === "read-at"
        ? this.#runReads(operation, before[0])
        : this.#run(operation, before, waiting);
    this.#setTail(queues, run);
  }

  /** Makes later operations in these queues wait for `run`. */
  #setTail(queues: readonly string[], run: Promise<void>): void {
    for (const queue of queues) this.#tails.set(queue, run);
    void run.then(() => {
      for (const queue of queues) {
        if (this.#tails.get(queue) === run) this.#tails.delete(queue);
      }
    });
  }

  /**
   * Waits for all submitted operations, then closes every file. The inbox still gets the results.
   */
  async close(): Promise<void> {
    this.#closed = true;
    this.#enqueueHeld();
    this.#shortages.giveUp();
    this.#unreadable.close();
    await Promise.all(this.#tails.values());
    await this.#files.closeAll();
    this.#readThread.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Performs a sync together with the write before it, if that has not begun yet. */
  #maybeJoin(sync: Sync): boolean {
    const waiting = this.#waiting.get(sync.file);
    if (waiting === undefined) return false;
    this.#waiting.delete(sync.file);
    waiting.sync = sync;
    return true;
  }

  #maybeJoinRead(read: DiskRead): boolean {
    const reads = this.#waitingReads.get(read.file);
    reads?.push(read);
    return reads !== undefined;
  }

  /** Performs a read, and those that join it before it begins. */
  async #runReads(first: DiskRead, earlier: Promise<void> | undefined): Promise<void> {
    const { file } = first;
    const reads = [first];
    this.#waitingReads.set(file, reads);
    await earlier;
    if (this.#waitingReads.get(file) === reads) this.#waitingReads.delete(file);
    const ranges = reads.map(rangesOf);
    const count = ranges.reduce((sum, { length }) => sum + length, 0);
    let results: Uint8Array[] = [];
    if (count >= (this.#directReads.isAllowed ? DIRECT_RANGES_MAX : THREAD_RANGES_MIN)) {
      // If the file cannot be opened, each read finds that out below.
      results = await this.#files
        .with(file, ({ fd }) => this.#readThread.read(fd, ranges))
        .catch(() => []);
    }
    for (const [nth, read] of reads.entries()) {
      const bytes = results[nth];
      this.#complete(
        read,
        bytes === undefined ? await this.#performed(read) : { kind: "read", bytes: freeze(bytes) },
      );
    }
  }

  /**
   * An error thrown by the inbox is a bug: it is not caught, and ends the process as an unhandled
   * rejection.
   */
  async #run(
    operation: DiskOperation,
    before: readonly (Promise<void> | undefined)[],
    waiting: WaitingWrite,
  ): Promise<void> {
    for (const earlier of before) await earlier;
    if (operation.kind === "write-at") {
      if (this.#waiting.get(operation.file) === waiting) this.#waiting.delete(operation.file);
      if (waiting.sync !== null) return this.#runBoth(operation, waiting.sync);
    }
    this.#complete(operation, await this.#performed(operation));
  }

  async #runBoth(write: Write, sync: Sync): Promise<void> {
    const durable = await this.#attempted(write, () => this.#maybeWriteDurably(write));
    return this.#finishBoth(write, sync, durable);
  }

  /**
   * Reports both after both are done. `durable` is the result of the durable write, or null if it must
   * be repeated as a plain one. If it has failed, the sync is performed separately, through the other
   * descriptor, which gets the same errors from the system.
   */
  async #finishBoth(write: Write, sync: Sync, durable: DiskResult | null): Promise<void> {
    const written = durable ?? (await this.#performed(write));
    const synced = durable?.kind === "done" ? DONE : await this.#performed(sync);
    this.#complete(write, written);
    this.#complete(sync, synced);
  }

  #complete({ opId }: DiskOperation, result: DiskResult): void {
    assert(this.#inbox !== null, "a disk completes to its inbox: attach one first");
    this.#inbox.diskDone(opId, result);
  }

  /**
   * Writes durably in one call; null, without writing, if other bytes of the file are not synced.
   */
  #maybeWriteDurably({ file, position, parts }: Write): Promise<DiskResult | null> {
    return this.#files.with(file, async (open) => {
      const fd = open.isDurable ? await this.#files.maybeDurableFd(file, open) : null;
      if (fd === null) return null;
      open.dirty = true;
      open.isDurable = false;
      const begun = performance.now();
      await writeFully(fd, position, parts);
      this.#direct.took(performance.now() - begun);
      checkNamed(file, open);
      open.dirty = false;
      open.isDurable = true;
      return DONE;
    });
  }

  #performed(operation: DiskOperation): Promise<DiskResult> {
    return this.#attempted(operation, () => this.#perform(operation));
  }

  async #attempted<Result>(
    operation: DiskOperation,
    perform: () => Promise<Result>,
  ): Promise<Result | DiskResult> {
    try {
      return await perform();
    } catch (error) {
      if (isShortage(error)) return this.#attemptedAgain(operation, perform, error);
      if (operation.kind === "read-at") this.#unreadable.failed(operation, error);
      return failed(operation, error);
    }
  }

  /** All operations can be repeated: they failed before any change, or write the same again. */
  async #attemptedAgain<Result>(
    operation: DiskOperation,
    perform: () => Promise<Result>,
    first: unknown,
  ): Promise<Result | DiskResult> {
    try {
      const relieve = () => this.#files.closeOneIdle();
      return await this.#shortages.persist(first, perform, relieve);
    } catch (error) {
      return failed(operation, error);
    }
  }

  #perform(operation: DiskOperation): Promise<DiskResult> {
    switch (operation.kind) {
      case "create":
        return this.#create(operation.file);
      case "write-at":
        return this.#files.with(operation.file, async (open) => {
          open.dirty = true;
          open.isDurable = false;
          await writeFully(open.fd, operation.position, operation.parts);
          return DONE;
        });
      case "read-at":
        return this.#files.with(operation.file, async ({ fd }) => {
          const bytes = await readEach(fd, rangesOf(operation), this.#directReads);
          return { kind: "read", bytes: freeze(bytes) };
        });
      case "sync":
        return this.#files.with(operation.file, async (open) => {
          await fdatasyncAsync(open.fd);
          checkNamed(operation.file, open);
          open.dirty = false;
          open.isDurable = true;
          return DONE;
        });
      case "sync-dir":
        return this.#syncDirectory();
      case "rename":
        return this.#rename(operation.from, operation.to);
      case "unlink":
        return this.#unlink(operation.file);
      case "shorten":
        return truncateAsync(this.#path(operation.file), operation.length).then(() => DONE);
      case "list":
        return this.#list();
      case "size":
        return this.#size(operation.file);
      case "space":
        return this.#space();
      case "map":
      case "flush-map":
      case "unmap":
        return this.#performOnIndex(operation);
      default:
        return unreachable(operation);
    }
  }

  async #create(file: string): Promise<DiskResult> {
    await this.#files.create(file);
    return DONE;
  }

  async #rename(from: string, to: string): Promise<DiskResult> {
    await renameAsync(this.#path(from), this.#path(to));
    if (from === to) return DONE;
    await this.#files.renamed(from, to);
    this.#index.renamed(from, to);
    return DONE;
  }

  async #unlink(file: string): Promise<DiskResult> {
    try {
      await unlinkAsync(this.#path(file));
      this.#index.unmap(file);
    } finally {
      // A file that was deleted by hand keeps its space while it is open.
      await this.#files.forget(file);
    }
    return DONE;
  }

  #performOnIndex(
    operation: DiskOperation & { readonly kind: "map" | "flush-map" | "unmap" },
  ): Promise<DiskResult> {
    const { file } = operation;
    return this.#files.with(file, async (open) => {
      switch (operation.kind) {
        case "map":
          return { kind: "mapped", view: await this.#index.map(file, open.fd, operation.length) };
        case "flush-map":
          open.dirty = true;
          open.isDurable = false;
          await this.#index.flush(file, open.fd);
          return DONE;
        case "unmap":
          this.#index.unmap(file);
          return DONE;
      }
    });
  }

  async #syncDirectory(): Promise<DiskResult> {
    const fd = await openAsync(this.#directory, "r");
    try {
      await fsyncAsync(fd);
    } finally {
      await closeAsync(fd);
    }
    return DONE;
  }

  async #list(): Promise<DiskResult> {
    const entries = await readdirAsync(this.#directory, { withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile() && isPlainName(entry.name));
    return { kind: "listed", files: files.map(({ name }) => name).sort() };
  }

  async #size(file: string): Promise<DiskResult> {
    const { size: bytes } = await statAsync(this.#path(file));
    return { kind: "sized", bytes };
  }

  async #space(): Promise<DiskResult> {
    const found = await statfsAsync(this.#directory);
    const unit = await blockBytesOf(this.#directory, found);
    return { kind: "space", freeBytes: found.bavail * unit, totalBytes: found.blocks * unit };
  }

  #path(file: string): string {
    return join(this.#directory, file);
  }
}

/** Waits for the disk. Returns the number of bytes that were written, or the system's error. */
function writeNow(fd: number, { parts, position }: Write): number | Error {
  try {
    return writevSync(fd, parts, position);
  } catch (error) {
    return error as Error;
  }
}

/** Marks the file as durable if the write has succeeded. Null if the write must be repeated. */
function checkDurableWrite(
  write: Write,
  open: OpenFile,
  written: number | Error,
): DiskResult | null {
  try {
    if (typeof written !== "number") throw written;
    if (written < write.parts.reduce((sum, { length }) => sum + length, 0)) return null;
    checkNamed(write.file, open);
  } catch (error) {
    return isShortage(error) ? null : failed(write, error);
  }
  open.dirty = false;
  open.isDurable = true;
  return DONE;
}

function rangesOf({ position, length, more = [] }: DiskRead): FileRange[] {
  return [{ position, length }, ...more];
}

/** The files whose operations must stay in order; none for operations on the directory. */
function filesOf(operation: DiskOperation): readonly string[] {
  switch (operation.kind) {
    case "list":
    case "space":
    case "sync-dir":
      return [];
    case "rename":
      return [operation.from, operation.to];
    default:
      return [operation.file];
  }
}

/** A data directory is flat, and no file outside of it can be named. */
function isPlainName(file: string): boolean {
  return file.length > 0 && !file.startsWith(".") && !/[/\\\0]/.test(file);
}

function failed(operation: DiskOperation, error: unknown): DiskResult {
  const files = filesOf(operation).join(" to ");
  const why = error instanceof Error ? error.message : String(error);
  const code = codeOf(error);
  const remedy = REMEDIES[code ?? ""] ?? "";
  const message = `${operation.kind} ${files === "" ? "the data directory" : files}: ${why}${remedy}`;
  return { kind: "failed", code: diskErrorCode(code), message };
}

/** For errors that are not the disk's fault. */
const RIGHTS =
  "; was the node once started as root? `chown -R USER DIR` gives the data directory back to the " +
  "user that it runs as";
const REMEDIES: Readonly<Record<string, string>> = {
  EACCES: RIGHTS,
  EPERM: RIGHTS,
  EROFS: "; the file system is mounted read-only: find out why (dmesg), and mount it for writing",
};

function codeOf(error: unknown): string | null {
  const code = (error as NodeJS.ErrnoException | null)?.code;
  return typeof code === "string" ? code : null;
}

/** For a writer a used-up quota is the same as a full disk. */
export function diskErrorCode(code: string | null): DiskErrorCode {
  switch (code) {
    case "ENOSPC":
    case "EDQUOT":
      return "ENOSPC";
    case "EIO":
    case "ENOENT":
    case "EEXIST":
      return code;
    default:
      return "EOTHER";
  }
}
