// Reads and writes the files of a backup, in a directory or in a tar stream that `tar` can list and
// unpack. A backup gets its name only when it is complete. check.ts checks the contents.

import { createReadStream } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import path from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";

import tar from "tar-stream";

import { writeNewFile } from "../adapters/disk/durable-files.ts";
import { BACKUP_MANIFEST_FILE } from "../api/backup-format/manifest.ts";
import type { ArchivedFile, BackupSource } from "../api/backup-format/source.ts";
import { freeze } from "../core/base/encoding/bytes.ts";
import { describeError, Failure } from "../core/base/failure.ts";
import { FILE_BYTES_MAX, manifestIn } from "./check.ts";
import { fillDirectory, freeDirectory } from "./offline/new-directory.ts";

/** The folder in the stream, so that unpacking creates one folder. */
const FOLDER = "cairn-backup";
/** Standard output or input. */
export const STREAM = "-";

/** Where the files are written, in order; the manifest is the last one. */
export interface BackupTarget {
  file(name: string, bytes: Uint8Array): Promise<void>;
}

/** If `write` throws, a directory is left as it was, and a stream ends without its manifest. */
export async function withTarget<Result>(
  to: string,
  write: (target: BackupTarget) => Promise<Result>,
): Promise<Result> {
  if (to !== STREAM) {
    const into = await freeDirectory(to, `--to ${to}`, "backup");
    return fillDirectory(into, "backup", (folder) => {
      return write({ file: (name, bytes) => writeNewFile(path.join(folder, name), bytes) });
    }).catch((error: Error) => {
      throw "syscall" in error ? new Failure(`--to ${to}: ${describeError(error)}`) : error;
    });
  }
  if (process.stdout.isTTY === true) {
    const how = "send it to a file or another command: cairn backup --to - > backup.tar";
    throw new Failure(`--to -: a backup cannot be written to a terminal; ${how}`, "bad-input");
  }
  const target = new TarTarget(process.stdout);
  try {
    const result = await write(target);
    await target.done();
    return result;
  } catch (error) {
    await target.abandon();
    throw error;
  }
}

class TarTarget implements BackupTarget {
  readonly #pack = tar.pack();
  readonly #piped: Promise<void>;
  readonly #begunAt = new Date();
  #failed: Failure | null = null;

  constructor(stream: NodeJS.WritableStream) {
    this.#piped = pipeline(this.#pack, stream, { end: false }).catch((error: unknown) => {
      this.#failed = new Failure(`standard output: ${describeError(error)}`);
    });
  }

  /** Resolves when the reader has taken the file. */
  async file(name: string, bytes: Uint8Array): Promise<void> {
    const header = { name: `${FOLDER}/${name}`, mode: 0o640, mtime: this.#begunAt };
    const taken = new Promise<void>((resolve, reject) => {
      const content = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      const entry = this.#pack.entry({ ...header, size: bytes.length }, content, (error) => {
        if (error == null) resolve();
        else reject(error);
      });
      // The callback gets this error, too; without a listener it would end the process.
      entry.on("error", reject);
    });
    // If the reader is gone the entry never completes; `piped` has the reason.
    await Promise.race([taken.catch(() => this.#piped), this.#piped]);
    if (this.#failed !== null) throw this.#failed;
  }

  async done(): Promise<void> {
    this.#pack.finalize();
    await this.#piped;
    if (this.#failed !== null) throw this.#failed;
  }

  /** Leaves out the end of the tar stream and the manifest. */
  async abandon(): Promise<void> {
    this.#pack.destroy();
    await this.#piped;
  }
}

/** A directory, a tar file, or `-` for a tar stream on standard input. */
export async function sourceOf(from: string): Promise<BackupSource> {
  const manifest = null;
  if (from === STREAM) {
    return { files: untarred(process.stdin, "standard input"), bytes: null, manifest };
  }
  const found = await stat(from).catch((error: unknown) => {
    throw new Failure(`cannot read ${from}: ${describeError(error)}`, "bad-input");
  });
  if (!found.isDirectory()) {
    return { files: untarred(createReadStream(from), from), bytes: found.size, manifest };
  }
  const text = await bytesOf(path.join(from, BACKUP_MANIFEST_FILE), from);
  const known = manifestIn(text);
  const bytes = known.files.reduce((sum, file) => sum + file.bytes, 0);
  return { files: standing(from, text, known.files), bytes, manifest: known };
}

async function bytesOf(file: string, directory: string): Promise<Uint8Array> {
  try {
    return await readFile(file);
  } catch (error) {
    const what = (error as NodeJS.ErrnoException).code === "ENOENT" ? "is missing" : "";
    const why = `${BACKUP_MANIFEST_FILE} ${what === "" ? describeError(error) : what}`;
    throw new Failure(`${directory} is not a complete backup: ${why}`);
  }
}

async function* standing(
  directory: string,
  manifest: Uint8Array,
  files: readonly { readonly name: string; readonly bytes: number }[],
): AsyncGenerator<ArchivedFile, void, undefined> {
  for (const { name, bytes } of files) {
    const found = await readFile(path.join(directory, name)).catch((error: unknown) => {
      throw new Failure(`${name}: ${describeError(error)}`);
    });
    if (found.length !== bytes) {
      throw new Failure(`${name}: it has ${found.length} bytes instead of ${bytes}`);
    }
    yield { name, bytes: freeze(found) };
  }
  yield { name: BACKUP_MANIFEST_FILE, bytes: freeze(manifest) };
}

async function* untarred(
  stream: Readable,
  named: string,
): AsyncGenerator<ArchivedFile, void, undefined> {
  const extract = tar.extract();
  // An error in the stream also ends the iteration below.
  const piped = pipeline(stream, extract).catch(() => undefined);
  try {
    for await (const entry of extract) {
      const { name, size = 0, type } = entry.header;
      if (type !== "file") {
        entry.resume();
        continue;
      }
      if (size > FILE_BYTES_MAX) throw new Failure(`${named}: ${name} does not belong to a backup`);
      yield {
        name: path.posix.basename(name),
        bytes: freeze(await wholeOf(entry as AsyncIterable<Buffer>, size)),
      };
    }
  } catch (error) {
    if (error instanceof Failure) throw error;
    throw new Failure(`${named} is not a complete tar stream of a backup: ${describeError(error)}`);
  } finally {
    extract.destroy();
    stream.destroy();
    await piped;
  }
}

async function wholeOf(entry: AsyncIterable<Buffer>, size: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(size);
  let at = 0;
  for await (const part of entry) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
