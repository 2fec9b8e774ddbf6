// Runs the steps of `cairn recover` (src/cli/storage/salvage.ts) on images of a disk.

import type { ArchivedFile } from "../../../src/api/backup-format/source.ts";
import { BackupCheck } from "../../../src/backup/check.ts";
import { NewLog } from "../../../src/backup/offline/new-log.ts";
import { OfflineLog, OfflineLogError } from "../../../src/backup/offline/offline-log.ts";
import { awaited, type Procedure } from "../../../src/backup/offline/procedure.ts";
import type { DamagedFiles } from "../../../src/backup/offline/salvage/directory.ts";
import {
  type FillingBackup,
  type NoSalvage,
  planSalvage,
  type SalvagePlan,
} from "../../../src/backup/offline/salvage/salvage.ts";
import { readBackup } from "../../../src/backup/restore.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { termAfterLoss } from "../../../src/core/entries/founding.ts";
import { MANIFEST_FILE } from "../../../src/core/log/format/file-names.ts";
import { decodeManifest } from "../../../src/core/log/format/manifest.ts";
import { onQuickDisk } from "../../checks/disk/quick-log.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import { hashOf, smallOptions } from "../../cluster/restored-disk.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { ADDRESS, CLUSTER_ID, NODE_NAME } from "./sole-node.ts";

export function planFor(image: DiskImage, backup: FillingBackup | null): SalvagePlan | NoSalvage {
  return run(planSalvage(filesOf(image), backup));
}

/** Each `nth` gives the new log another identity. */
export function copyOf(plan: SalvagePlan, nth: number, wallMs: WallMs): DiskImage {
  const instanceId = `${nth}`.padStart(32, "f");
  const options = smallOptions({ clusterId: CLUSTER_ID, nodeName: NODE_NAME, instanceId });
  const term = termAfterLoss(Math.max(plan.directory.term, plan.state.end.term), wallMs);
  const resumesAccess = plan.keepsAccess;
  return onQuickDisk(new Map(), function* (disk) {
    const log = yield* NewLog.open(disk, options, instanceId);
    yield* plan.copy(log);
    yield* log.end({ term, address: ADDRESS, record: {}, checkpoint: null, resumesAccess });
  }).image;
}

function run<Result>(procedure: Procedure<Result>): Result {
  return onQuickDisk(new Map(), () => procedure).result;
}

function filesOf(image: DiskImage): DamagedFiles {
  return {
    codecs: SIM_PACKING,
    sizes: new Map(
      [...image].sort(([a], [b]) => (a < b ? -1 : 1)).map(([file, bytes]) => [file, bytes.length]),
    ),
    read: (file, position, length) =>
      awaited(freeze(image.get(file)?.slice(position, position + length) ?? new Uint8Array())),
  };
}

export function fillingOf(files: readonly ArchivedFile[]): FillingBackup {
  const source = { files, bytes: null, manifest: null };
  const { manifest, check } = run(readBackup(source, new BackupCheck(null, hashOf)));
  return { state: check.state, instanceId: manifest.instanceId, open: () => awaited(source) };
}

/** `cairn recover` leaves a directory alone if it finds no damaged frame, and the log opens. */
export function isRefused(image: DiskImage): boolean {
  const decoded = decodeManifest(freeze(image.get(MANIFEST_FILE) ?? new Uint8Array()));
  if (decoded.kind !== "manifest") return true;
  try {
    onQuickDisk(image, (disk) => OfflineLog.opening(disk, smallOptions(decoded.manifest.identity)));
    return false;
  } catch (error) {
    if (error instanceof OfflineLogError) return true;
    throw error;
  }
}
