// Makes the disk of a restored cluster from the committed entries of another disk, as `cairn
// restore` makes a directory. It runs the real log on a disk that takes no time.

import { type Entry, type HardState, LOG_START, pointAfter } from "../../src/base/entry.ts";
import type { Founding } from "../../src/base/founding.ts";
import { type LogIndex, NO_TERM, type NodeId, type Term, type WallMs } from "../../src/base/ids.ts";
import { hardStateUpTo } from "../../src/log/format/hard-state.ts";
import type { Identity } from "../../src/log/protocol.ts";
import { foundingAfter, refoundingEntries } from "../../src/node/membership/restored-cluster.ts";
import { hasTopicRecords, makesCompacted } from "../../src/service/backup-files.ts";
import { QuickLog } from "../checks/disk/quick-log.ts";
import type { DiskImage } from "../world/disk-view.ts";
import { entriesIn } from "./node-files.ts";

/** The entries of a disk up to an index; null if its log does not begin with the first entry. */
export function backupOf(image: DiskImage, lastIndex: LogIndex): readonly Entry[] | null {
  const entries = entriesIn(image).filter(
    ({ index }, at) => index === at + 1 && index <= lastIndex,
  );
  return entries.length === 0 ? null : entries;
}

/** The sizes do not matter: a node can open the directory with any others. */
const SIZES = {
  segmentBytesMax: 65_536,
  indexEntriesMax: 1024,
  preallocateBytes: 0,
  cacheBytesMax: 0,
};

export interface RestoredAs {
  readonly identity: Identity;
  readonly address: string;
  /** Above every term of the old cluster. */
  readonly term: Term;
}

/** The disk of the single member of a new cluster that continues with these entries. */
export function restoredDisk(entries: readonly Entry[], as: RestoredAs): DiskImage {
  const log = new QuickLog({ ...SIZES, identity: as.identity });
  log.run({ kind: "open" });
  const last = entries.at(-1);
  const lastTerm = last?.term ?? (0 as Term);
  log.write({ hardState: { term: lastTerm, votedFor: null }, truncateFrom: null, entries });
  const { term, address, identity } = as;
  const point = last === undefined ? LOG_START : pointAfter(last);
  const record = { version: 1, backup: { lastIndex: point.index } };
  const founding: Founding = {
    id: identity.instanceId,
    at: 0 as WallMs,
    clusterId: identity.clusterId,
    isNamedLater: false,
    madeOf: foundingAfter(entries, undefined)?.id ?? null,
  };
  const ending = refoundingEntries(point, identity, { term, address, record, founding });
  const hardState = { term, votedFor: null };
  log.write({ hardState, founding, truncateFrom: null, entries: ending });
  log.run({ kind: "close" });
  return log.disk.durableImage();
}

/**
 * The disk of an empty node after it has loaded a backup of the cluster that admits it, as an agent
 * does (src/backup/load-backup.ts).
 */
export function loadedDisk(
  image: DiskImage,
  backup: readonly Entry[],
  founding: Founding,
  nodeName: NodeId,
): DiskImage {
  const firstLeftOut = backup.some(makesCompacted) ? backup.findIndex(hasTopicRecords) : -1;
  const entries = firstLeftOut === -1 ? backup : backup.slice(0, firstLeftOut);
  // The directory has its own instance.
  const identity = { clusterId: founding.clusterId, nodeName, instanceId: founding.id };
  const log = new QuickLog({ ...SIZES, identity, isClusterIdDerived: true }, image);
  const [opened] = log.run({ kind: "open" }).flatMap((output) => output.opened ?? []);
  const own: HardState = opened?.hardState ?? { term: NO_TERM, votedFor: null };
  const hardState = hardStateUpTo(own, backup.at(-1)?.term ?? NO_TERM);
  log.write({ hardState, founding, truncateFrom: null, entries });
  log.run({ kind: "close" });
  return log.disk.durableImage();
}
