// Chooses the bytes of a file in which bit rot is worth testing: in an entry, in what surrounds it
// in a store, or in a sector of the hard state or the manifest.

import { freeze } from "../../src/core/base/encoding/bytes.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import { FRAME_HEADER_BYTES } from "../../src/core/entries/entry.ts";
import { decodeCopy } from "../../src/core/log/archive/manifest.ts";
import {
  ARCHIVE_MANIFESTS,
  baseOfIndex,
  baseOfStore,
  HARD_STATE_FILE,
  indexOfCheckpoint,
  MANIFEST_FILE,
} from "../../src/core/log/format/file-names.ts";
import { SLOT_POSITIONS } from "../../src/core/log/format/hard-state.ts";
import { SECTOR_BYTES } from "../../src/core/log/format/sector.ts";
import { SEGMENT_HEADER_BYTES } from "../../src/core/log/format/segment-header.ts";
import { isArchiveFile } from "../checks/disk/archived-frames.ts";
import { type ScannedEntry, scanStore } from "../checks/disk/scanned-store.ts";
import type { PlaceOfRot, ReadFile } from "../world/sim-disk.ts";

export type RotKind =
  "store" | "archive" | "archive-table" | "index" | "checkpoint" | "manifest" | "hard-state";

/** Files that a node may not survive without. */
export const VITAL_KINDS: ReadonlySet<RotKind> = new Set([
  "store",
  "archive",
  "manifest",
  "hard-state",
]);

/**
 * Whether a node cannot start without this file. Of the checkpoints, only the one with which a
 * trimmed log begins is vital.
 */
export function isVitalFile(file: string, directory: Iterable<string>, read: ReadFile): boolean {
  const kind = rotKindOf(file);
  if (kind === null || VITAL_KINDS.has(kind)) return kind !== null;
  return kind === "checkpoint" && basesIn(directory, read).includes(file);
}

/**
 * The checkpoints at which a start may find the log beginning. During an adoption there are two,
 * because the manifest takes a segment before its store is renamed.
 */
function basesIn(directory: Iterable<string>, read: ReadFile): string[] {
  const sorted = [...directory].sort();
  const [first = 1] = sorted.map(baseOfStore).filter((base) => base !== null);
  return ARCHIVE_MANIFESTS.flatMap((name) => {
    const start = Math.max(first - 1, decodeCopy(read(name) ?? new Uint8Array())?.end.index ?? 0);
    return sorted.find((file) => start > 0 && (indexOfCheckpoint(file) ?? 0) >= start) ?? [];
  });
}

/** Which kind of file this is; null for all others. */
export function rotKindOf(file: string): RotKind | null {
  if (indexOfCheckpoint(file) !== null) return "checkpoint";
  if (file === MANIFEST_FILE) return "manifest";
  if (file === HARD_STATE_FILE) return "hard-state";
  if (baseOfStore(file) !== null) return "store";
  if (isArchiveFile(file)) return "archive";
  if (file.endsWith(".table")) return "archive-table";
  return baseOfIndex(file) === null ? null : "index";
}

/** Null if nothing in the file matters. */
export function drawPlaceOfRot(kind: RotKind, image: Uint8Array, prng: Prng): PlaceOfRot | null {
  switch (kind) {
    case "store":
      return drawPlaceInStore(image, prng);
    case "hard-state":
      return { position: prng.pick(SLOT_POSITIONS) + prng.below(SECTOR_BYTES), index: null };
    case "manifest":
      return { position: prng.below(SECTOR_BYTES), index: null };
    default:
      return image.length === 0 ? null : { position: prng.below(image.length), index: null };
  }
}

/** A byte of an entry, of what precedes it, or of the segment's header. */
function drawPlaceInStore(image: Uint8Array, prng: Prng): PlaceOfRot | null {
  const entries = scanStore(freeze(image))?.entries ?? [];
  if (entries.length === 0) return null;
  if (prng.chance(1, 16)) return { position: prng.below(SEGMENT_HEADER_BYTES), index: null };
  const at = prng.below(entries.length);
  const scanned = entries[at] as ScannedEntry;
  const before = entries[at - 1];
  const gapStart = before === undefined ? SEGMENT_HEADER_BYTES : endOf(before);
  const start = prng.chance(1, 8) ? gapStart : scanned.position;
  const position = start + prng.below(endOf(scanned) - start);
  const isInBody = position >= scanned.position + FRAME_HEADER_BYTES;
  return { position, index: scanned.entry.index, isInBody, kind: scanned.entry.kind };
}

function endOf({ entry, position }: ScannedEntry): number {
  return position + FRAME_HEADER_BYTES + entry.bodyLength;
}
