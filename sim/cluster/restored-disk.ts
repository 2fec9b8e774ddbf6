// Runs the code of `cairn restore`, and that of an agent which loads a backup, on a disk that takes
// no time.

import { makesCompacted } from "../../src/api/backup-format/files.ts";
import { hexOfCrc } from "../../src/api/backup-format/manifest.ts";
import type { BackupSource } from "../../src/api/backup-format/source.ts";
import { BackupCheck } from "../../src/backup/check.ts";
import { NewLog } from "../../src/backup/offline/new-log.ts";
import { optionsWith } from "../../src/backup/offline/offline-log.ts";
import { awaited } from "../../src/backup/offline/procedure.ts";
import type { ReadableStore } from "../../src/backup/offline/stored-objects.ts";
import { loadInto, type RestoredLog, restoreInto } from "../../src/backup/restore.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { Founding } from "../../src/core/entries/founding.ts";
import type { Identity, LogOptions } from "../../src/core/log/protocol.ts";
import { decodeCheckpoint } from "../../src/core/state/checkpoint.ts";
import { onQuickDisk } from "../checks/disk/quick-log.ts";
import type { BackupFacts } from "../clients/history.ts";
import { SIM_PACKING } from "../clients/sim-packing.ts";
import type { DiskImage } from "../world/disk-view.ts";

/** A browser has no synchronous SHA-256. */
export const hashOf = (bytes: Uint8Array): string => hexOfCrc(crc32c(bytes)).repeat(8);

/** Small files, because the disk may be. A node can open the directory with any other sizes. */
export function smallOptions(identity: Identity): LogOptions {
  const sizes = { segmentBytesMax: 65_536, indexEntriesMax: 1024, preallocateBytes: 0 };
  return { ...optionsWith(identity, SIM_PACKING), ...sizes };
}

/** Small, because checkers keep a partition's records in an array by offset. */
const GAP_LEAD_OFFSETS = 100;

const sourceOf = ({ files }: BackupFacts): BackupSource => ({ files, bytes: null, manifest: null });

export interface RestoredAs {
  readonly identity: Identity;
  readonly address: string;
  readonly nowMs: number;
  readonly producersMax: number;
  /** Null in a plan that does not offload. */
  readonly store: ReadableStore | null;
  /** A restore to a time goes on without offloaded records that it lacks. */
  readonly untilMs?: number;
  /** A backup that ended before that time, and before the base of the other. */
  readonly earlier?: BackupFacts | undefined;
}

/** The disk of the single member of a new cluster. Throws a Failure as the command does. */
export function restoredDisk(
  backup: BackupFacts,
  { identity, address, nowMs, producersMax, store, untilMs, earlier }: RestoredAs,
): { readonly image: DiskImage; readonly result: RestoredLog } {
  const sources = { source: sourceOf(backup), earlier: earlier && sourceOf(earlier) };
  return onQuickDisk(new Map(), function* (disk) {
    const log = yield* NewLog.open(disk, smallOptions(identity), identity.instanceId);
    const restored = yield* restoreInto(log, sources, {
      until: untilMs === undefined ? null : { ms: untilMs, text: String(untilMs) },
      address,
      now: () => nowMs,
      newCheck: () => new BackupCheck(null, hashOf, producersMax),
      objects: { open: store && (() => awaited(store)), isThorough: false },
      allowsMissing: untilMs !== undefined,
      gapSizes: { lead: GAP_LEAD_OFFSETS },
    });
    yield* log.end(restored.end);
    return restored;
  });
}

/** The disk of an empty node after it has loaded a backup of the cluster that admits it. */
export function loadedDisk(
  image: DiskImage,
  backup: BackupFacts,
  {
    founding,
    nodeName,
    producersMax,
  }: { founding: Founding; nodeName: NodeId; producersMax: number },
): DiskImage {
  const { frames, heads, base, cut } = backup;
  const hasTopics = base !== null && decodeCheckpoint(base.state)?.topics !== undefined;
  const mayCompact = frames === undefined && (hasTopics || heads.some(makesCompacted));
  const joining = { source: sourceOf(backup), founding, lastTerm: cut.term, mayCompact };
  // The directory has its own instance.
  const options = smallOptions({
    clusterId: founding.clusterId,
    nodeName,
    instanceId: founding.id,
  });
  const check = new BackupCheck(null, hashOf, producersMax);
  return onQuickDisk(image, (disk) => loadInto(disk, options, joining, check)).image;
}
