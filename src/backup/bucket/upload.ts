// Takes a backup into object storage. It continues the newest one there: the node sends only what
// comes after its last full segment, of which tail.ts picks what is new. The files go first and the
// manifest last, so that a backup is complete or does not exist.
//
// Committed entries are the same on all members, and the names of objects contain a checksum. So
// backups of different members continue each other, and two at once write the same files.
//
// A node with an archive sends its checkpoint, the live frames that the bucket lacks, and the entries
// after the checkpoint. It sends all frames if the earlier ones cannot be continued (continuedPart).
//
// A node without one sends the entries that the bucket lacks. OLD DATA 0.1b: that build removed
// tombstones from its log, while the bucket may still have the values. So a backup that meets an
// entry which it has compacted goes back to the first record of a topic.

import {
  BACKUP_STORE_BYTES,
  BackupDamage,
  BackupReader,
  type EarlierBackup,
  framesFile,
  framesIn,
  hasTopicRecords,
  lastPurged,
  makesCompacted,
  NOTHING_KNOWN,
  rangeOfFrames,
  versionOf,
} from "../../api/backup-format/files.ts";
import type { ArchivedFile } from "../../api/backup-format/source.ts";
import type { BackupHead } from "../../api/proto/generated/messages.ts";
import type { BackupMessage } from "../../api/service/requests/backups.ts";
import { concat, type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import { Failure } from "../../core/base/failure.ts";
import { type LogIndex, NO_INDEX } from "../../core/base/ids.ts";
import {
  type Entry,
  isSamePoint,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../core/entries/entry.ts";
import {
  type ArchiveSummary,
  decodeSummary,
  encodeSummary,
  joined,
} from "../../core/log/archive/summary.ts";
import { decodeCheckpoint } from "../../core/log/format/checkpoint.ts";
import { storeFile } from "../../core/log/format/file-names.ts";
import { paddedLength } from "../../core/log/format/frame.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
} from "../../core/log/format/segment-header.ts";
import { PRODUCERS_MAX } from "../../core/state/producers.ts";
import { State } from "../../core/state/state.ts";
import { BACKUP_MS_MAX, type BackupBucket } from "./bucket.ts";
import { FileUploads } from "./file-uploads.ts";
import {
  type BucketBackup,
  type BucketFile,
  backupKey,
  baseOf,
  encodeObject,
  NO_INSTANCE,
  UNFINISHED_KEY,
} from "./manifest.ts";
import { contentOf } from "./source.ts";
import { piecesOf, type TailPiece } from "./tail.ts";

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
  readonly open: (known: EarlierBackup) => AsyncIterable<BackupMessage>;
  /** Whether a new stream may succeed after this error. */
  readonly mayContinue: (error: unknown) => boolean;
  /** Wall clock, in ms. */
  readonly now: () => number;
  /** 8 random hex digits. */
  readonly random: () => string;
  /** Called with the bytes that were received; resolves when more may come. */
  readonly received?: (bytes: number, head: BackupHead) => Promise<void>;
  /** The size of a full file. It may differ from that of the stream and of earlier backups. */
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
  const { bucket, now } = options;
  const run = new BackupRun(options, new FileUploads(bucket, await bucket.files(), now));
  await run.begin();
  // Each failed attempt must get further than the last one.
  for (let failedAt = 0; ;) {
    try {
      const taken = await run.attempt();
      if (taken !== null) return taken;
    } catch (error) {
      const isFurther = run.receivedIndex > failedAt;
      if (!isFurther || !options.mayContinue(error)) throw error;
      failedAt = run.receivedIndex;
    }
  }
}

/** What a manifest says about the content of a file. */
type FileFacts = Required<Pick<BucketFile, "isFull" | "hasTopics" | "compacts">> & {
  readonly end: LogPoint;
};

/** What a node with an archive sends before its base. */
interface ArchiveHead {
  summary: ArchivedFile | null;
  /** Each checkpoint is uploaded as it comes, because it may be large. It gets its `end` from the base. */
  readonly earlier: BucketFile[];
}

const ARCHIVED = { isFull: true, hasTopics: true, compacts: true };

class BackupRun {
  readonly #options: BucketBackupOptions;
  readonly #uploads: FileUploads;
  /** The log so far, all of it uploaded or being uploaded. */
  #files: BucketFile[] = [];
  /** How many of them are in the stored progress. */
  #noted = 0;
  /** The last entries of the full segments that the bucket had. */
  readonly #ends = new Set<number>();
  /** Where the pieces of the newest backup's tail end. */
  readonly #tailEnds: number[] = [];
  /** When the oldest attempt began whose files this backup uses. */
  #begunMs: number;
  /** The node must have the log up to this entry. */
  #lastIndexMin = 0;
  /** The end of the last segment or file with frames that a node has sent. */
  receivedIndex = 0;
  /** The files up to this entry are not from the current stream. */
  #knownIndex = 0;
  /** OLD DATA 0.1b: the current stream has an entry from which that build removed records. */
  #isRewritten = false;
  /** The summary of the frames among the files; null without an archive. */
  #summary: ArchiveSummary | null = null;
  /** The entries that were received after the last file, and the size of their segment. */
  #entries: Entry[] = [];
  #entriesBytes = SEGMENT_HEADER_BYTES;
  #head: BackupHead | null = null;
  #timeMs = 0;

  constructor(options: BucketBackupOptions, uploads: FileUploads) {
    this.#options = options;
    this.#uploads = uploads;
    this.#begunMs = options.now();
  }

  /** Finds the backup to continue: the newest, or one that was interrupted after it. */
  async begin(): Promise<void> {
    const { bucket, now } = this.#options;
    const newest = (await bucket.backups()).at(-1);
    const unfinished = await bucket.readIfIntact(UNFINISHED_KEY);
    const complete = newest === undefined ? null : await bucket.readIfIntact(newest.key);
    if (bucket.keys === null && complete?.files.some(({ keyId }) => keyId !== null)) {
      const what = "the last backup there is encrypted, and this one has no key";
      const remedy = "give the file with the keys, or choose another path";
      throw new Failure(`${bucket.name}: ${what}: ${remedy}`, "bad-input");
    }
    const isExpiring = await this.#uploads.expireSoon(complete?.files ?? []);
    this.#files = isExpiring ? [] : this.#usable(complete);
    this.#noted = this.#files.length;
    // A machine that is often off may need many days for one backup.
    const interruptedMs = Date.parse(unfinished?.time ?? "");
    const isCurrent =
      now() - interruptedMs < BACKUP_MS_MAX / 2 || interruptedMs > (newest?.timeMs ?? 0);
    const further = isCurrent ? this.#usable(unfinished) : [];
    const isFurther = lastIndexOf(further) > lastIndexOf(this.#files);
    if (isFurther && !(await this.#uploads.expireSoon(further)))
      [this.#files, this.#noted, this.#begunMs] = [further, 0, interruptedMs];
    this.#lastIndexMin = lastIndexOf(this.#files);
    for (const file of complete?.files ?? []) {
      if (!isExpiring) this.#uploads.keep(file);
      if (file.isFull) this.#ends.add(file.end.index);
      else this.#tailEnds.push(lastIndexOf([file]));
    }
    if (versionOf(this.#files) === 1) return;
    const summary = await contentOf(bucket, this.#files[0]).catch((error: unknown) => {
      if (error instanceof Failure) return null;
      throw error;
    });
    this.#summary = summary === null ? null : decodeSummary(summary);
    if (this.#summary === null) this.#files = [];
  }

  get #mayLackTombstone(): boolean {
    if (!this.#isRewritten || this.#summary !== null) return false;
    const files = this.#files;
    const compacts = files.some((file) => file.compacts) || this.#entries.some(makesCompacted);
    return compacts && files.some((file) => file.hasTopics && file.end.index <= this.#knownIndex);
  }

  /** Leaves out the files that a new stream cannot continue. */
  #goBack(): void {
    const isStale = this.#mayLackTombstone;
    const first = this.#files.findIndex((file) => {
      // OLD DATA 0.1a: a backup without `hasTopics` may have missed a tombstone.
      if (!file.isFull || file.hasTopics === undefined) return true;
      return this.#summary === null ? isStale && file.hasTopics : isSegment(file);
    });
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
    const keyId = keys?.first.id ?? null;
    const isUsable = files.every((file) => file.keyId === keyId && this.#uploads.has(file));
    return isUsable ? files : [];
  }

  /** Null if it must go back, which needs a new stream. */
  async attempt(): Promise<TakenBackup | null> {
    const { bucket, open, now, random, received } = this.#options;
    this.#timeMs = now();
    this.#head = null;
    this.#goBack();
    this.#knownIndex = lastIndexOf(this.#files);
    this.#isRewritten = false;
    this.#takeEntries();
    let parts: Uint8Array[] = [];
    const archive: ArchiveHead = { summary: null, earlier: [] };
    for await (const message of open(this.#known())) {
      if (message.kind === "head") await this.#began(message.head);
      else if (message.kind === "bytes") {
        parts.push(message.bytes);
        if (this.#head !== null) await received?.(message.bytes.length, this.#head);
      } else if (message.kind === "file") {
        const file = { name: message.file.name, bytes: freeze(concat(parts)) };
        parts = [];
        await this.#take(file, archive);
        if (this.#mayLackTombstone) return null;
      }
    }
    await this.#endSegment(false);
    await this.#uploads.settled();
    const backup = this.#manifest();
    this.#check(backup);
    if (now() - this.#begunMs >= BACKUP_MS_MAX / 2) await this.#checkStored();
    const key = backupKey(backup, random());
    const text = encodeObject(backup, bucket.keys?.first ?? null);
    if (!(await bucket.store.put(key, Buffer.from(text), true))) {
      throw new Failure(`${bucket.name}/${key} exists already: try again`);
    }
    return { key, backup, ...this.#uploads.written };
  }

  async #take(file: ArchivedFile, archive: ArchiveHead): Promise<void> {
    const { name, bytes } = file;
    if (name.endsWith(".summary")) {
      archive.summary = file;
      return;
    }
    // This member has not archived anything yet, unlike the last one.
    if (archive.summary === null && this.#summary !== null)
      [this.#files, this.#summary] = [[], null];
    try {
      if (name.endsWith(".earlier"))
        archive.earlier.push(await this.#upload(name, bytes, { ...ARCHIVED, end: LOG_START }));
      else if (name.endsWith(".checkpoint")) await this.#takeBase(name, bytes, archive);
      else if (name.endsWith(".frames")) await this.#takeFrames(name, bytes);
      else await this.#takeSegment(name, bytes);
    } catch (error) {
      throw error instanceof BackupDamage ? new Failure(error.message) : error;
    }
  }

  /** Stores the progress of this backup. If it is interrupted, the next one continues there. */
  async #note(): Promise<void> {
    if (this.#mayLackTombstone) return;
    await this.#uploads.settled();
    const { bucket } = this.#options;
    const text = encodeObject(this.#manifest(), bucket.keys?.first ?? null);
    // The object only saves work, and a locked bucket refuses to replace it.
    await bucket.store.put(UNFINISHED_KEY, Buffer.from(text)).catch(() => undefined);
    this.#noted = this.#files.length;
  }

  #known(): EarlierBackup {
    const files = this.#files;
    const lastIndex = lastIndexOf(files);
    if (this.#summary === null)
      return { baseIndex: (baseOf({ files })?.index ?? 0) as LogIndex, lastIndex };
    const framesBytes = files
      .filter(({ name }) => rangeOfFrames(name) !== null)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    return { ...NOTHING_KNOWN, framesIndex: lastIndex, framesBytes };
  }

  async #began(head: BackupHead): Promise<void> {
    if (head.founding === "") {
      const what = "has no identity yet: it gets one when all members run this version";
      throw new Failure(`the cluster ${what}`);
    }
    this.#head = head;
    const { founding, clusterId, lastIndex, node } = head;
    await this.#options.bucket.claim({ version: 1, founding, clusterId });
    const stored = Math.max(lastIndexOf(this.#files), this.#summary?.asOf ?? 0, this.#lastIndexMin);
    if (lastIndex >= stored) return;
    throw new Failure(
      `${this.#options.bucket.name} has the log up to entry ${stored}, but ${node} only up to ${lastIndex}`,
    );
  }

  /**
   * The node has trimmed its log, which now begins after this checkpoint. Earlier segments are left
   * out. If the node trimmed segments that the bucket does not have, no segment remains.
   */
  async #takeBase(
    name: string,
    bytes: Uint8Array,
    { summary, earlier }: ArchiveHead,
  ): Promise<void> {
    const checkpoint = decodeCheckpoint(freeze(bytes));
    if (checkpoint === null) throw new Failure(`${name}: it cannot be read`);
    const { at, state } = checkpoint;
    // Decoding the state doubles the node's tables, and only a backup without an archive needs the answer.
    const compacts =
      summary !== null || State.restore(PRODUCERS_MAX, at, state)?.topics.compacted.length !== 0;
    const facts = { end: at, isFull: true, hasTopics: false, compacts };
    const later = this.#files.filter((file) => isSegment(file) && file.end.index > at.index);
    const base = await this.#upload(name, bytes, facts);
    if (summary === null) this.#files = [base, ...later];
    else await this.#takeSummary(summary, earlier, base);
    this.#noted = Math.min(this.#noted, this.#files.length);
  }

  /** Keeps the earlier frames between the node's origin and its base, if it continues them. */
  async #takeSummary(
    { name, bytes }: ArchivedFile,
    earlier: readonly BucketFile[],
    base: BucketFile,
  ): Promise<void> {
    const theirs = decodeSummary(bytes);
    if (theirs === null) throw new Failure(`${name}: it cannot be read`);
    const own = this.#headNow().framesIndex > 0 ? this.#summary : null;
    const summary = own === null ? theirs : joined(own, theirs);
    const end = base.end as LogPoint;
    if (summary.origin.index > end.index) {
      throw new Failure("the member's checkpoint is older than the last backup: try again");
    }
    const frames = (own === null ? [] : this.#files).flatMap((file) => {
      const range = rangeOfFrames(file.name);
      const isNeeded =
        range !== null &&
        Math.max(range.after, summary.origin.index) < Math.min(range.last, end.index);
      return isNeeded ? { ...file, end } : [];
    });
    const first = await this.#upload(name, encodeSummary(summary), { ...ARCHIVED, end });
    const checkpoints = [...earlier.map((file) => ({ ...file, end })), base];
    [this.#files, this.#summary] = [[first, ...checkpoints, ...frames], summary];
  }

  async #takeFrames(name: string, bytes: FrozenBytes): Promise<void> {
    const { segmentBytes = BACKUP_STORE_BYTES } = this.#options;
    const summary = this.#summary;
    const after = Math.max(lastIndexOf(this.#files), summary?.origin.index ?? 0);
    const range = rangeOfFrames(name);
    if (summary === null || range === null || range.after > after) {
      throw new Failure(`${name}: it does not follow entry ${after}`);
    }
    // A backup that continued before a removed tombstone would have to take all frames.
    const isSealed = lastPurged(summary) > after;
    const isFull = isSealed || bytes.length >= segmentBytes || range.last < this.#end.index;
    const facts = { ...ARCHIVED, end: this.#end, isFull };
    const cuts = isFull ? [] : this.#cutsBetween(after, range.last);
    let [before, position]: [number, number] = [range.after, 0];
    // PERF: small entries take several times their bytes, so they do not wait for the uploads.
    const pieces = piecesOf(framesIn(name, bytes), cuts, range.last).map(
      (piece) => [piece.bytes, piece.last] as const,
    );
    for (const [length, last] of pieces) {
      const content = bytes.subarray(position, position + length);
      await this.#add(await this.#upload(framesFile(before, last), content, facts));
      [before, position] = [last, position + length];
    }
  }

  #cutsBetween(after: number, last: number): number[] {
    return this.#tailEnds.filter((index) => index > after && index < last);
  }

  async #takeSegment(name: string, bytes: Uint8Array): Promise<void> {
    const { segmentBytes = BACKUP_STORE_BYTES } = this.#options;
    for (const entry of this.#entriesIn(name, bytes)) {
      this.#entries.push(entry);
      this.#isRewritten ||= entry.isCompacted === true;
      this.#entriesBytes += paddedLength(entry.frame.length);
      const isFull = this.#entriesBytes >= segmentBytes || this.#ends.has(entry.index);
      if (isFull) await this.#endSegment(true);
    }
  }

  /** Verifies a segment that the node has sent. */
  #entriesIn(name: string, bytes: Uint8Array): readonly Entry[] {
    const { clusterId, instanceId } = this.#headNow();
    const decoded = decodeSegmentHeader(bytes);
    const last = this.#entries.at(-1);
    const before = last === undefined ? this.#end : pointAfter(last);
    const isNext = decoded.kind === "header" && isSamePoint(decoded.header.before, before);
    if (!isNext) throw new Failure(`${name}: it does not follow entry ${before.index}`);
    const content = new BackupReader({ clusterId, instanceId }, before).read(name, freeze(bytes));
    return content.kind === "entries" ? content.entries : [];
  }

  /** The position after the last file. */
  get #end(): LogPoint {
    return (this.#files.at(-1)?.end ?? LOG_START) as LogPoint;
  }

  #takeEntries(): readonly Entry[] {
    this.#entriesBytes = SEGMENT_HEADER_BYTES;
    return this.#entries.splice(0);
  }

  /** Uploads the entries after the last file, if there are any. */
  async #endSegment(isAtLimit: boolean): Promise<void> {
    const entries = this.#takeEntries();
    const last = entries.at(-1);
    if (last === undefined) return;
    // Otherwise the next backup would meet the compacted entry, and go back again.
    const isFull = isAtLimit || entries.some(({ isCompacted }) => isCompacted);
    const cuts = isFull ? [] : this.#cutsBetween(this.#end.index, last.index);
    for (const piece of piecesOf(entries, cuts, last.index)) await this.#addSegment(piece, isFull);
  }

  async #addSegment({ entries, bytes: size }: TailPiece, isFull: boolean): Promise<void> {
    const before = this.#end;
    const { clusterId } = this.#headNow();
    const bytes = new Uint8Array(SEGMENT_HEADER_BYTES + size);
    bytes.set(encodeSegmentHeader({ before, clusterId, instanceId: NO_INSTANCE }));
    let at = SEGMENT_HEADER_BYTES;
    for (const { frame } of entries) {
      bytes.set(frame, at);
      at += paddedLength(frame.length);
    }
    const file = await this.#upload(storeFile((before.index + 1) as LogIndex), bytes, {
      end: pointAfter(entries.at(-1) as Entry),
      isFull,
      hasTopics: entries.some(hasTopicRecords),
      compacts: entries.some(makesCompacted),
    });
    await this.#add(file);
  }

  async #add(file: BucketFile): Promise<void> {
    const length = this.#files.push(file);
    this.receivedIndex = lastIndexOf(this.#files);
    if (length - this.#noted >= Math.max(NOTED_FILES_MIN, length / 8)) await this.#note();
  }

  async #upload(name: string, content: Uint8Array, facts: FileFacts): Promise<BucketFile> {
    return { ...(await this.#uploads.add(name, content)), ...facts };
  }

  #check({ end, files, startOffset, nodeName }: BucketBackup): void {
    const { lastIndex } = this.#headNow();
    if (end.index !== lastIndex) {
      throw new Failure(`${nodeName} sent its log up to entry ${end.index} of ${lastIndex}`);
    }
    const begins = (this.#summary?.origin ?? baseOf({ files }))?.endOffset ?? 0;
    if (begins <= startOffset) return;
    const what = `${nodeName} has lost the records at offsets ${startOffset} to ${begins - 1}`;
    throw new Failure(`${what}; back up another member instead`);
  }

  /** Another member may have deleted files while this machine slept or was off. */
  async #checkStored(): Promise<void> {
    const { bucket } = this.#options;
    const stored = await bucket.files();
    const lost = this.#files.find(({ object }) => !stored.has(object));
    if (lost === undefined) return;
    throw new Failure(`${bucket.name}/${lost.object} was deleted during the backup: try again`);
  }

  #headNow(): BackupHead {
    if (this.#head !== null) return this.#head;
    throw new Failure("the node's response has no header; does it run another version?");
  }

  #manifest(): BucketBackup {
    const { founding, clusterId, node, address, term, hasMachine, startOffset } = this.#headNow();
    return {
      version: versionOf(this.#files),
      cairn: this.#options.version,
      time: new Date(this.#timeMs).toISOString(),
      founding,
      clusterId,
      nodeName: node,
      address,
      term,
      hasMachine,
      startOffset,
      end: this.#end,
      files: this.#files,
    };
  }
}

const isSegment = ({ name }: BucketFile) => name.endsWith(".store");

/** The files have what a backup needs of the entries up to this one. */
function lastIndexOf(files: readonly BucketFile[]): LogIndex {
  const last = files.at(-1);
  if (last === undefined || (versionOf(files) > 1 && last.name.endsWith(".checkpoint")))
    return NO_INDEX;
  return rangeOfFrames(last.name)?.last ?? (last.end.index as LogIndex);
}
