// Index files as plain memory, for platforms without mmap-io: read from the file when mapped, and
// written back when flushed. A crash loses what was not flushed, which is allowed, because an index
// can be rebuilt from its store.

import { fstat } from "node:fs";
import { promisify } from "node:util";

import { readFully, writeFully } from "./file-transfer.ts";

const fstatAsync = promisify(fstat);

export type IndexKind = "mmap" | "file";

/** Memory of index files, by name. Rejects with errors that have a `code`, as those of node:fs. */
export interface IndexMaps {
  readonly kind: IndexKind;
  /** `fd` is open for reading and writing, and the file has exactly `length` bytes. */
  map(file: string, fd: number, length: number): Promise<Uint8Array>;
  /** Whether `file` is mapped. */
  has(file: string): boolean;
  /** Writes the view's changes to the file, so that reads and syncs include them. */
  flush(file: string, fd: number): Promise<void>;
  unmap(file: string): void;
  renamed(from: string, to: string): void;
}

export class FileIndex implements IndexMaps {
  readonly kind: IndexKind = "file";
  readonly #views = new Map<string, Uint8Array>();

  async map(file: string, fd: number, length: number): Promise<Uint8Array> {
    const { size } = await fstatAsync(fd);
    if (size !== length) throw new Error(`it has ${size} bytes instead of ${length}`);
    const view = await this.load(fd, length);
    this.#views.set(file, view);
    return view;
  }

  protected load(fd: number, length: number): Promise<Uint8Array> {
    return readFully(fd, 0, length);
  }

  has(file: string): boolean {
    return this.#views.has(file);
  }

  async flush(file: string, fd: number): Promise<void> {
    const view = this.#views.get(file);
    if (view === undefined) throw new Error("it is not mapped");
    await writeFully(fd, 0, [view]);
  }

  unmap(file: string): void {
    this.#views.delete(file);
  }

  renamed(from: string, to: string): void {
    const view = this.#views.get(from);
    this.#views.delete(to);
    if (view === undefined) return;
    this.#views.delete(from);
    this.#views.set(to, view);
  }
}
