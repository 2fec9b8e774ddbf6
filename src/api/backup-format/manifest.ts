// backup.json: what a backup contains. It is written last, so a backup without it is incomplete.
// This file has its format (docs/internals/formats.md), with a checksum of its own; the other
// files are read by src/api/backup-format/files.ts.

// biome-ignore lint/style/noRestrictedImports: zod is pure, and only checks this JSON
import { z } from "zod";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { BACKUP_FILE_NAME, BackupDamage } from "./files.ts";

export const BACKUP_MANIFEST_FILE = "backup.json";
const VERSION = 2;

const count = z.int().min(0);
const id = z.string().regex(/^[0-9a-f]{32}$/);
const crc = z.string().regex(/^[0-9a-f]{8}$/);

const backup = z.object({
  version: z.literal([1, VERSION]),
  /** Version of the build that made the backup. */
  cairn: z.string(),
  /** When it began (OLD DATA 0.1c: when it ended), by the clock of the machine that made it. */
  time: z.string(),
  clusterId: id,
  nodeName: z.string().min(1),
  instanceId: id,
  /** Where the node served its cluster; empty if it was not a member. */
  address: z.string(),
  /** The highest term that the node had seen. */
  term: count,
  /** The node has a user's state machine, whose state is not in the entries alone. */
  hasMachine: z.boolean(),
  /** The entry before the first one; 0 if the backup begins with the log's first entry. */
  baseIndex: count,
  lastIndex: count,
  lastTerm: count,
  /** Offset of the first record that readers may have, and the one after the last. */
  startOffset: count,
  endOffset: count,
  /** In the order in which they must be read. */
  files: z.array(
    z.object({
      name: z.string().regex(BACKUP_FILE_NAME),
      bytes: count,
      crc32c: crc,
      sha256: z.string().regex(/^[0-9a-f]{64}$/),
    }),
  ),
});

export type BackupManifest = z.infer<typeof backup>;
export type BackedUpFile = BackupManifest["files"][number];

const sealed = z.object({ crc32c: crc, backup: z.looseObject({ version: z.int() }) });

export function encodeBackupManifest(manifest: BackupManifest): string {
  const whole = { crc32c: sumOf(manifest), backup: manifest };
  return `${JSON.stringify(whole, null, 2)}\n`;
}

/** Throws BackupDamage, which says what is wrong with it. */
export function decodeBackupManifest(text: string): BackupManifest {
  const outer = sealed.safeParse(jsonOf(text));
  if (!outer.success) throw damaged(z.prettifyError(outer.error));
  const { version } = outer.data.backup;
  if (version > VERSION) {
    const what = `${BACKUP_MANIFEST_FILE}: a backup of version ${version}, this build reads ${VERSION}`;
    throw new BackupDamage(`${what}: use the newer build`);
  }
  if (sumOf(outer.data.backup) !== outer.data.crc32c) throw damaged("its checksum does not match");
  const inner = backup.safeParse(outer.data.backup);
  if (!inner.success) throw damaged(z.prettifyError(inner.error));
  return inner.data;
}

export function hexOfCrc(sum: number): string {
  return sum.toString(16).padStart(8, "0");
}

/** The checksum of the JSON without spaces, with its keys in their order. */
function sumOf(manifest: object): string {
  return hexOfCrc(crc32c(encodeUtf8(JSON.stringify(manifest))));
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw damaged("it is not JSON");
  }
}

function damaged(what: string): BackupDamage {
  return new BackupDamage(`${BACKUP_MANIFEST_FILE} cannot be used: ${what.replace(/\n/g, "; ")}`);
}
