// Finds damage that a node could not notice when it starts: its log or hard state looks intact but
// is older than what was durable. Such a node could break promises that it has made.
// sim/cluster/computer.ts decides what happens to it.

import { equalBytes, freeze } from "../../src/base/bytes.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import { baseOfStore, HARD_STATE_FILE, MANIFEST_FILE } from "../../src/log/file-names.ts";
import { decodeHardState, type HardStateSlot } from "../../src/log/hard-state.ts";
import { decodeSegmentHeader, SEGMENT_HEADER_BYTES } from "../../src/log/segment-header.ts";
import { isZeroFrom } from "../../src/log/store-scan.ts";
import type { DiskImage } from "../world/disk-view.ts";
import type { CopiedDamage, FileRules } from "../world/sim-disk.ts";
import { drawPlaceOfRot, isVitalFile, type RotKind, rotKindOf, VITAL_KINDS } from "./bit-rot.ts";
import { scanStore } from "./scanned-store.ts";

/** What simulated disks know of a node's files. */
export const NODE_FILES: FileRules = {
  kindOf: rotKindOf,
  isOfVitalKind: isVital,
  isVital: isVitalFile,
  drawPlaceOfRot: (kind, image, prng) => drawPlaceOfRot(kind as RotKind, image, prng),
  forgottenIn,
  copiedDamage,
};

/** A copy that restores one corrupt entry of a store takes over the other ones as they are. */
function copiedDamage(copy: Uint8Array, read: Uint8Array, written: Uint8Array): CopiedDamage[] {
  const originals = scanStore(freeze(written))?.entries ?? [];
  const copies = scanStore(freeze(copy), null, () => true)?.entries ?? [];
  return copies.flatMap(({ entry, position }, nth) => {
    const original = originals[nth];
    if (original === undefined) return [];
    const right = original.entry.frame;
    const wrong = read.subarray(original.position, original.position + right.length);
    return equalBytes(entry.frame, wrong) && !equalBytes(wrong, right) ? [{ position, right }] : [];
  });
}

/**
 * What a node would have lost without noticing if it started on `read` instead of `written`, in
 * words; null if nothing.
 */
export function forgottenIn(read: DiskImage, written: DiskImage): string | null {
  for (const file of written.keys()) {
    if (!read.has(file) && isVital(file) && !isMissed(file, read)) return `its file ${file}`;
  }
  for (const file of read.keys()) {
    // A store that was removed has come back. The node notices this if there is a gap after it.
    if (!written.has(file) && isVital(file)) return `the removal of its file ${file}`;
  }
  const stateRead = hardStateIn(read);
  const stateWritten = hardStateIn(written);
  if (stateRead === null || stateWritten === null) return null;
  if (stateRead.sequence < stateWritten.sequence) {
    const { term, votedFor } = stateWritten.hardState;
    return `its hard state of term ${term}, vote ${votedFor ?? "none"}`;
  }
  const cut = stateWritten.truncateFrom;
  const lastRead = lastIndexIn(read, cut);
  const lastWritten = lastIndexIn(written, cut);
  if (lastRead === null || lastWritten === null || lastRead >= lastWritten) return null;
  return `its entries ${lastRead + 1} to ${lastWritten}`;
}

/** Whether the node notices that the file is gone: a later store begins where it ended. */
function isMissed(file: string, read: DiskImage): boolean {
  const base = baseOfStore(file);
  if (base === null) return read.has(MANIFEST_FILE);
  return [...read.keys()].some((other) => (baseOfStore(other) ?? 0) > base);
}

function isVital(file: string): boolean {
  const kind = rotKindOf(file);
  return kind !== null && VITAL_KINDS.has(kind);
}

function hardStateIn(image: DiskImage): HardStateSlot | null {
  const bytes = image.get(HARD_STATE_FILE);
  const decoded = bytes === undefined ? null : decodeHardState(bytes);
  return decoded?.kind === "hard-state" ? decoded.state : null;
}

/**
 * The last index after recovery; null if the node would not start. Only the last store can lose its
 * end unnoticed, because each other one is compared with the next.
 */
function lastIndexIn(image: DiskImage, truncateFrom: LogIndex | null): LogIndex | null {
  const stores = [...image.keys()].filter((file) => baseOfStore(file) !== null).sort();
  const name = stores.at(-1) ?? "";
  const last = image.get(name);
  if (last === undefined) return null;
  // An empty one looks as if it was created just before a crash.
  if (isZeroFrom(last, 0) || (stores.length > 1 && looksUnfinished(last)))
    return ((baseOfStore(name) ?? 1) - 1) as LogIndex;
  // Recovery continues after a corrupt entry that is known to have been durable.
  for (let corruptThrough = 0; ; ) {
    const mayBeCorrupt = ({ index }: EntryHead) => index <= corruptThrough;
    const scanned = scanStore(freeze(last), truncateFrom, mayBeCorrupt);
    if (scanned === null) return null;
    const { verdict, point, provenIndex } = scanned;
    if (verdict.kind === "clean" || verdict.kind === "torn-tail") return point.index;
    if (provenIndex <= corruptThrough) return null;
    corruptThrough = provenIndex;
  }
}

/** Whether a store has no valid header and only zeros after it. Recovery removes such a store. */
function looksUnfinished(store: Uint8Array): boolean {
  return decodeSegmentHeader(store).kind === "malformed" && isZeroFrom(store, SEGMENT_HEADER_BYTES);
}
