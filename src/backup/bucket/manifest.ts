// The objects of one cluster's backups in object storage, and what the manifest of a backup says
// (docs/internals/formats.md). Backups share the files of the log; each manifest names all that belong to it.
//
// cluster.json the cluster of these backups
//   files/<name>-<checksum>             base checkpoints and segments
//   backups/<time>-<index>-<random>.json   a complete backup; written last
//   unfinished.json                     how far an interrupted backup came
//   keep/<ms>                           a running member keeps backups for so long
// running.json the member that takes a scheduled backup now

import { z } from "zod";
import type { ObjectInfo } from "../../adapters/object-store/object-store.ts";
import { BACKUP_FILE_NAME } from "../../api/backup-format/files.ts";
import { hexOfCrc } from "../../api/backup-format/manifest.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { Failure } from "../../core/base/failure.ts";
import { type BackupKey, type BackupKeys, macOf } from "./keys.ts";

export const CLUSTER_KEY = "cluster.json";
export const UNFINISHED_KEY = "unfinished.json";
export const BACKUPS_PREFIX = "backups/";
export const KEEP_PREFIX = "keep/";
export const FILES_PREFIX = "files/";
/** See path.ts for these two. */
export const CLUSTERS_PREFIX = "clusters/";
export const PRODUCTION_KEY = "production.json";
/** Segments in the bucket belong to no particular member. */
export const NO_INSTANCE = "0".repeat(32);
const VERSION = 2;

const count = z.int().min(0);
const id = z.string().regex(/^[0-9a-f]{32}$/);
const key = z.string().regex(/^[0-9a-f]{16}$/);

/** A position in the log, after an entry. */
const point = z.object({ index: count, term: count, endOffset: count, timestamp: count });

const file = z.object({
  /** As in a backup directory. */
  name: z.string().regex(BACKUP_FILE_NAME),
  object: z.string().startsWith(FILES_PREFIX),
  /** The size of the object as it is stored. */
  bytes: count,
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  /** The id of the key that encrypts it; null for none. */
  keyId: key.nullable(),
  /** The position after its last entry. For archived frames it is that of the base. */
  end: point,
  /** A later backup continues after it. The last files of a backup are usually not full (tail.ts). */
  isFull: z.boolean(),
  /** The backup has records of a topic besides the default one. OLD DATA 0.1a: absent before 0.1b. */
  hasTopics: z.boolean().optional(),
  /** The backup has a compacted topic, or an entry that makes one. Absent as `hasTopics` is. */
  compacts: z.boolean().optional(),
});

const backup = z.object({
  version: z.literal([1, VERSION]),
  /** Version of the build that made the backup. */
  cairn: z.string(),
  /** When it began, by the clock of the machine that made it. */
  time: z.iso.datetime(),
  /** The identity of the cluster. */
  founding: id,
  clusterId: id,
  /** The member that was copied. */
  nodeName: z.string().min(1),
  address: z.string(),
  term: count,
  hasMachine: z.boolean(),
  startOffset: count,
  end: point,
  /** In the order in which they must be read; the base checkpoint, if there is one, first. */
  files: z.array(file),
});

export type BucketBackup = z.infer<typeof backup>;
export type BucketFile = BucketBackup["files"][number];
export type BucketPoint = z.infer<typeof point>;

const cluster = z.object({ version: z.literal(1), founding: id, clusterId: id });
export type BucketCluster = z.infer<typeof cluster>;

/** `sinceMs`: from then on, it had production's records. */
const successor = z.object({ founding: id, sinceMs: count });
const production = z.object({ version: z.literal(1), successors: z.array(successor).readonly() });
export type Successor = z.infer<typeof successor>;
type Production = z.infer<typeof production>;

const sealed = z.object({
  crc32c: z.string(),
  keyId: key.optional(),
  mac: z.string().optional(),
  content: z.looseObject({ version: z.int() }),
});

/** With a key the text is authenticated, so that nobody without the key can change it. */
export function encodeObject(
  content: BucketBackup | BucketCluster | Production,
  by: BackupKey | null,
): string {
  const text = JSON.stringify(content);
  const mac = by === null ? {} : { keyId: by.id, mac: macOf(by, text) };
  return `${JSON.stringify({ crc32c: sumOf(text), ...mac, content })}\n`;
}

export function decodeBackup(named: string, bytes: Uint8Array, keys: BackupKeys | null) {
  return decode(backup, named, bytes, keys);
}

export function decodeCluster(named: string, bytes: Uint8Array): BucketCluster {
  return decode(cluster, named, bytes, null);
}

export function decodeProduction(named: string, bytes: Uint8Array): Production {
  return decode(production, named, bytes, null);
}

/** `named` is the object's address, for errors. Throws a Failure. */
function decode<Content>(
  schema: z.ZodType<Content>,
  named: string,
  bytes: Uint8Array,
  keys: BackupKeys | null,
): Content {
  const outer = sealed.safeParse(jsonOf(named, bytes));
  if (!outer.success) throw damaged(named, z.prettifyError(outer.error));
  const { content, crc32c: sum, keyId, mac } = outer.data;
  if (content.version > VERSION) {
    const what = `format ${content.version} of a newer build; this one reads ${VERSION}`;
    throw new Failure(`${named}: ${what}`);
  }
  const text = JSON.stringify(content);
  if (sumOf(text) !== sum) throw damaged(named, "its checksum does not match");
  const by = keyId === undefined ? null : (keys?.get(keyId) ?? null);
  if (by !== null && macOf(by, text) !== mac) {
    throw damaged(named, `it was changed by a program without the key ${keyId}`);
  }
  const inner = schema.safeParse(content);
  if (!inner.success) throw damaged(named, z.prettifyError(inner.error));
  return inner.data;
}

function sumOf(text: string): string {
  return hexOfCrc(crc32c(encodeUtf8(text)));
}

function jsonOf(named: string, bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString("utf8"));
  } catch {
    throw damaged(named, "it is not JSON");
  }
}

function damaged(named: string, what: string): Failure {
  return new Failure(`${named} cannot be used: ${what.replace(/\n/g, "; ")}`);
}

/** Such as backups/20260131T120000Z-00000000000000001234-1a2b3c4d.json: sorts by time. */
export function backupKey({ time, end }: BucketBackup, random: string): string {
  const compact = time.replace(/[-:]|\.\d+/g, "");
  return `${BACKUPS_PREFIX}${compact}-${String(end.index).padStart(20, "0")}-${random}.json`;
}

/** Splits the address of one backup into its path and key. `key` is null for a path alone. */
export function splitBackupAddress(address: string): { base: string; key: string | null } {
  const [, base = address, key = null] =
    /^(.+)\/(backups\/\d{8}T[^/]+\.json):?$/.exec(address) ?? [];
  return { base, key };
}

/** The position of its base checkpoint; null without one. */
export function baseOf({ files }: Pick<BucketBackup, "files">): BucketPoint | null {
  return files.find(({ name }) => name.endsWith(".checkpoint"))?.end ?? null;
}

/** The ids of the keys that a restore needs. */
export function keyIdsOf({ files }: BucketBackup): string[] {
  return [...new Set(files.flatMap(({ keyId }) => keyId ?? []))];
}

export interface ListedBackup {
  readonly key: string;
  /** When it began, in ms, by the clock of the machine that made it. */
  readonly timeMs: number;
  /** When it was complete, by the store's clock. */
  readonly writtenMs: number;
  readonly lastIndex: number;
}

/** What the key of a backup says; null if it is the key of something else. */
export function listedBackup({ key: found, writtenMs }: ObjectInfo): ListedBackup | null {
  const form = /^backups\/(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(\d{20})-[0-9a-f]+\.json$/;
  const [key, year, month, day, hour, minute, second, index] = form.exec(found) ?? [];
  if (key === undefined) return null;
  const timeMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return { key, timeMs, writtenMs, lastIndex: Number(index) };
}
