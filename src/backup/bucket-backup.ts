// Takes a backup into object storage. It continues the newest one there: the node sends only what
// comes after its last full segment. The files go first and the manifest last, so that a backup is
// complete or does not exist.
//
// Committed entries are the same on all members, and the names of objects contain a checksum. So
// backups of different members continue each other, and two at once write the same files.
//
// Only the records of topics change later: members remove them from their entries. A compacted
// entry may have lost the deletion of a key that an earlier segment in the bucket still has. So if
// the node sends one, the backup reads the log again from the first segment with records of topics.
// Segments end where they did before, so that only those that have changed are uploaded.

import { createHash } from "node:crypto";
import type { StoredObject } from "../adapters/object-store.ts";
import { concat, freeze } from "../base/encoding/bytes.ts";
import { type Entry, LOG_START, type LogPoint, pointAfter } from "../base/entry.ts";
import type { LogIndex } from "../base/ids.ts";
import type { BackupHead } from "../base/rpc-messages.ts";
import { CommandError, EXIT } from "../console/exit.ts";
import { decodeCheckpoint } from "../log/format/checkpoint.ts";
import { storeFile } from "../log/format/file-names.ts";
import { paddedLength } from "../log/format/frame.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
} from "../log/format/segment-header.ts";
import {
  BACKUP_STORE_BYTES,
  BackupDamage,
  BackupReader,
  hasTopicRecords,
  type KnownBackup,
  makesCompacted,
  NOTHING_KNOWN,
} from "../service/backup-files.ts";
import type { BackupMessage } from "../service/backup-requests.ts";
import { PRODUCERS_MAX } from "../state/producers.ts";
import { State } from "../state/state.ts";
import { BACKUP_MS_MAX, type BackupBucket } from "./backup-bucket.ts";
import { encrypted } from "./backup-keys.ts";
import {
  type BucketBackup,
  type BucketFile,
  backupKey,
  encodeObject,
  FILES_PREFIX,
  UNFINISHED_KEY,
} from "./bucket-manifest.ts";

/** Segments in the bucket belong to no particular member. */
export const NO_INSTANCE = "0".repeat(32);
const UPLOADS_MAX = 2;
/**
 * The progress of a backup is stored after this many files, or after an eighth of all if that is
 * more.
 */
const NOTED_FILES_MIN = 32;

export interface BucketBackupOptions {
  readonly bucket: BackupBucket;
  /** Version of this build. */
  readonly version: string;
  /** Opens the stream of a backup from a node, without what is `known`. */
  readonly open: (known: KnownBackup) => AsyncIterable<BackupMessage>;
  /** Whether a new stream may succeed after this error. */
  readonly mayContinue: (error: unknown) => boolean;
  /** Wall clock, in ms. */
  readonly now: () => number;
  /** 8 random hex digits. */
  readonly random: () => string;
  /** Called with the bytes that were received; resolves when more may come. */
  readonly received?: (bytes: number, head: BackupHead) => Promise<void>;
  /** The size of a full segment. */
  readonly segmentBytes?: number;
}

export interface TakenBackup {
  readonly key: string;
  readonly backup: BucketBackup;
  /** What was written; the other files were there already. */
  readonly files: number;
  readonly bytes: number;
}

export async function takeBackup(options: BucketBackupOptions): Promise<TakenBackup> {
  const run = new BackupRun(options, await options.bucket.files());
  await run.begin();
  // Each failed attempt must get further than the last one: to read the log again is no progress.
  for (let failedAt = 0; ; ) {
    const before = run.lastIndex;
    try {
      const taken = await run.attempt();
      if (taken !== null) return taken;
    } catch (error) {
      const isFurther = run.lastIndex > Math.max(before, failedAt);
      if (!isFurther || !options.mayContinue(error)) throw error;
      failedAt = run.lastIndex;
    }
  }
}

/** What a manifest says about the content of a file. */
type FileFacts = Required<Pick<BucketFile, "isFull" | "hasTopics" | "compacts">> & {
  readonly end: LogPoint;
};

class BackupRun {
  readonly #options: BucketBackupOptions;
  /** The objects that the bucket has. */
  readonly #stored: Map<string, StoredObject>;
  /** The log so far, all of it uploaded or being uploaded. */
  #files: BucketFile[] = [];
  /** How many of them are in the stored progress. */
  #noted = 0;
  /** The last entries of the full segments that the bucket had. */
  readonly #ends = new Set<number>();
  /** The objects of the newest backup. They are not deleted while this one runs. */
  readonly #kept = new Set<string>();
  /** The node must have the log up to this entry. */
  #lastIndexMin = 0;
  /** The files up to this entry are not from the current stream. */
  #knownIndex = 0;
  /** The entries that were received after the last file, and the size of their segment. */
  #entries: Entry[] = [];
  #entriesBytes = SEGMENT_HEADER_BYTES;
  #head: BackupHead | null = null;
  #timeMs = 0;
  readonly #uploads = new Set<Promise<unknown>>();
  #written = { files: 0, bytes: 0 };

  constructor(options: BucketBackupOptions, stored: Map<string, StoredObject>) {
    this.#options = options;
    this.#stored = stored;
  }

  get lastIndex(): number {
    return this.#files.at(-1)?.end.index ?? 0;
  }

  /** Finds the backup to continue: the newest, or one that was interrupted after it. */
  async begin(): Promise<void> {
    const { bucket, now } = this.#options;
    const newest = (await bucket.backups()).at(-1);
    const unfinished = await bucket.readIfIntact(UNFINISHED_KEY);
    const isRecent = now() - Date.parse(unfinished?.time ?? "") < BACKUP_MS_MAX / 2;
    const complete = newest === undefined ? null : await bucket.readIfIntact(newest.key);
    if (bucket.keys === null && complete?.files.some(({ keyId }) => keyId !== null)) {
      const what = "the last backup there is encrypted, and this one has no key";
      const remedy = "give the file with the keys, or choose another path";
      throw new CommandError(`${bucket.name}: ${what}: ${remedy}`, EXIT.usage);
    }
    this.#files = this.#usable(complete);
    const further = isRecent ? this.#usable(unfinished) : [];
    if ((further.at(-1)?.end.index ?? 0) > this.lastIndex) this.#files = further;
    this.#lastIndexMin = this.lastIndex;
    for (const { object, end, isFull } of complete?.files ?? []) {
      this.#kept.add(object);
      if (isFull) this.#ends.add(end.index);
    }
    // Earlier releases did not say what a file has, and may have missed a deletion.
    this.#goBackTo(({ hasTopics }) => hasTopics === undefined);
  }

  /** Leaves out the first such file and all after it, so that they are read again. */
  #goBackTo(isFirst: (file: BucketFile) => boolean): void {
    const first = this.#files.findIndex(isFirst);
    if (first === -1) return;
    for (const { end } of this.#files.splice(first)) this.#ends.add(end.index);
    this.#noted = Math.min(this.#noted, first);
  }

  /**
   * Its full segments and base, if the bucket has all of them and they use the current key; otherwise
   * none. So a backup needs one key only, and an old key can be retired.
   */
  #usable(backup: BucketBackup | null): BucketFile[] {
    const { keys } = this.#options.bucket;
    const files = backup?.files.filter(({ isFull }) => isFull) ?? [];
    const isUsable = files.every(({ object, bytes, keyId }) => {
      const hasKey = keyId === (keys?.first.id ?? null);
      return hasKey && this.#stored.get(object)?.bytes === bytes;
    });
    return isUsable ? files : [];
  }

  /** Null if earlier segments must be read again, which needs a new stream. */
  async attempt(): Promise<TakenBackup | null> {
    const { bucket, open, now, random, received } = this.#options;
    this.#timeMs = now();
    this.#head = null;
    this.#knownIndex = this.lastIndex;
    this.#takeEntries();
    let parts: Uint8Array[] = [];
    for await (const message of open(this.#known())) {
      if (message.kind === "head") await this.#began(message.head);
      else if (message.kind === "bytes") {
        parts.push(message.bytes);
        if (this.#head !== null) await received?.(message.bytes.length, this.#head);
      } else if (message.kind === "file") {
        const { name } = message.file;
        if (name.endsWith(".checkpoint")) await this.#takeBase(name, concat(parts));
        else if (!(await this.#takeSegment(name, concat(parts)))) return null;
        parts = [];
      }
    }
    await this.#endSegment(false);
    await Promise.all(this.#uploads);
    const backup = this.#manifest();
    this.#check(backup);
    const key = backupKey(backup, random());
    const text = encodeObject(backup, bucket.keys?.first ?? null);
    if (!(await bucket.store.put(key, Buffer.from(text), true))) {
      throw new CommandError(`${bucket.name}/${key} exists already: try again`);
    }
    return { key, backup, ...this.#written };
  }

  /** Stores the progress of this backup. If it is interrupted, the next one continues there. */
  async #note(): Promise<void> {
    await Promise.all(this.#uploads);
    const { bucket } = this.#options;
    const text = encodeObject(this.#manifest(), bucket.keys?.first ?? null);
    await bucket.store.put(UNFINISHED_KEY, Buffer.from(text));
    this.#noted = this.#files.length;
  }

  #known(): KnownBackup {
    const [first] = this.#files;
    if (first === undefined) return NOTHING_KNOWN;
    const baseIndex = isSegment(first) ? 0 : first.end.index;
    return { baseIndex: baseIndex as LogIndex, lastIndex: this.lastIndex as LogIndex };
  }

  async #began(head: BackupHead): Promise<void> {
    if (head.founding === "") {
      const what = "has no identity yet: it gets one when all members run this version";
      throw new CommandError(`the cluster ${what}`);
    }
    this.#head = head;
    const { founding, clusterId, lastIndex, node } = head;
    await this.#options.bucket.claim({ version: 1, founding, clusterId });
    const stored = Math.max(this.lastIndex, this.#lastIndexMin);
    if (lastIndex >= stored) return;
    throw new CommandError(
      `${this.#options.bucket.name} has the log up to entry ${stored}, but ${node} only up to ${lastIndex}`,
    );
  }

  /**
   * The node has trimmed its log, which now begins after this checkpoint. Earlier segments are left
   * out. If the node trimmed segments that the bucket does not have, no segment remains.
   */
  async #takeBase(name: string, bytes: Uint8Array): Promise<void> {
    const checkpoint = decodeCheckpoint(freeze(bytes));
    if (checkpoint === null) throw new CommandError(`${name}: it cannot be read`);
    const { at, state } = checkpoint;
    const compacts = State.restore(PRODUCERS_MAX, at, state)?.topics.compacted.length !== 0;
    const facts = { end: at, isFull: true, hasTopics: false, compacts };
    const later = this.#files.filter((file) => isSegment(file) && file.end.index > at.index);
    this.#files = [await this.#upload(name, bytes, facts), ...later];
    this.#noted = Math.min(this.#noted, this.#files.length);
  }

  /** False if it was not taken, because earlier segments must be read again. */
  async #takeSegment(name: string, bytes: Uint8Array): Promise<boolean> {
    const { segmentBytes = BACKUP_STORE_BYTES } = this.#options;
    const entries = this.#entriesIn(name, bytes);
    const mayBeStale = ({ hasTopics, end }: BucketFile) => {
      return hasTopics === true && end.index <= this.#knownIndex;
    };
    if (entries.some(isCompacted) && this.#files.some(mayBeStale)) {
      this.#goBackTo(mayBeStale);
      return false;
    }
    for (const entry of entries) {
      this.#entries.push(entry);
      this.#entriesBytes += paddedLength(entry.frame.length);
      const isFull = this.#entriesBytes >= segmentBytes || this.#ends.has(entry.index);
      if (isFull) await this.#endSegment(true);
    }
    return true;
  }

  /** Verifies a segment that the node has sent. */
  #entriesIn(name: string, bytes: Uint8Array): readonly Entry[] {
    const { clusterId, instanceId } = this.#headNow();
    const decoded = decodeSegmentHeader(bytes);
    const last = this.#entries.at(-1);
    const before = last === undefined ? this.#end : pointAfter(last);
    const isNext = decoded.kind === "header" && isSame(decoded.header.before, before);
    if (!isNext) throw new CommandError(`${name}: it does not follow entry ${before.index}`);
    try {
      const content = new BackupReader({ clusterId, instanceId }, before).read(name, freeze(bytes));
      return content.kind === "entries" ? content.entries : [];
    } catch (error) {
      throw error instanceof BackupDamage ? new CommandError(error.message) : error;
    }
  }

  /** The position after the last file. */
  get #end(): LogPoint {
    return (this.#files.at(-1)?.end ?? LOG_START) as LogPoint;
  }

  #takeEntries(): readonly Entry[] {
    this.#entriesBytes = SEGMENT_HEADER_BYTES;
    return this.#entries.splice(0);
  }

  /** Uploads the entries after the last file as a segment, if there are any. */
  async #endSegment(isFull: boolean): Promise<void> {
    const size = this.#entriesBytes;
    const entries = this.#takeEntries();
    const last = entries.at(-1);
    if (last === undefined) return;
    const before = this.#end;
    const { clusterId } = this.#headNow();
    const bytes = new Uint8Array(size);
    bytes.set(encodeSegmentHeader({ before, clusterId, instanceId: NO_INSTANCE }));
    let at = SEGMENT_HEADER_BYTES;
    for (const { frame } of entries) {
      bytes.set(frame, at);
      at += paddedLength(frame.length);
    }
    const file = await this.#upload(storeFile((before.index + 1) as LogIndex), bytes, {
      end: pointAfter(last),
      // Otherwise each later backup would get the compacted entry, and read the log again.
      isFull: isFull || entries.some(isCompacted),
      hasTopics: entries.some(hasTopicRecords),
      compacts: entries.some(makesCompacted),
    });
    const length = this.#files.push(file);
    if (length - this.#noted >= Math.max(NOTED_FILES_MIN, length / 8)) await this.#note();
  }

  /** Resolves when the upload has begun, which waits while too many others are in progress. */
  async #upload(name: string, content: Uint8Array, facts: FileFacts): Promise<BucketFile> {
    const { bucket, now } = this.#options;
    const key = bucket.keys?.first ?? null;
    const bytes = key === null ? content : encrypted(key, name, content);
    const sha256 = createHash("sha256").update(bytes).digest("hex");
    const object = `${FILES_PREFIX}${name}-${sha256.slice(0, 16)}`;
    const stored = this.#stored.get(object);
    const isStored =
      stored?.bytes === bytes.length &&
      (this.#kept.has(object) || now() - stored.writtenMs < BACKUP_MS_MAX);
    if (!isStored) {
      while (this.#uploads.size >= UPLOADS_MAX) await Promise.race(this.#uploads);
      const upload = bucket.store.put(object, bytes).then(() => {
        this.#uploads.delete(upload);
        this.#stored.set(object, { key: object, bytes: bytes.length, writtenMs: now() });
        this.#written.files++;
        this.#written.bytes += bytes.length;
      });
      // The error is reported by the next `await` of all uploads.
      upload.catch(() => undefined);
      this.#uploads.add(upload);
    }
    return { name, object, bytes: bytes.length, sha256, keyId: key?.id ?? null, ...facts };
  }

  #check({ end, files, startOffset, nodeName }: BucketBackup): void {
    const { lastIndex } = this.#headNow();
    if (end.index !== lastIndex) {
      throw new CommandError(`${nodeName} sent its log up to entry ${end.index} of ${lastIndex}`);
    }
    const [first] = files;
    const begins = first === undefined || isSegment(first) ? 0 : first.end.endOffset;
    if (begins <= startOffset) return;
    const what = `${nodeName} has lost the records at offsets ${startOffset} to ${begins - 1}`;
    throw new CommandError(`${what}; back up another member instead`);
  }

  #headNow(): BackupHead {
    if (this.#head !== null) return this.#head;
    throw new CommandError("the node's response has no header; does it run another version?");
  }

  #manifest(): BucketBackup {
    const { founding, clusterId, node, address, term, hasMachine, startOffset } = this.#headNow();
    return {
      version: 1,
      cairn: this.#options.version,
      time: new Date(this.#timeMs).toISOString(),
      ...{ founding, clusterId, nodeName: node, address, term, hasMachine, startOffset },
      end: this.#end,
      files: this.#files,
    };
  }
}

const isSegment = ({ name }: BucketFile) => name.endsWith(".store");
const isCompacted = (entry: Entry) => entry.isCompacted === true;

function isSame(one: BucketFile["end"], other: BucketFile["end"]): boolean {
  return (
    one.index === other.index &&
    one.term === other.term &&
    one.endOffset === other.endOffset &&
    one.timestamp === other.timestamp
  );
}
