// Changes an entry on a disk and gives it valid checksums, as wrong memory would before they are
// computed. The entry is a digest: no client reads it, and no state depends on it.

import { freeze } from "../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES } from "../../src/core/entries/entry.ts";
import { sealFrame } from "../../src/core/log/format/frame.ts";
import { scanStore } from "../checks/disk/scanned-store.ts";
import type { Computer } from "../observe/observer.ts";
import { fileOf } from "./named-files.ts";

export interface Forgery {
  readonly index: LogIndex;
  readonly file: string;
  readonly position: number;
  readonly frame: Uint8Array;
}

/**
 * A forged digest for the last store of a node; null if there is none that all computers have.
 * Nothing would find the entry once the node has sent it to a peer.
 */
export function forgeryFor({ disk }: Computer, all: readonly Computer[]): Forgery | null {
  const known = all.map(({ raft, disk: own }) => {
    const isWhole = raft?.isVoter === true && !raft.isMending && !raft.isHoled;
    return isWhole && !own.isDamaged ? Math.min(raft.commitIndex, raft.durableIndex) : 0;
  });
  const image = disk.durableImage();
  const file = fileOf("last-store", [...image.keys()].sort()) ?? "";
  const store = scanStore(freeze(image.get(file) ?? new Uint8Array()));
  const found = store?.entries.find(({ entry, position }) => {
    // A start writes the last group again, and checkers would take it for the node's own work.
    const isSettled = position < (store.lastMarkerPosition ?? 0);
    return isSettled && entry.kind === "digest" && entry.index <= Math.min(...known);
  });
  if (found === undefined) return null;
  const { entry, position } = found;
  const frame = Uint8Array.from(entry.frame);
  frame[frame.length - 1] = (frame.at(-1) ?? 0) ^ 1;
  const bodyCrc = crc32c(frame, 0, FRAME_HEADER_BYTES);
  return { index: entry.index, file, position, frame: sealFrame({ ...entry, bodyCrc }, frame) };
}
