// A folder as an object store, for `cairn dev`, tests and single nodes. An object is a file. It is
// written in the folder .incoming, made durable, and renamed, so it is whole or absent. The folder
// may be on a server that hangs, so every call passes a bulkhead.

import { randomUUID } from "node:crypto";
import { access, constants, mkdir, open, readdir, rename, rm, stat } from "node:fs/promises";
import path from "node:path";
import { FILE_BULKHEADS } from "../bulkhead.ts";
import { type ObjectPage, type RangeStore, StoreError, type Watch } from "./object-store.ts";

const INCOMING = ".incoming";
const PAGE_OBJECTS = 1000;
/** A file that has been incoming for this long was left by a crash. */
const INCOMING_MS_MAX = 3_600_000;
/** One write should not hold a thread of the pool for long, as the log needs them. */
const PARTS_A_WRITE = 16;
const READ_BYTES = 256 * 1024;

function call<Result>(watch: Watch | undefined, work: () => Promise<Result>): Promise<Result> {
  return FILE_BULKHEADS.offload.run(work, watch);
}

/** The cleanup also runs after the operation was abandoned. */
function cleanUp({ moved }: Watch, work: () => Promise<void>): Promise<void> {
  return call({ moved, signal: new AbortController().signal }, work);
}

export class FolderStore implements RangeStore {
  readonly name: string;
  /** `prepare` has not succeeded since it was called, so each write tries it again. */
  #isUnprepared = false;

  /** The folder is not created. While it is missing the store is away, and its objects are not. */
  constructor(folder: string) {
    this.name = path.resolve(folder);
  }

  /** Creates the folder if necessary, and removes what crashes have left. */
  async prepare(watch?: Watch): Promise<void> {
    this.#isUnprepared = true;
    const incoming = path.join(this.name, INCOMING);
    const prepare = async (): Promise<void> => {
      // A recursive mkdir would report a read-only folder as missing.
      await access(this.name, constants.W_OK).catch(nullIfMissing);
      const first = await mkdir(incoming, { recursive: true, mode: 0o700 });
      if (first !== undefined) await syncFolders(this.name, path.dirname(first));
      for (const name of await readdir(incoming)) {
        const found = await stat(path.join(incoming, name)).catch(nullIfMissing);
        if (found !== null && found.mtimeMs < Date.now() - INCOMING_MS_MAX)
          await rm(path.join(incoming, name), { force: true });
      }
    };
    await this.#doing("preparing it", () => call(watch, prepare));
    this.#isUnprepared = false;
  }

  read(key: string, position: number, length: number, watch: Watch): Promise<Uint8Array | null> {
    return this.#doing(`reading ${key}`, async () => {
      const file = await call(watch, () =>
        open(this.#pathOf(key)).catch((error) => this.#nullIfMissing(error)),
      );
      if (file === null) return null;
      try {
        const { size } = await call(watch, () => file.stat());
        const bytes = new Uint8Array(Math.max(0, Math.min(length, size - position)));
        for (let at = 0; at < bytes.length;) {
          const some = Math.min(READ_BYTES, bytes.length - at);
          const { bytesRead } = await call(watch, () => file.read(bytes, at, some, position + at));
          if (bytesRead === 0) throw new StoreError(`got ${at} of ${bytes.length} bytes`, true);
          at += bytesRead;
        }
        return bytes;
      } finally {
        await cleanUp(watch, () => file.close());
      }
    });
  }

  async write(key: string, parts: readonly Uint8Array[], watch: Watch): Promise<void> {
    if (this.#isUnprepared) await this.prepare(watch);
    return this.#doing(`writing ${key}`, async () => {
      const [target, incoming] = [this.#pathOf(key), path.join(this.name, INCOMING, randomUUID())];
      const file = await call(watch, () => open(incoming, "wx", 0o600));
      try {
        for (let at = 0; at < parts.length; at += PARTS_A_WRITE) {
          const some = parts.slice(at, at + PARTS_A_WRITE);
          const { bytesWritten } = await call(watch, () => file.writev(some));
          if (bytesWritten < some.reduce((sum, part) => sum + part.length, 0))
            throw new StoreError("the disk is full", false);
        }
        await call(watch, () => file.datasync());
        await call(watch, () => this.#createFoldersOf(key));
        await call(watch, () => rename(incoming, target));
        await call(watch, () => syncFolders(path.dirname(target), this.name));
      } finally {
        await cleanUp(watch, () => file.close().finally(() => rm(incoming, { force: true })));
      }
    });
  }

  list(prefix: string, token: string | null, watch: Watch): Promise<ObjectPage> {
    return this.#doing("listing it", async () => {
      const all = await this.#keysIn(prefix.slice(0, prefix.lastIndexOf("/") + 1), watch);
      const rest = all.filter((key) => key.startsWith(prefix) && key > (token ?? "")).sort();
      const keys = rest.slice(0, PAGE_OBJECTS);
      const objects = [];
      for (const key of keys) {
        const found = await call(watch, () => stat(this.#pathOf(key))).catch(nullIfMissing);
        if (found) objects.push({ key, bytes: found.size, writtenMs: Math.floor(found.mtimeMs) });
      }
      return { objects, next: rest.length > keys.length ? (keys.at(-1) as string) : null };
    });
  }

  remove(key: string, watch: Watch): Promise<void> {
    return this.#doing(`deleting ${key}`, async () => {
      const file = this.#pathOf(key);
      await call(watch, () => rm(file, { force: true }));
      const folder = path.dirname(file);
      await call(watch, () =>
        syncFolders(folder, folder).catch((error) => this.#nullIfMissing(error)),
      );
    });
  }

  close(): void {
    // No file stays open between operations.
  }

  /** One by one, because creating a store that has vanished would make its objects look missing. */
  async #createFoldersOf(key: string): Promise<void> {
    let folder = this.name;
    for (const name of key.split("/").slice(0, -1)) {
      folder = path.join(folder, name);
      await mkdir(folder, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "EEXIST") throw error;
      });
    }
  }

  /** `folder` is empty, or ends with a slash. */
  async #keysIn(folder: string, watch: Watch): Promise<string[]> {
    const list = () => readdir(this.#pathOf(folder), { withFileTypes: true });
    let keys: string[] = [];
    const entries =
      (await call(watch, () => list().catch((error) => this.#nullIfMissing(error)))) ?? [];
    for (const entry of entries) {
      if (entry.isFile()) keys.push(folder + entry.name);
      else if (entry.isDirectory() && entry.name !== INCOMING)
        keys = keys.concat(await this.#keysIn(`${folder}${entry.name}/`, watch));
    }
    return keys;
  }

  #pathOf(key: string): string {
    if (key.split(/[/\\]/).includes("..")) throw new StoreError("the name has ..", false);
    return path.join(this.name, key);
  }

  /** Throws if the whole store is missing, as when a volume is not mounted. */
  async #nullIfMissing(error: unknown): Promise<null> {
    await stat(this.name);
    return nullIfMissing(error);
  }

  async #doing<Result>(what: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (error) {
      const isTemporary = error instanceof StoreError && error.isTemporary;
      throw new StoreError(
        `${this.name}: ${what}: ${(error as Error).message}`,
        isTemporary,
        error,
      );
    }
  }
}

function nullIfMissing(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
  throw error;
}

/** Makes the names durable in `from` and in each folder above it, up to `top`. */
async function syncFolders(from: string, top: string): Promise<void> {
  await using folder = await open(from);
  await folder.sync();
  if (from.length > top.length) await syncFolders(path.dirname(from), top);
}
