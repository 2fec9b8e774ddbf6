// A limited set of open file descriptors of one data directory; the least recently used is closed
// first. An operation holds its descriptor while it runs, so that it is not closed meanwhile.

import { close, constants, fstatSync, open } from "node:fs";
import { promisify } from "node:util";

const openAsync = promisify(open);
const closeAsync = promisify(close);

export interface OpenFile {
  readonly fd: number;
  /** Number of operations that use the descriptor. */
  users: number;
  /** Written since the last sync: closed only if no clean file is left to close. */
  dirty: boolean;
  /**
   * All bytes of the file are known to be durable: it was created here, or synced since it was
   * opened.
   */
  isDurable: boolean;
  /** The file had a name when it was opened; some network disks never report names. */
  readonly isNamed: boolean;
  /** A second descriptor, whose writes are durable when they return; null until it is needed. */
  durableFd: number | null;
}

/** Makes a write include what fdatasync does for its bytes (Linux, open(2)); 0 elsewhere. */
const DURABLE_WRITES = process.platform === "linux" ? constants.O_DSYNC : 0;

/**
 * Throws if the file was deleted: then everything written to it is lost when the process ends, even
 * if it is synced.
 */
export function checkNamed(file: string, { fd, isNamed }: OpenFile): void {
  // PERF: takes a microsecond; the sync before it took a hundred.
  if (!isNamed || fstatSync(fd).nlink > 0) return;
  throw new Error(
    `${file} was removed from the data directory while the node runs: nothing more can be stored. ` +
      `Before you stop this node, bring the file back with \`cp /proc/${process.pid}/fd/${fd} DATA-DIR/${file}\` ` +
      "(on Linux), and find out what deletes its files. Keep the directory; start with an empty one " +
      "only if the other members have a majority without this one",
  );
}

export class OpenFiles {
  readonly #pathOf: (file: string) => string;
  readonly #filesMax: number;
  /** Least recently used first. */
  readonly #files = new Map<string, OpenFile>();
  #newest: OpenFile | null = null;

  constructor(pathOf: (file: string) => string, filesMax: number) {
    this.#pathOf = pathOf;
    this.#filesMax = filesMax;
  }

  get count(): number {
    return this.#files.size;
  }

  /** Creates an empty file and keeps it open; rejects with EEXIST if it exists. */
  async create(file: string): Promise<void> {
    await this.release(await this.#opened(file, "wx+"));
  }

  /**
   * Runs `use` with an open descriptor of an existing file; rejects with ENOENT if there is none.
   */
  async with<T>(file: string, use: (open: OpenFile) => Promise<T>): Promise<T> {
    const open = this.#reused(file) ?? (await this.#opened(file, "r+"));
    try {
      return await use(open);
    } finally {
      await this.release(open);
    }
  }

  /** The file if it is open. It may be closed as soon as the caller waits for something. */
  maybeOpen(file: string): OpenFile | null {
    const known = this.#files.get(file);
    if (known === undefined) return null;
    // PERF: most calls are for the file of the last call, which has its place already.
    if (known === this.#newest) return known;
    this.#files.delete(file);
    this.#add(file, known);
    return known;
  }

  /** The descriptor whose writes are durable when they return; null if there is none. */
  async maybeDurableFd(file: string, open: OpenFile): Promise<number | null> {
    if (DURABLE_WRITES === 0) return null;
    if (open.durableFd === null) {
      // If it cannot be opened, for example for lack of descriptors, a sync is used instead.
      const opening = openAsync(this.#pathOf(file), constants.O_RDWR | DURABLE_WRITES);
      open.durableFd = await opening.catch(() => null);
    }
    return open.durableFd;
  }

  /**
   * Follows a rename: the descriptor of `from` now belongs to `to`; that of the replaced file is
   * closed.
   */
  async renamed(from: string, to: string): Promise<void> {
    await this.forget(to);
    const moved = this.#files.get(from);
    if (moved === undefined) return;
    this.#files.delete(from);
    this.#add(to, moved);
  }

  /** Errors on closing are ignored: the next sync of the file reports the same lost writes. */
  async forget(file: string): Promise<void> {
    const known = this.#files.get(file);
    if (known === undefined) return;
    this.#files.delete(file);
    await closeAsync(known.fd).catch(() => undefined);
    if (known.durableFd !== null) await closeAsync(known.durableFd).catch(() => undefined);
  }

  /** Closes one unused file to free its descriptor; false if all are in use. */
  async closeOneIdle(): Promise<boolean> {
    const victim = this.#idle(false) ?? this.#idle(true);
    if (victim === null) return false;
    await this.forget(victim);
    return true;
  }

  async closeAll(): Promise<void> {
    for (const file of [...this.#files.keys()]) await this.forget(file);
  }

  /** Ends one use of the descriptor. The promise stands for closing surplus files, if there are any. */
  release(open: OpenFile): Promise<void> | undefined {
    open.users--;
    return this.#files.size > this.#filesMax ? this.#closeSurplus() : undefined;
  }

  #add(file: string, open: OpenFile): void {
    this.#files.set(file, open);
    this.#newest = open;
  }

  /** The caller must release the file, as after #opened. */
  #reused(file: string): OpenFile | null {
    const known = this.maybeOpen(file);
    if (known !== null) known.users++;
    return known;
  }

  async #opened(file: string, flags: "r+" | "wx+"): Promise<OpenFile> {
    const fd = await openAsync(this.#pathOf(file), flags, 0o640);
    const isDurable = flags === "wx+";
    const isNamed = fstatSync(fd).nlink > 0;
    const open: OpenFile = { fd, users: 1, dirty: false, isDurable, isNamed, durableFd: null };
    this.#add(file, open);
    await this.#closeSurplus();
    return open;
  }

  /**
   * A file with unsynced writes can be closed safely, because a later fdatasync through another
   * descriptor covers them. But the report of a failed write may be lost, so clean files are closed
   * first.
   */
  async #closeSurplus(): Promise<void> {
    while (this.#files.size > this.#filesMax && (await this.closeOneIdle()));
  }

  #idle(dirty: boolean): string | null {
    for (const [file, open] of this.#files) {
      if (open.users === 0 && open.dirty === dirty) return file;
    }
    return null;
  }
}
