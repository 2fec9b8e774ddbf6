// Reads the files of a real directory for a salvage, also where the disk has bad sectors.

import { type FileHandle, open, readdir, stat } from "node:fs/promises";
import path from "node:path";
import { readFully } from "../../adapters/disk/file-transfer.ts";
import { REAL_PACKING } from "../../adapters/packing.ts";
import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import type { Codecs } from "../../core/entries/kafka-batch.ts";
import { awaited, type Procedure } from "./procedure.ts";
import type { DamagedFiles } from "./salvage/directory.ts";

const BLOCK_BYTES = 4096;
/** Zeros would look like the end of a store. */
const UNREADABLE = 0xff;
/** How Linux reports a bad sector, or a checksum of the file system that does not match. */
const DAMAGE_CODES = ["EIO", "EBADMSG", "EUCLEAN"];

type ReadFully = typeof readFully;

export class DirectoryFiles implements DamagedFiles {
  readonly codecs: Codecs = REAL_PACKING;
  readonly sizes: ReadonlyMap<string, number>;
  /** Called with the number of bytes after each read. */
  onRead: (bytes: number) => void = () => undefined;
  readonly #directory: string;
  readonly #readFully: ReadFully;
  /** One file is open at a time. */
  #open: { readonly name: string; readonly handle: FileHandle } | null = null;

  private constructor(directory: string, sizes: ReadonlyMap<string, number>, read: ReadFully) {
    this.#readFully = read;
    this.#directory = directory;
    this.sizes = sizes;
  }

  /** The caller holds the directory's lock. */
  static async open(directory: string, read: ReadFully = readFully): Promise<DirectoryFiles> {
    const sizes = new Map<string, number>();
    for (const name of (await readdir(directory)).sort()) {
      const found = name.startsWith(".") ? null : await stat(path.join(directory, name));
      if (found?.isFile()) sizes.set(name, found.size);
    }
    return new DirectoryFiles(directory, sizes, read);
  }

  get bytes(): number {
    return [...this.sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  read(file: string, position: number, length: number): Procedure<FrozenBytes> {
    const wanted = Math.max(0, Math.min(length, (this.sizes.get(file) ?? 0) - position));
    return awaited(this.#read(file, position, wanted));
  }

  async close(): Promise<void> {
    await this.#open?.handle.close();
    this.#open = null;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #read(name: string, position: number, length: number): Promise<FrozenBytes> {
    if (this.#open?.name !== name) await this.close();
    this.#open ??= { name, handle: await open(path.join(this.#directory, name), "r") };
    const { fd } = this.#open.handle;
    this.onRead(length);
    const whole = await this.#readFully(fd, position, length).catch(nullIfDamaged);
    if (whole !== null) return freeze(whole);
    const bytes = new Uint8Array(length).fill(UNREADABLE);
    for (let at = 0; at < length;) {
      const part = Math.min(length - at, BLOCK_BYTES - ((position + at) % BLOCK_BYTES));
      bytes.set((await this.#readFully(fd, position + at, part).catch(nullIfDamaged)) ?? [], at);
      at += part;
    }
    return freeze(bytes);
  }
}

function nullIfDamaged(error: NodeJS.ErrnoException): null {
  if (DAMAGE_CODES.includes(error.code ?? "")) return null;
  throw error;
}
