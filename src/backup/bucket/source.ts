// Reads a backup from object storage as the files of a backup directory, which `cairn restore`
// knows. Every object is checked against the manifest, decrypted, and checked again as a file.

import { versionOf } from "../../api/backup-format/files.ts";
import {
  BACKUP_MANIFEST_FILE,
  type BackedUpFile,
  type BackupManifest,
  encodeBackupManifest,
  hexOfCrc,
} from "../../api/backup-format/manifest.ts";
import type { ArchivedFile, BackupSource } from "../../api/backup-format/source.ts";
import { type FrozenBytes, freeze, viewOf } from "../../core/base/encoding/bytes.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import { Failure } from "../../core/base/failure.ts";
import type { WallMs } from "../../core/base/ids.ts";
import { type Entry, type LogPoint, pointAfter } from "../../core/entries/entry.ts";
import { storeFile } from "../../core/log/format/file-names.ts";
import { decodeFrame, FRAME_LIMITS, paddedLength } from "../../core/log/format/frame.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
} from "../../core/log/format/segment-header.ts";
import { sha256Of } from "../sha256.ts";
import type { BackupBucket } from "./bucket.ts";
import { decrypted } from "./keys.ts";
import { type BucketBackup, type BucketFile, baseOf, NO_INSTANCE } from "./manifest.ts";

export interface ChosenBackup extends BucketBackup {
  /** The address of the last backup before the wanted time. */
  readonly older?: string;
  /** The entries up to this one are from that backup. */
  readonly olderIndex?: number;
  /** That backup, if the entries after it are archived: the restore must combine the two. */
  readonly earlier?: BucketBackup;
}

export async function namedBackup(bucket: BackupBucket, key: string): Promise<BucketBackup> {
  const backup = await bucket.read(key);
  if (backup !== null) return backup;
  throw new Failure(`${bucket.name}/${key} does not exist; \`backup list\` shows those that do`);
}

/**
 * The newest backup, or one that reaches a time. A backup from after that time lacks what was
 * trimmed, deleted or compacted in between, so the one before supplies all the entries that it has:
 *
 *   older  |=============|
 *   newer        |-------|======= time ====|
 */
export async function chosenBackup(
  bucket: BackupBucket,
  untilMs: number | null,
): Promise<ChosenBackup> {
  const backups = await bucket.backups();
  const first = backups.findIndex(({ timeMs }) => untilMs !== null && timeMs >= untilMs);
  const [listed, ...earlier] = (first === -1 ? backups : backups.slice(0, first + 1)).toReversed();
  if (listed === undefined) throw new Failure(`${bucket.name} has no complete backup`);
  let backup = await namedBackup(bucket, listed.key);
  if (untilMs === null) return backup;
  // The clock of the cluster may be ahead of that of the machine which made the backup.
  const latestMs = Math.max(Date.parse(backup.time), backup.end.timestamp);
  if (latestMs < untilMs) {
    const what = `the newest backup is of ${backup.time}, and so has not all records until then`;
    const how = `to restore all that there are, use --until ${new Date(latestMs).toISOString()}`;
    throw new Failure(`--until: ${what}; ${how}`, "bad-input");
  }
  for (const { key } of earlier) {
    if (backup.end.timestamp <= untilMs) break;
    const older = await bucket.readIfIntact(key);
    if (older === null) continue;
    const address = `${bucket.name}/${key}`;
    const isUsable = await isReadable(bucket, older);
    const reaches = older.end.timestamp > untilMs || Date.parse(older.time) === untilMs;
    if (!reaches) return { ...(isUsable ? joined(older, backup) : backup), older: address };
    if (isUsable) backup = older;
  }
  return backup;
}

async function isReadable(bucket: BackupBucket, { files }: BucketBackup): Promise<boolean> {
  const { keys } = bucket;
  const stored = await bucket.files();
  return files.every(({ object, bytes, keyId }) => {
    const hasKey = keyId === null ? keys === null : keys !== null && keys.get(keyId) !== null;
    return hasKey && stored.get(object)?.bytes === bytes;
  });
}

/** The newer backup alone if there are entries between the two, and it has no archive. */
function joined(older: BucketBackup, newer: BucketBackup): ChosenBackup {
  const olderIndex = older.end.index;
  const rest = newer.files.filter(({ end }) => end.index > olderIndex);
  const hasGap = rest.some(({ name }) => name.endsWith(".checkpoint"));
  // OLD DATA 0.1a: a backup without this field may have missed a tombstone, which the newer backup
  // corrects.
  const isStale = older.files.some(({ hasTopics }) => hasTopics === undefined);
  if (hasGap && !isStale && newer.version > 1) return { ...newer, earlier: older };
  return hasGap || isStale ? newer : { ...newer, files: [...older.files, ...rest], olderIndex };
}

export function bucketSource(bucket: BackupBucket, backup: BucketBackup): BackupSource {
  const bytes = backup.files.reduce((sum, file) => sum + file.bytes, 0);
  return { files: filesOf(bucket, backup), bytes, manifest: manifestOf(backup, []) };
}

async function* filesOf(
  bucket: BackupBucket,
  backup: BucketBackup,
): AsyncGenerator<ArchivedFile, void, undefined> {
  const listed: BackedUpFile[] = [];
  // The next object is on its way while this one is used.
  let next = contentOf(bucket, backup.files[0]);
  for (const [nth, file] of backup.files.entries()) {
    const content = await next;
    next = contentOf(bucket, backup.files[nth + 1]);
    next.catch(() => undefined);
    const before = backup.files[nth - 1];
    const { name, bytes } =
      before !== undefined && file.name.endsWith(".store")
        ? segmentAfter(before.end as LogPoint, file.name, content)
        : { name: file.name, bytes: content };
    const sha256 = sha256Of(bytes);
    listed.push({ name, bytes: bytes.length, crc32c: hexOfCrc(crc32c(bytes)), sha256 });
    yield { name, bytes };
  }
  const text = encodeBackupManifest(manifestOf(backup, listed));
  yield { name: BACKUP_MANIFEST_FILE, bytes: freeze(Buffer.from(text)) };
}

export async function contentOf(bucket: BackupBucket, file?: BucketFile): Promise<FrozenBytes> {
  if (file === undefined) return freeze(new Uint8Array(0));
  const { name, object, bytes, sha256, keyId } = file;
  const named = `${bucket.name}/${object}`;
  const key = keyId === null ? null : (bucket.keys?.get(keyId) ?? null);
  if (keyId !== null && key === null) {
    const given = bucket.keys === null ? "give its file with --key-file" : bucket.keys.describe();
    throw new Failure(`the backup is encrypted with the key ${keyId}: ${given}`, "bad-input");
  }
  const found = await bucket.store.get(object);
  if (found === null) {
    const why = "another program or a lifecycle rule of the bucket has deleted it";
    throw new Failure(`${named} is missing: ${why}; an older backup may be complete`);
  }
  if (found.length !== bytes) {
    throw new Failure(`${named}: it has ${found.length} bytes instead of ${bytes}`);
  }
  if (sha256Of(found) !== sha256) {
    throw new Failure(`${named}: it is corrupt: its checksum does not match`);
  }
  const content = key === null ? found : decrypted(key, name, found);
  if (content !== null) return freeze(content);
  throw new Failure(`${named}: it was not encrypted with the key ${keyId}`);
}

/** The part of a segment that follows the previous file, which may end within it. */
function segmentAfter(at: LogPoint, name: string, bytes: FrozenBytes): ArchivedFile {
  const decoded = decodeSegmentHeader(bytes);
  if (decoded.kind !== "header" || decoded.header.before.index >= at.index) return { name, bytes };
  const view = viewOf(bytes);
  let position = SEGMENT_HEADER_BYTES;
  let last: Entry | null = null;
  while (position < bytes.length && (last?.index ?? 0) < at.index) {
    const frame = decodeFrame(bytes, position, FRAME_LIMITS, view);
    if (frame.kind !== "entry") throw new Failure(`${name}: byte ${position} is corrupt`);
    last = frame.entry;
    position += paddedLength(frame.length);
  }
  const point = last === null ? null : pointAfter(last);
  if (point?.term !== at.term || point.endOffset !== at.endOffset) {
    throw new Failure(`${name}: its entry ${at.index} differs from that of the previous file`);
  }
  const header = encodeSegmentHeader({ ...decoded.header, before: at });
  const rest = Buffer.concat([header, bytes.subarray(position)]);
  return { name: storeFile((at.index + 1) as Entry["index"]), bytes: freeze(rest) };
}

function manifestOf(backup: BucketBackup, files: BackedUpFile[]): BackupManifest {
  const { cairn, time, clusterId, nodeName, address, term, hasMachine, startOffset, end } = backup;
  const baseIndex = baseOf(backup)?.index ?? 0;
  return {
    version: versionOf(backup.files),
    cairn,
    time,
    clusterId,
    nodeName,
    instanceId: NO_INSTANCE,
    address,
    term,
    hasMachine,
    baseIndex,
    lastIndex: end.index,
    lastTerm: end.term,
    startOffset,
    endOffset: end.endOffset,
    files,
  };
}

/** A time as text, such as 2026-01-31T12:00:00Z; a time without a zone is this machine's. */
export function untilOf(text: string | undefined): WallMs | null {
  if (text === undefined) return null;
  const time = Date.parse(text);
  const day = text.slice(0, 10);
  // Date.parse takes February 30 for a day in March.
  const isDay = new Date(day).toJSON()?.slice(0, 10) === day;
  if (isDay && !Number.isNaN(time)) return time as WallMs;
  throw new Failure(
    `--until: expected a time such as 2026-01-31T12:00:00Z, got "${text}"`,
    "bad-input",
  );
}
