// Makes the disk of a restored cluster from the committed entries of another disk, as `cairn
// restore` makes a directory. It runs the real log on a disk that takes no time.

import { hasTopicRecords, makesCompacted } from "../../src/backup/format/files.ts";
import { assert } from "../../src/base/assert.ts";
import { crc32c } from "../../src/base/encoding/crc32c.ts";
import { ARCHIVE_LEVEL } from "../../src/base/features.ts";
import { type LogIndex, NO_TERM, type NodeId, type Term, type WallMs } from "../../src/base/ids.ts";
import {
  type Entry,
  type HardState,
  type LogPoint,
  pointAfter,
  type Snapshot,
} from "../../src/entries/entry.ts";
import type { Founding } from "../../src/entries/founding.ts";
import type { ArchiveSummary } from "../../src/log/archive/summary.ts";
import { MANIFEST_FILE } from "../../src/log/format/file-names.ts";
import { hardStateUpTo } from "../../src/log/format/hard-state.ts";
import { decodeManifest } from "../../src/log/format/manifest.ts";
import type { Identity } from "../../src/log/protocol.ts";
import { mayDrop, NO_TOPICS } from "../../src/log/retention/trimmed.ts";
import { foundingAfter, refoundingEntries } from "../../src/node/membership/restored-cluster.ts";
import { decodeCheckpoint, keptFromIn, startOffsetIn } from "../../src/state/checkpoint.ts";
import { startsIn } from "../../src/state/starts.ts";
import { QuickLog } from "../checks/disk/quick-log.ts";
import type { DiskImage } from "../world/disk-view.ts";
import { entriesIn } from "./node-files.ts";

export interface SimBackup {
  /** Null if the entries begin with the first one. */
  readonly archive: Archived | null;
  readonly entries: readonly Entry[];
  readonly end: LogPoint;
  readonly founding: Founding | undefined;
}

interface Archived {
  readonly base: Snapshot;
  readonly summary: ArchiveSummary;
  readonly frames: readonly Entry[];
}

/** A disk up to an index; null if it has neither the first entry nor an intact archive. */
export function backupOf(image: DiskImage, lastIndex: LogIndex): SimBackup | null {
  const all = entriesIn(image);
  const archive = all[0]?.index === 1 ? null : archiveIn(image);
  const after = archive?.base.at.index ?? 0;
  const entries = all
    .filter(({ index }) => index > after)
    .filter(({ index }, at) => index === after + at + 1 && index <= lastIndex);
  const last = entries.at(-1);
  const end = last === undefined ? archive?.base.at : pointAfter(last);
  if (end === undefined || end.index < (archive?.summary.asOf ?? 0)) return null;
  return {
    archive,
    entries,
    end,
    founding: foundingAfter(entries, archive?.base.membership.founding),
  };
}

function archiveIn(image: DiskImage): Archived | null {
  const decoded = decodeManifest(image.get(MANIFEST_FILE) ?? new Uint8Array(0));
  if (decoded.kind !== "manifest") return null;
  const log = new QuickLog({ ...SIZES, identity: decoded.manifest.identity }, image);
  const [checkpoint] = log.run({ kind: "open" }).flatMap(({ opened }) => opened?.checkpoint ?? []);
  const state = checkpoint && decodeCheckpoint(checkpoint.state);
  if (checkpoint === undefined || !state) return null;
  const [found] = log.run({ kind: "read-base", readId: 0 }).flatMap(({ bases }) => bases);
  if (found?.kind !== "base" || found.frames === undefined) return null;
  const { summary, startOf } = found.frames;
  const trimmed = { offset: state.startOffset, keptFrom: state.topics?.keptFrom ?? NO_TOPICS };
  if (!mayDrop(trimmed, summary.origin)) return null;
  const lastIndex = checkpoint.at.index;
  const frames: Entry[] = [];
  for (let after = summary.origin.index; after < lastIndex; ) {
    const place = { from: { kind: "kept", after, startOf }, lastIndex, bytesMax: 65_536 } as const;
    const [read] = log.run({ kind: "read", readId: 0, ...place }).flatMap(({ reads }) => reads);
    if (read?.kind !== "entries") return null;
    frames.push(...read.entries);
    after = read.through ?? lastIndex;
  }
  const asOf = Math.max(summary.asOf, lastIndex) as LogIndex;
  return {
    base: { ...checkpoint, membership: state.membership },
    summary: { ...summary, asOf },
    frames,
  };
}

/** As src/offline/log-copy.ts does. */
function install(log: QuickLog, { base, summary, frames }: Archived): void {
  const { at, state } = base;
  const target = { kind: "snapshot", at } as const;
  const [begun] = log
    .run({ kind: "begin-frames", readId: 0, summary, target })
    .flatMap(({ bases }) => bases);
  assert(begun?.kind === "frames", "an empty log takes frames");
  const after = begun.wanted?.after ?? at.index;
  log.run({
    kind: "frames",
    readId: 0,
    after,
    through: at.index,
    entries: frames.filter(({ index }) => index > after),
  });
  const header = { at, stateBytes: state.length, stateCrc: crc32c(state) };
  log.run({ kind: "receive-base", base: header, position: 0, bytes: state });
  log.write({
    hardState: null,
    featureLevel: ARCHIVE_LEVEL,
    install: base,
    truncateFrom: null,
    entries: [],
  });
}

/** The sizes do not matter: a node can open the directory with any others. */
const SIZES = {
  segmentBytesMax: 65_536,
  indexEntriesMax: 1024,
  preallocateBytes: 0,
  cacheBytesMax: 0,
  ...{ startOffsetIn, keptFromIn, startsIn },
};

export interface RestoredAs {
  readonly identity: Identity;
  readonly address: string;
  /** Above every term of the old cluster. */
  readonly term: Term;
}

/** The disk of the single member of a new cluster that continues with these entries. */
export function restoredDisk(backup: SimBackup, as: RestoredAs): DiskImage {
  const log = new QuickLog({ ...SIZES, identity: as.identity });
  log.run({ kind: "open" });
  const { archive, entries, end: point } = backup;
  if (archive !== null) install(log, archive);
  log.write({ hardState: { term: point.term, votedFor: null }, truncateFrom: null, entries });
  const { term, address, identity } = as;
  const record = { version: 1, backup: { lastIndex: point.index } };
  const founding: Founding = {
    id: identity.instanceId,
    at: 0 as WallMs,
    clusterId: identity.clusterId,
    isNamedLater: false,
    madeOf: backup.founding?.id ?? null,
  };
  const ending = refoundingEntries(point, identity, { term, address, record, founding });
  const hardState = { term, votedFor: null };
  log.write({ hardState, founding, truncateFrom: null, entries: ending });
  log.run({ kind: "close" });
  return log.disk.durableImage();
}

/**
 * The disk of an empty node after it has loaded a backup of the cluster that admits it, as an agent
 * does (src/backup/bucket/load.ts).
 */
export function loadedDisk(
  image: DiskImage,
  { archive, entries: all, end }: SimBackup,
  founding: Founding,
  nodeName: NodeId,
): DiskImage {
  const firstLeftOut =
    archive === null && all.some(makesCompacted) ? all.findIndex(hasTopicRecords) : -1;
  const entries = firstLeftOut === -1 ? all : all.slice(0, firstLeftOut);
  // The directory has its own instance.
  const identity = { clusterId: founding.clusterId, nodeName, instanceId: founding.id };
  const log = new QuickLog({ ...SIZES, identity, isClusterIdDerived: true }, image);
  const [opened] = log.run({ kind: "open" }).flatMap((output) => output.opened ?? []);
  const own: HardState = opened?.hardState ?? { term: NO_TERM, votedFor: null };
  const hardState = hardStateUpTo(own, end.term);
  log.write({ hardState, founding, truncateFrom: null, entries: [] });
  if (archive !== null) install(log, archive);
  log.write({ hardState: null, truncateFrom: null, entries });
  log.run({ kind: "close" });
  return log.disk.durableImage();
}
