// What the simulator knows about the files of a node: which of them matter, and which log they hold.

import { EMPTY_BYTES, equalBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { MemberId } from "../../src/core/base/ids.ts";
import { type Membership, memberId, NO_MEMBERS } from "../../src/core/entries/cluster-members.ts";
import { type Entry, LOG_START } from "../../src/core/entries/entry.ts";
import { decodeCopy } from "../../src/core/log/archive/manifest.ts";
import { type Checkpoint, decodeCheckpoint } from "../../src/core/log/format/checkpoint.ts";
import {
  ARCHIVE_MANIFESTS,
  baseOfStore,
  HARD_STATE_FILE,
  indexOfCheckpoint,
  MANIFEST_FILE,
} from "../../src/core/log/format/file-names.ts";
import { decodeHardState, type HardStateSlot } from "../../src/core/log/format/hard-state.ts";
import { decodeManifest } from "../../src/core/log/format/manifest.ts";
import { knownTrim, mayDrop } from "../../src/core/log/retention/trimmed.ts";
import { keptFromIn, startOffsetIn } from "../../src/core/state/checkpoint.ts";
import { State } from "../../src/core/state/state.ts";
import { scanStore } from "../checks/disk/scanned-store.ts";
import type { DiskImage } from "../world/disk-view.ts";
import type { CopiedDamage, FileRules } from "../world/sim-disk.ts";
import { drawPlaceOfRot, isVitalFile, type RotKind, rotKindOf, VITAL_KINDS } from "./bit-rot.ts";

/** What simulated disks know of a node's files. */
export const NODE_FILES: FileRules = {
  kindOf: rotKindOf,
  isOfVitalKind: isVital,
  isVital: isVitalFile,
  drawPlaceOfRot: (kind, image, prng) => drawPlaceOfRot(kind as RotKind, image, prng),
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

function isVital(file: string): boolean {
  const kind = rotKindOf(file);
  return kind !== null && VITAL_KINDS.has(kind);
}

export function hardStateIn(image: DiskImage): HardStateSlot | null {
  const bytes = image.get(HARD_STATE_FILE);
  const decoded = bytes === undefined ? null : decodeHardState(bytes);
  return decoded?.kind === "hard-state" ? decoded.state : null;
}

/** The stores in the order of their entries. */
export function storesIn(image: DiskImage): [file: string, bytes: Uint8Array][] {
  const stores = [...image].filter(([file]) => baseOfStore(file) !== null);
  return stores.sort(([one], [other]) => (one < other ? -1 : 1));
}

/** The entries in all stores, without those that a truncation is removing. */
export function entriesIn(image: DiskImage): Entry[] {
  const cut = hardStateIn(image)?.truncateFrom ?? Infinity;
  return storesIn(image)
    .flatMap(([, bytes]) => scanStore(freeze(bytes))?.entries ?? [])
    .flatMap(({ entry }) => (entry.index < cut ? entry : []));
}

export function newestCheckpointIn(image: DiskImage): Checkpoint | null {
  const checkpoints = [...image].flatMap(([file, bytes]) =>
    indexOfCheckpoint(file) === null ? [] : (decodeCheckpoint(freeze(bytes)) ?? []),
  );
  return checkpoints.sort((one, other) => other.at.index - one.at.index)[0] ?? null;
}

/**
 * Whether the log's first files are gone, and no readable checkpoint knows of the trim that removed
 * them. The node then has to take them for lost.
 */
export function hasLostTrim(read: DiskImage, written: DiskImage): boolean {
  const [first] = storesIn(written);
  const start = first && scanStore(freeze(first[1]))?.header.before;
  if (start === undefined || start.index === 0) return false;
  const archives = ARCHIVE_MANIFESTS.map((file) => decodeCopy(written.get(file) ?? EMPTY_BYTES));
  if (archives.some((manifest) => manifest?.end.index === start.index)) return false;
  const knowsTrim = (image: DiskImage) => {
    const state = newestCheckpointIn(image)?.state ?? null;
    return mayDrop(
      knownTrim({ startOffsetIn, keptFromIn }, state, hardStateIn(image) ?? {}),
      start,
    );
  };
  return knowsTrim(written) && !knowsTrim(read);
}

/** Whether the disk has this entry, or a checkpoint that has settled its index. */
export function holds(image: DiskImage, { index, term }: Entry): boolean {
  if ((newestCheckpointIn(image)?.at.index ?? 0) >= index) return true;
  return entriesIn(image).some((entry) => entry.index === index && entry.term === term);
}

export interface DiskLog {
  readonly self: MemberId;
  readonly entries: readonly Entry[];
  readonly end: Pick<Entry, "index" | "term">;
  /** The last one in the log, committed or not. */
  readonly membership: Membership;
  /** The log was cut because of damage, and has not got its entries back. */
  readonly hasLostEnd: boolean;
}

/** Null if no node has made a data directory on the disk. */
export function logIn(image: DiskImage, producersMax: number): DiskLog | null {
  const decoded = decodeManifest(image.get(MANIFEST_FILE) ?? new Uint8Array(0));
  if (decoded.kind !== "manifest") return null;
  const { nodeName, instanceId } = decoded.manifest.identity;
  const checkpoint = newestCheckpointIn(image);
  const state = checkpoint && State.restore(producersMax, checkpoint.at, checkpoint.state);
  const base = checkpoint?.at ?? LOG_START;
  const entries = entriesIn(image);
  const tail = entries.filter(({ index }) => index > base.index);
  let membership = state?.membership ?? NO_MEMBERS;
  for (const { control } of tail)
    if (control?.kind === "membership") membership = control.membership;
  const hasLostEnd = hardStateIn(image)?.hardState.loss !== undefined;
  const self = memberId(nodeName, instanceId);
  return { self, entries, end: tail.at(-1) ?? base, membership, hasLostEnd };
}

/** The end of the longest log on the disks of these computers. */
export function furthestIndexOn(
  computers: readonly { readonly disk: { writtenImage(): DiskImage } }[],
): number {
  const logs = computers.map(({ disk }) => logIn(disk.writtenImage(), Number.MAX_SAFE_INTEGER));
  return Math.max(0, ...logs.map((log) => log?.end.index ?? 0));
}
