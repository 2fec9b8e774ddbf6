// A data directory with changes that exist only in memory: files are read from the directory, but
// nothing in it is ever changed. For commands that inspect directories which they must not modify.

import { close, open, readdir, stat } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { assert, unreachable } from "../../core/base/assert.ts";
import {
  type DiskErrorCode,
  type DiskOperation,
  type DiskResult,
  rangesOf,
  readRanges,
} from "../../core/base/disk.ts";
import { equalBytes, freeze } from "../../core/base/encoding/bytes.ts";
import type { Disk, DiskInbox } from "../../core/ports/disk.ts";
import { readFully } from "./file-transfer.ts";

const openAsync = promisify(open);
const closeAsync = promisify(close);
const readdirAsync = promisify(readdir);
const statAsync = promisify(stat);

interface Patch {
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** The current content of a name. */
interface Layered {
  /** The file below it, with its size; null for one that was created here. */
  readonly under: { readonly file: string; readonly bytes: number } | null;
  bytes: number;
  /** In the order in which they were written. */
  readonly patches: Patch[];
  view: Uint8Array | null;
}

class Failure extends Error {
  readonly code: DiskErrorCode;

  constructor(code: DiskErrorCode, file: string) {
    super(`${code}: ${file}`);
    this.code = code;
  }
}

const DONE: DiskResult = { kind: "done" };

/** A directory may have more files than a process can open. */
const OPEN_MAX = 64;

export class OverlayDisk implements Disk {
  readonly #directory: string;
  readonly #isHidden: (file: string) => boolean;
  readonly #descriptors = new Map<string, number>();
  /** Names that would have been written, created or removed on a real disk. */
  readonly #changed = new Set<string>();
  #files: Map<string, Layered> | null = null;
  #last: Promise<void> = Promise.resolve();
  #inbox: DiskInbox | null = null;

  /**
   * An existing directory to which nothing writes meanwhile (data-lock.ts); hidden files are left
   * out.
   */
  constructor(directory: string, isHidden: (file: string) => boolean = () => false) {
    this.#directory = directory;
    this.#isHidden = isHidden;
  }

  /** The files that would have changed; sorted. */
  get changed(): readonly string[] {
    return [...this.#changed].sort();
  }

  attach(inbox: DiskInbox): void {
    assert(this.#inbox === null, "a disk has one inbox");
    this.#inbox = inbox;
  }

  /**
   * Performs all operations one after another: there is only one reader, so this is fast enough.
   */
  submit(operation: DiskOperation): void {
    this.#last = this.#last.then(async () => {
      const result = await this.#performed(operation);
      assert(this.#inbox !== null, "a disk completes to its inbox: attach one first");
      this.#inbox.diskDone(operation.opId, result);
    });
  }

  /** Waits for all submitted operations, and drops all changes. */
  async close(): Promise<void> {
    await this.#last;
    for (const fd of this.#descriptors.values()) await closeAsync(fd);
    this.#descriptors.clear();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #performed(operation: DiskOperation): Promise<DiskResult> {
    try {
      const files = await this.#all();
      const isUnneeded = operation.kind === "write-at" && (await this.#holds(files, operation));
      const result = await this.#perform(operation, files);
      if (!isUnneeded) for (const file of changedBy(operation)) this.#changed.add(file);
      return result;
    } catch (error) {
      const code = error instanceof Failure ? error.code : "EOTHER";
      const why = error instanceof Error ? error.message : String(error);
      return { kind: "failed", code, message: `${operation.kind}: ${why}` };
    }
  }

  async #perform(operation: DiskOperation, files: Map<string, Layered>): Promise<DiskResult> {
    switch (operation.kind) {
      case "create":
        if (files.has(operation.file)) throw new Failure("EEXIST", operation.file);
        files.set(operation.file, { under: null, bytes: 0, patches: [], view: null });
        return DONE;
      case "write-at":
        write(found(files, operation.file), operation.position, operation.parts);
        return DONE;
      case "read-at": {
        const file = found(files, operation.file);
        const ranges = rangesOf(operation);
        const parts = await Promise.all(
          ranges.map(({ position, length }) => this.#read(file, position, length)),
        );
        const bytes = readRanges(ranges, (range) => parts[ranges.indexOf(range)] as Uint8Array);
        return { kind: "read", bytes: freeze(bytes) };
      }
      case "sync":
        found(files, operation.file);
        return DONE;
      case "sync-dir":
        return DONE;
      case "rename":
        rename(files, operation.from, operation.to);
        return DONE;
      case "unlink":
        found(files, operation.file);
        files.delete(operation.file);
        return DONE;
      case "shorten":
        shorten(found(files, operation.file), operation.length);
        return DONE;
      case "list":
        return { kind: "listed", files: [...files.keys()].sort() };
      case "space":
        return { kind: "space", freeBytes: 0, totalBytes: 0 };
      case "size":
        return { kind: "sized", bytes: found(files, operation.file).bytes };
      case "map":
        return this.#map(found(files, operation.file), operation);
      case "flush-map": {
        const file = found(files, operation.file);
        if (file.view !== null) write(file, 0, [file.view]);
        return DONE;
      }
      case "unmap": {
        const file = files.get(operation.file);
        if (file !== undefined) file.view = null;
        return DONE;
      }
      default:
        return unreachable(operation);
    }
  }

  /** Whether the bytes to be written are already there. */
  async #holds(
    files: ReadonlyMap<string, Layered>,
    { file: name, position, parts }: Extract<DiskOperation, { kind: "write-at" }>,
  ): Promise<boolean> {
    const file = files.get(name);
    if (file === undefined) return false;
    let at: number = position;
    for (const part of parts) {
      if (!equalBytes(await this.#read(file, at, part.length), part)) return false;
      at += part.length;
    }
    return true;
  }

  async #map(
    file: Layered,
    { file: name, length }: Extract<DiskOperation, { kind: "map" }>,
  ): Promise<DiskResult> {
    if (file.bytes !== length) throw new Failure("EOTHER", `${name} has ${file.bytes} bytes`);
    file.view = await this.#read(file, 0, length);
    return { kind: "mapped", view: file.view };
  }

  /** The bytes of the file below, zeros after its end, and then every patch in order. */
  async #read(file: Layered, position: number, length: number): Promise<Uint8Array> {
    const end = Math.min(position + length, file.bytes);
    if (end <= position) return new Uint8Array(0);
    const bytes = new Uint8Array(end - position);
    const { under } = file;
    if (under !== null && position < under.bytes) {
      const fd = await this.#descriptor(under.file);
      bytes.set(await readFully(fd, position, Math.min(end, under.bytes) - position));
    }
    for (const patch of file.patches) applyPatch(bytes, position, patch);
    return bytes;
  }

  async #descriptor(file: string): Promise<number> {
    const known = this.#descriptors.get(file);
    if (known !== undefined) return known;
    const [oldest] = this.#descriptors;
    if (oldest !== undefined && this.#descriptors.size >= OPEN_MAX) {
      this.#descriptors.delete(oldest[0]);
      await closeAsync(oldest[1]);
    }
    const fd = await openAsync(join(this.#directory, file), "r");
    this.#descriptors.set(file, fd);
    return fd;
  }

  /** The directory as it was at the first operation, without names that begin with a dot. */
  async #all(): Promise<Map<string, Layered>> {
    if (this.#files !== null) return this.#files;
    const files = new Map<string, Layered>();
    for (const entry of await readdirAsync(this.#directory, { withFileTypes: true })) {
      if (!entry.isFile() || entry.name.startsWith(".") || this.#isHidden(entry.name)) continue;
      const { size: bytes } = await statAsync(join(this.#directory, entry.name));
      const under = { file: entry.name, bytes };
      files.set(entry.name, { under, bytes, patches: [], view: null });
    }
    this.#files = files;
    return files;
  }
}

function changedBy(operation: DiskOperation): readonly string[] {
  switch (operation.kind) {
    case "create":
    case "write-at":
    case "unlink":
    case "shorten":
    case "flush-map":
      return [operation.file];
    case "rename":
      return [operation.from, operation.to];
    default:
      return [];
  }
}

function found(files: ReadonlyMap<string, Layered>, name: string): Layered {
  const file = files.get(name);
  if (file === undefined) throw new Failure("ENOENT", name);
  return file;
}

/** Copies the bytes: the writer may use them again when the operation is complete. */
function write(file: Layered, position: number, parts: readonly Uint8Array[]): void {
  let at = position;
  for (const part of parts) {
    file.patches.push({ position: at, bytes: part.slice() });
    at += part.length;
  }
  if (at > position) file.bytes = Math.max(file.bytes, at);
}

/** The bytes that are cut off read as zeros if the file grows again. */
function shorten(file: Layered, length: number): void {
  file.patches.push({ position: length, bytes: new Uint8Array(file.bytes - length) });
  file.bytes = length;
}

/** Replaces an existing file. */
function rename(files: Map<string, Layered>, from: string, to: string): void {
  const file = found(files, from);
  files.delete(from);
  files.set(to, file);
}

/** Copies the part of `patch` that is in [position, position + bytes.length). */
function applyPatch(bytes: Uint8Array, position: number, patch: Patch): void {
  const from = Math.max(position, patch.position);
  const to = Math.min(position + bytes.length, patch.position + patch.bytes.length);
  if (to <= from) return;
  bytes.set(patch.bytes.subarray(from - patch.position, to - patch.position), from - position);
}
