// Loads the newest backup into the directory of a node that joins its cluster with an empty log, so
// that the leader sends only the rest. The node keeps its own identity, term and vote: this is the
// log that the leader would have sent, from another place.
//
// The members may have removed a tombstone since the backup. With an archive they notice that, and
// replace the node's frames. Without one, if a topic is compacted, the node loads only the entries
// before the first record of a topic.

import { randomBytes } from "node:crypto";
import { open, readdir } from "node:fs/promises";
import path from "node:path";
import { FileDisk } from "../../adapters/disk/file-disk.ts";
import { readFully } from "../../adapters/disk/file-transfer.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { decodeUtf8 } from "../../base/encoding/utf8.ts";
import type { LogIndex, NodeId, Term } from "../../base/ids.ts";
import { FRAME_HEADER_BYTES, type LogPoint, pointAfter } from "../../entries/entry.ts";
import type { Founding } from "../../entries/founding.ts";
import {
  baseOfStore,
  indexOfCheckpoint,
  MANIFEST_FILE,
  storeFile,
} from "../../log/format/file-names.ts";
import { hardStateUpTo } from "../../log/format/hard-state.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/format/segment-header.ts";
import { LogCopy } from "../../offline/log-copy.ts";
import { OfflineLog, offlineOptions } from "../../offline/offline-log.ts";
import { CommandError } from "../../terminal/exit.ts";
import { BackupCheck } from "../check.ts";
import { hasTopicRecords } from "../format/files.ts";
import { BACKUP_MANIFEST_FILE, decodeBackupManifest } from "../format/manifest.ts";
import type { BackupBucket } from "./bucket.ts";
import type { BucketBackup } from "./manifest.ts";
import { bucketSource, chosenBackup } from "./source.ts";

/** Whether the log in a data directory has no entry yet. Looks at little: logs are large. */
export async function isLogEmpty(directory: string): Promise<boolean> {
  const files = await readdir(directory);
  if (!files.includes(MANIFEST_FILE)) return true;
  const first = storeFile(1 as LogIndex);
  const hasMore = files.some((name) => {
    return baseOfStore(name) === null ? indexOfCheckpoint(name) !== null : name !== first;
  });
  if (hasMore || !files.includes(first)) return false;
  const file = await open(path.join(directory, first));
  try {
    const frame = await readFully(file.fd, SEGMENT_HEADER_BYTES, FRAME_HEADER_BYTES);
    return frame.every((byte) => byte === 0);
  } finally {
    await file.close();
  }
}

export interface EmptyNode {
  readonly directory: string;
  readonly nodeName: NodeId;
  readonly clusterId: string;
  /** The cluster that it joins. */
  readonly founding: Founding;
}

export interface LoadedBackup {
  /** When the backup began. */
  readonly time: string;
  /** The position after the last entry that was loaded. */
  readonly end: LogPoint;
}

/**
 * Rejects if the backup is of another cluster, damaged or out of reach. The log then has the
 * entries that were verified before, and the node can continue with them.
 */
export async function loadBackup(bucket: BackupBucket, node: EmptyNode): Promise<LoadedBackup> {
  const backup = await chosenBackup(bucket, null);
  const { directory, nodeName, clusterId, founding } = node;
  if (backup.founding !== founding.id) {
    throw new CommandError(`${bucket.name} has backups of another cluster: ${backup.founding}`);
  }
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  try {
    const identity = { clusterId, nodeName, instanceId: randomBytes(16).toString("hex") };
    const options = { ...offlineOptions(identity), isClusterIdDerived: true };
    const { log, opened } = await OfflineLog.open(disk, options);
    if (opened.end.index > 0) throw new CommandError(`${directory}: the log is not empty`);
    const hardState = hardStateUpTo(opened.hardState, backup.end.term as Term);
    await log.write({ hardState, founding, truncateFrom: null, entries: [] });
    const end = await fill(log, bucket, backup);
    // After an error it is not closed: the next opening recovers it as after a crash.
    await log.close();
    return { time: backup.time, end };
  } finally {
    await disk.close();
  }
}

async function fill(
  log: OfflineLog,
  bucket: BackupBucket,
  backup: BucketBackup,
): Promise<LogPoint> {
  const mayCompact =
    backup.version === 1 && backup.files.some(({ compacts }) => compacts !== false);
  const check = new BackupCheck(null);
  const copy = new LogCopy(log);
  let hasEntries = false;
  for await (const { name, bytes } of bucketSource(bucket, backup).files) {
    if (name === BACKUP_MANIFEST_FILE) {
      check.end(decodeBackupManifest(decodeUtf8(bytes) ?? ""));
      continue;
    }
    const before = check.point;
    const content = check.file(name, bytes);
    if (mayCompact && content.kind === "entries" && content.entries.some(hasTopicRecords)) {
      const entries = content.entries.slice(0, content.entries.findIndex(hasTopicRecords));
      const last = entries.at(-1);
      if (last === undefined) return before;
      await copy.take({ kind: "entries", entries });
      return pointAfter(last);
    }
    hasEntries = content.kind === "entries";
    await copy.take(content);
  }
  // Without it the next start would read the whole log. A user's machine is not part of it.
  if (hasEntries && !backup.hasMachine) {
    log.checkpoint({ at: check.point, state: check.state.encodeCommitted() });
  }
  return check.point;
}
