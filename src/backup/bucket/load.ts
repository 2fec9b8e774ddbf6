// Loads the newest backup into the directory of a node that joins its cluster with an empty log, so
// that the leader sends only the rest.

import { randomBytes } from "node:crypto";
import { open, readdir } from "node:fs/promises";
import path from "node:path";
import { FileDisk } from "../../adapters/disk/file-disk.ts";
import { readFully } from "../../adapters/disk/file-transfer.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { Failure } from "../../core/base/failure.ts";
import type { LogIndex, NodeId } from "../../core/base/ids.ts";
import { FRAME_HEADER_BYTES, type LogPoint } from "../../core/entries/entry.ts";
import type { Founding } from "../../core/entries/founding.ts";
import {
  baseOfStore,
  indexOfCheckpoint,
  MANIFEST_FILE,
  storeFile,
} from "../../core/log/format/file-names.ts";
import { SEGMENT_HEADER_BYTES } from "../../core/log/format/segment-header.ts";
import { BackupCheck } from "../check.ts";
import { offlineOptions } from "../offline/offline-options.ts";
import { finish } from "../offline/procedure.ts";
import { loadInto } from "../restore.ts";
import { sha256Of } from "../sha256.ts";
import type { BackupBucket } from "./bucket.ts";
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
  await using file = await open(path.join(directory, first));
  const frame = await readFully(file.fd, SEGMENT_HEADER_BYTES, FRAME_HEADER_BYTES);
  return frame.every((byte) => byte === 0);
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
    throw new Failure(`${bucket.name} has backups of another cluster: ${backup.founding}`);
  }
  await using disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  const identity = { clusterId, nodeName, instanceId: randomBytes(16).toString("hex") };
  const mayCompact =
    backup.version === 1 && backup.files.some(({ compacts }) => compacts !== false);
  const joining = {
    source: bucketSource(bucket, backup),
    founding,
    lastTerm: backup.end.term,
    mayCompact,
  };
  const check = new BackupCheck(null, sha256Of);
  const end = await finish(loadInto(disk, offlineOptions(identity), joining, check));
  return { time: backup.time, end };
}
