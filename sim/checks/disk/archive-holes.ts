// Finds the entries that damage has taken from archive files, and whether other disks have them. It
// compares what was written with what reads return, and asks no node.

import { EMPTY_BYTES, equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import { baseOfStore } from "../../../src/core/log/format/file-names.ts";
import type { DiskImage, DiskView } from "../../world/disk-view.ts";
import { framesIn, isArchiveFile } from "./archived-frames.ts";

type Disk = Pick<DiskView, "readImage" | "writtenImage" | "hasOnlyRot">;

/** The entries of which a store or an archive file has an intact frame. */
export function intactEntriesOn(disks: readonly Disk[]): Set<LogIndex> {
  const hasFrames = (file: string) => isArchiveFile(file) || baseOfStore(file) !== null;
  return new Set(disks.flatMap((disk) => entriesIn(disk.readImage(), hasFrames)));
}

/**
 * Whether all these disks are damaged, but only by wrong bytes in archive files, and each entry that this
 * has hit is intact on one of them.
 */
export function canRepairEachOther(disks: readonly Disk[]): boolean {
  if (!disks.every(({ hasOnlyRot }) => hasOnlyRot)) return false;
  const intact = intactEntriesOn(disks);
  return disks.every((disk) => {
    const [read, written] = [disk.readImage(), disk.writtenImage()];
    const isWrong = (file: string) =>
      !equalBytes(read.get(file) ?? EMPTY_BYTES, written.get(file) ?? EMPTY_BYTES);
    const wrong = [...written.keys()].filter(isWrong);
    const hit = entriesIn(written, (file) => wrong.includes(file));
    return wrong.length > 0 && wrong.every(isArchiveFile) && hit.every((each) => intact.has(each));
  });
}

function entriesIn(image: DiskImage, isWanted: (file: string) => boolean): LogIndex[] {
  return [...image].flatMap(([file, bytes]) =>
    isWanted(file) ? framesIn(file, bytes).map(({ head }) => head.index) : [],
  );
}
