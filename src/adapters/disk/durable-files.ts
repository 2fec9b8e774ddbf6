// Writes files that must survive a power cut: under a temporary name, synced, renamed, and the
// directory synced. After a power cut there is the old file or the new one, complete; once the call
// has returned, it is the new one. The log's own files are written by file-disk.ts.

import {
  close,
  closeSync,
  constants,
  copyFile,
  copyFileSync,
  fchmod,
  fchmodSync,
  fchown,
  fchownSync,
  fsync,
  fsyncSync,
  open,
  openSync,
  realpath,
  realpathSync,
  rename,
  renameSync,
  rm,
  rmSync,
  type Stats,
  stat,
  statSync,
  writeFile,
  writeFileSync,
} from "node:fs";
import { mkdir } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";

export interface NewFile {
  readonly file: string;
  readonly content: string | Uint8Array;
  /**
   * For a new file. A replaced file keeps its owner, and its mode unless that allows more users to
   * read it.
   */
  readonly mode: number;
}

/** The system calls that a sequence of steps uses, each in the two forms of Node.js. */
const CALLS = {
  close: [closeSync, promisify(close)],
  copyFile: [copyFileSync, promisify(copyFile)],
  fchmod: [fchmodSync, promisify(fchmod)],
  fchown: [fchownSync, promisify(fchown)],
  fsync: [fsyncSync, promisify(fsync)],
  open: [openSync, promisify(open)],
  realpath: [realpathSync, promisify(realpath)],
  rename: [renameSync, promisify(rename)],
  rm: [rmSync, promisify(rm)],
  stat: [statSync, promisify(stat)],
  writeFile: [writeFileSync, promisify(writeFile)],
} as const;

const OWNERS_ONLY = 0o600;
const OTHERS = 0o007;

type Call = readonly [name: keyof typeof CALLS, ...args: unknown[]];
type FileCalls = Generator<Call, void, unknown>;
type AnyCall = (...args: readonly unknown[]) => unknown;

/** Replaces or creates these files. All are written before the first gets its name. */
export function replaceFiles(...files: readonly NewFile[]): Promise<void> {
  return performed(replacing(files));
}

/** The synchronous form of `replaceFiles`. */
export function replaceFilesSync(...files: readonly NewFile[]): void {
  performSync(replacing(files));
}

/** Rejects with EEXIST if the file exists; for a directory that is renamed as a whole later. */
export function writeNewFile(file: string, content: string | Uint8Array): Promise<void> {
  return performed(writing({ file, content, mode: 0o640 }, null));
}

/** Makes a copy that survives a power cut once its directory is synced. */
export function copyDurably(from: string, to: string): Promise<void> {
  return performed(copying(from, to));
}

export function syncDirectory(directory: string): Promise<void> {
  return performed(syncing(directory));
}

/**
 * Creates a directory with its missing parents, and syncs each directory that got a new entry: if a
 * node voted and a power cut removed its directory, it could vote twice.
 */
export async function makeDirectory(directory: string, mode = 0o750): Promise<void> {
  const firstMade = await mkdir(directory, { recursive: true, mode });
  if (firstMade === undefined) return;
  const top = path.dirname(path.resolve(firstMade));
  for (let parent = path.dirname(path.resolve(directory)); ; parent = path.dirname(parent)) {
    await syncDirectory(parent);
    if (parent === top || parent === path.dirname(parent)) return;
  }
}

function* replacing(files: readonly NewFile[]): FileCalls {
  const places: { temporary: string; file: string }[] = [];
  for (const given of files) {
    // If it is a symbolic link, the link stays and its target is replaced.
    const file = ((yield* maybe("realpath", given.file)) ?? path.resolve(given.file)) as string;
    const old = (yield* maybe("stat", file)) as Stats | null;
    const temporary = `${file}.new`;
    yield ["rm", temporary, { force: true }];
    yield* writing({ ...given, file: temporary }, old);
    places.push({ temporary, file });
  }
  for (const { temporary, file } of places) yield ["rename", temporary, file];
  for (const directory of new Set(places.map(({ file }) => path.dirname(file)))) {
    yield* syncing(directory);
  }
}

function* writing({ file, content, mode }: NewFile, old: Stats | null): FileCalls {
  // Only the owner can read it until it has its final owner and mode.
  const fd = yield ["open", file, "wx", old === null ? mode : OWNERS_ONLY];
  try {
    yield ["writeFile", fd, content];
    if (old !== null) yield* copyOwnership(fd, old, mode);
    yield ["fsync", fd];
  } finally {
    yield ["close", fd];
  }
}

/** A file that root replaces stays readable for the agent's user and group. */
function* copyOwnership(fd: unknown, old: Stats, mode: number): FileCalls {
  const isTooOpen = (old.mode & ~mode & OTHERS) !== 0;
  try {
    yield ["fchown", fd, old.uid, old.gid];
    yield ["fchmod", fd, isTooOpen ? mode : old.mode & 0o777];
  } catch (error) {
    // Another user's file in a directory of ours: it belongs to us now.
    if ((error as NodeJS.ErrnoException).code !== "EPERM") throw error;
  }
}

function* copying(from: string, to: string): FileCalls {
  yield ["copyFile", from, to, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL];
  yield* syncing(to);
}

/** `file` is a directory, or a file that other code has written. */
function* syncing(file: string): FileCalls {
  const fd = yield ["open", file, "r"];
  try {
    yield ["fsync", fd];
  } finally {
    yield ["close", fd];
  }
}

/** Null if there is no such file. */
function* maybe(...call: Call): Generator<Call, unknown, unknown> {
  try {
    return yield call;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}

async function performed(steps: FileCalls): Promise<void> {
  for (let step = steps.next(); step.done !== true;) {
    const [name, ...args] = step.value;
    try {
      const result = await (CALLS[name][1] as AnyCall)(...args);
      step = steps.next(result);
    } catch (error) {
      step = steps.throw(error);
    }
  }
}

function performSync(steps: FileCalls): void {
  for (let step = steps.next(); step.done !== true;) {
    const [name, ...args] = step.value;
    try {
      step = steps.next((CALLS[name][0] as AnyCall)(...args));
    } catch (error) {
      step = steps.throw(error);
    }
  }
}
