// Uploads the files of one backup, a few at a time, and leaves out those that the bucket has.

import type { ObjectInfo } from "../../adapters/object-store/object-store.ts";
import { sha256Of } from "../sha256.ts";
import { BACKUP_MS_MAX, type BackupBucket } from "./bucket.ts";
import { encrypted } from "./keys.ts";
import { type BucketFile, FILES_PREFIX } from "./manifest.ts";

const UPLOADS_MAX = 2;

export type UploadedFile = Pick<BucketFile, "name" | "object" | "bytes" | "sha256" | "keyId">;

export class FileUploads {
  /** What was written; the other files were there already. */
  readonly written = { files: 0, bytes: 0 };
  readonly #bucket: BackupBucket;
  readonly #now: () => number;
  /** The objects that the bucket has. */
  readonly #stored: Map<string, ObjectInfo>;
  /** The objects of the newest backup. They are not deleted while this one runs. */
  readonly #kept = new Set<string>();
  readonly #running = new Set<Promise<unknown>>();

  constructor(bucket: BackupBucket, stored: Map<string, ObjectInfo>, now: () => number) {
    this.#bucket = bucket;
    this.#stored = stored;
    this.#now = now;
  }

  has({ object, bytes }: UploadedFile): boolean {
    return this.#stored.get(object)?.bytes === bytes;
  }

  /**
   * Whether the oldest of these files has had half of the time that a lifecycle rule gives it. Uploading
   * all anew from then on keeps the newest backup whole, at any interval below the rule's.
   */
  async expireSoon(files: readonly UploadedFile[]): Promise<boolean> {
    const stored = files.flatMap(({ object }) => this.#stored.get(object) ?? []);
    const [oldest] = stored.sort((a, b) => a.writtenMs - b.writtenMs);
    if (oldest === undefined || this.#now() - oldest.writtenMs < BACKUP_MS_MAX) return false;
    const expiryMs = await this.#bucket.store.expiryOf(oldest.key);
    return expiryMs !== null && this.#now() >= (oldest.writtenMs + expiryMs) / 2;
  }

  /** Notes a file of the newest backup. */
  keep({ object }: UploadedFile): void {
    this.#kept.add(object);
  }

  /** Resolves when the upload has begun, which waits while too many others are in progress. */
  async add(name: string, content: Uint8Array): Promise<UploadedFile> {
    const key = this.#bucket.keys?.first ?? null;
    const bytes = key === null ? content : encrypted(key, name, content);
    const sha256 = sha256Of(bytes);
    const object = this.#objectFor(`${FILES_PREFIX}${name}-${sha256.slice(0, 16)}`);
    const file = { name, object, bytes: bytes.length, sha256, keyId: key?.id ?? null };
    if (this.has(file)) return file;
    while (this.#running.size >= UPLOADS_MAX) await Promise.race(this.#running);
    const upload = this.#bucket.store.put(object, bytes).then(() => {
      this.#running.delete(upload);
      this.#stored.set(object, { key: object, bytes: file.bytes, writtenMs: this.#now() });
      this.written.files++;
      this.written.bytes += file.bytes;
    });
    // The error is reported by the next `add` or `settled`.
    upload.catch(() => undefined);
    this.#running.add(upload);
    return file;
  }

  /** Resolves when all uploads are complete. */
  async settled(): Promise<void> {
    await Promise.all(this.#running);
  }

  /**
   * Adds a number to the key if an old object has it. Pruning may be about to delete that object, and
   * a locked bucket would refuse to replace it.
   */
  #objectFor(key: string): string {
    for (let nth = 1; ; nth++) {
      const object = nth === 1 ? key : `${key}-${nth}`;
      const stored = this.#stored.get(object);
      if (stored === undefined || this.#kept.has(object)) return object;
      if (this.#now() - stored.writtenMs < BACKUP_MS_MAX) return object;
    }
  }
}
