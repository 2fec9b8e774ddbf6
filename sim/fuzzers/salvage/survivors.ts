// Decides what a recovery must keep, by comparing the bytes before and after the damage. It uses no
// code of the salvage. All accepted limits (docs/reference/failure-model.md) that depend on files are here.

import { freeze, getU64, viewOf } from "../../../src/core/base/encoding/bytes.ts";
import {
  type EntryHead,
  type EntryKind,
  FRAME_HEADER_BYTES,
  isMarker,
  type PartitionSpan,
} from "../../../src/core/entries/entry.ts";
import { SLOT_BYTES } from "../../../src/core/log/archive/table.ts";
import { decodeCheckpoint } from "../../../src/core/log/format/checkpoint.ts";
import * as names from "../../../src/core/log/format/file-names.ts";
import { FRAME_ALIGNMENT } from "../../../src/core/log/format/frame.ts";
import { INDEX_SLOT_BYTES } from "../../../src/core/log/format/index-file.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import type { PlacedFrame } from "./damage.ts";
import type { Fact, StoredRecord } from "./model.ts";

/** What is left of a frame, from the best to the worst. */
const REMAINS = ["all", "header", "nothing"] as const;
type Remains = (typeof REMAINS)[number];

/** The effect of these entries is in their bodies. */
const CHANGES: readonly EntryKind[] = [
  "topic",
  "access",
  "group",
  "transaction",
  "trim",
  "membership",
  "feature-level",
];

export interface Wreck {
  readonly before: DiskImage;
  readonly after: DiskImage;
  readonly frames: readonly PlacedFrame[];
  readonly isCleanStop: boolean;
  /** The last entry of the backup that the salvage gets; 0 without one. */
  readonly backupIndex: number;
  /** The entries up to here are from before the last recovery, which may have changed their effects. */
  readonly baseIndex: number;
}

export class Survivors {
  /** An intact checkpoint or the backup has the state after this entry. */
  readonly stateIndex: number;
  /** The files still show a clean stop. */
  readonly knowsEnd: boolean;
  /** From here on the log looks like a torn write, so its entries count as never acknowledged. */
  readonly tornIndex: number;
  /** The first entry after `stateIndex` whose effect on the state is not known. */
  readonly doubtIndex: number;
  /** The entries that are not whole. */
  readonly lost: EntryHead[] = [];
  readonly backupIndex: number;
  readonly #wreck: Wreck;
  readonly #checkpointIndex: number;
  /** The lost entries, and those whose write has lost the marker with which it begins. */
  readonly #defects: number[] = [];
  readonly #remains = new Map<number, Remains>();

  constructor(wreck: Wreck) {
    this.#wreck = wreck;
    this.backupIndex = wreck.backupIndex;
    const files = [...wreck.before.keys()];
    // Damage that has needed no salvage may still be there.
    const checkpoints = files
      .filter((file) => file.endsWith(".checkpoint") && this.#isSame(file))
      .map((file) => decodeCheckpoint(freeze(wreck.before.get(file) as Uint8Array))?.at.index);
    this.#checkpointIndex = Math.max(0, ...checkpoints.map((index) => index ?? 0));
    this.stateIndex = Math.max(wreck.backupIndex, this.#checkpointIndex);
    const provenIndex = Math.max(this.stateIndex, this.#compareFrames());
    this.knowsEnd =
      wreck.isCleanStop && this.#isSame(names.MANIFEST_FILE) && this.#isSame(names.HARD_STATE_FILE);
    const unproven = this.#defects.filter((index) => index > provenIndex && !this.knowsEnd);
    this.tornIndex = Math.min(...unproven);
    const heads = new Map(
      wreck.frames.map(({ head }) => [head.kind === "marker" ? 0 : head.index, head]),
    );
    let index = this.stateIndex + 1;
    const isKnown = (head: EntryHead | undefined): boolean =>
      head !== undefined &&
      (this.isWhole(index) ||
        (this.#remains.get(index) === "header" && !CHANGES.includes(head.kind)));
    while (index < this.tornIndex && isKnown(heads.get(index))) index++;
    this.doubtIndex = index > Math.max(...heads.keys()) ? Infinity : index;
  }

  /** Also true for an entry that the node had removed before the damage. */
  isWhole(index: number): boolean {
    return (this.#remains.get(index) ?? "all") === "all" && index < this.tornIndex;
  }

  /** Whether a checkpoint has the state, and the files show that it is that of this member. */
  get mustSalvage(): boolean {
    const isOfEarlierInstance = this.stateIndex <= this.#wreck.baseIndex;
    return this.stateIndex > 0 && (!isOfEarlierInstance || this.#isSame(names.MANIFEST_FILE));
  }

  /** Whether the node had removed this entry, and the trim or deletion that says so may be lost. */
  hasLostRemovalOf(index: number): boolean {
    return !this.#remains.has(index) && this.doubtIndex < Infinity;
  }

  /**
   * Whether the manifest, a segment's header or a checkpoint since the last recovery shows whose log
   * this is. Otherwise neither its markers nor its backups can be recognised.
   */
  get knowsOwner(): boolean {
    const { before, baseIndex } = this.#wreck;
    const hasHeader = (file: string): boolean =>
      file.endsWith(".store") && this.#wrongBits(file, 0, SEGMENT_HEADER_BYTES) === 0;
    if (this.#isSame(names.MANIFEST_FILE) || [...before.keys()].some(hasHeader)) return true;
    return this.#checkpointIndex > baseIndex;
  }

  /**
   * Whether the archive's manifest says that compaction has kept this entry, and no backup adds any.
   * What it says of entries from before the last recovery may be that recovery's guess.
   */
  knowsCompactionOf(index: number): boolean {
    if (index <= this.#wreck.baseIndex) return false;
    return this.backupIndex === 0 && names.ARCHIVE_MANIFESTS.every((file) => this.#isSame(file));
  }

  /** Whether the state must show what this entry has done. */
  isSure(index: number): boolean {
    if (index <= this.stateIndex) return true;
    return index > this.#wreck.baseIndex && this.#remains.has(index) && this.isWhole(index);
  }

  /** The values that a recovery may arrive at: the last sure one, and all later ones. */
  possible<Value>(
    facts: readonly Fact<Value>[],
    first: Value,
    isSure = (fact: Fact<Value>) => this.isSure(fact.index),
  ): Value[] {
    return [first, ...facts.map(({ value }) => value)].slice(facts.findLastIndex(isSure) + 1);
  }

  /** Whether damage, now or earlier, has taken a header between a record and its commit marker. */
  hasGapInTransaction(id: number, { index }: StoredRecord): boolean {
    const heads = this.#wreck.frames
      .map(({ head }) => head)
      .filter((head) => head.kind === "topic-records" && head.partition?.id === id)
      .filter((head) => head.index >= index)
      .filter((head) => head.index === index || this.#remains.get(head.index) !== "nothing")
      .sort((a, b) => a.index - b.index);
    let end = heads[0]?.partition?.offset ?? 0;
    for (const head of heads) {
      const { offset, count } = head.partition as PartitionSpan;
      if (offset > end || head.index >= this.tornIndex) return true;
      if (isMarker(head) && head.producerId === heads[0]?.producerId) return false;
      end = offset + count;
    }
    return true;
  }

  /** Whether the files had the marker of the transaction with this record before the damage. */
  hadMarker({ index }: StoredRecord): boolean {
    const heads = this.#wreck.frames
      .map(({ head }) => head)
      .filter(({ kind }) => kind === "topic-records");
    const own = heads.find((head) => head.index === index);
    const next = heads.filter(
      (head) => head.index > index && head.partition?.id === own?.partition?.id,
    );
    return next.some((head) => isMarker(head) && head.producerId === own?.producerId);
  }

  /** Returns the last entry that an intact marker, or a later segment, shows to have been durable. */
  #compareFrames(): number {
    const { frames, after } = this.#wreck;
    let provenIndex = Math.max(
      0,
      ...[...after.keys()].map((file) => (names.baseOfStore(file) ?? 0) - 1),
    );
    let afterHole: string | null = null;
    // A checkpoint from before the last recovery names an instance whose markers differ.
    const isMisled = !this.knowsOwner && this.stateIndex > 0;
    for (const frame of frames) {
      const { file, head } = frame;
      let remains = this.#remainsOf(frame, afterHole === file);
      const isVouchedFor = (): boolean =>
        !(isMisled && head.kind === "marker") && this.#isVouchedFor(frame);
      const isFound: boolean = remains !== "nothing" && (afterHole !== file || isVouchedFor());
      if (!isFound) remains = "nothing";
      afterHole = isFound ? null : file;
      if (head.kind === "marker") {
        if (isFound) provenIndex = Math.max(provenIndex, head.index);
        else this.#defects.push(head.index + 1);
        continue;
      }
      // After a crash during a merge two files have the frame, and either may count.
      const other = this.#remains.get(head.index) ?? "all";
      if (REMAINS.indexOf(remains) >= REMAINS.indexOf(other))
        this.#remains.set(head.index, remains);
      if (remains === "all") continue;
      this.lost.push(head);
      this.#defects.push(head.index);
    }
    return provenIndex;
  }

  /** One wrong bit of a header or a pack is corrected, but only where one is expected. */
  #remainsOf({ file, position, head, packBytes }: PlacedFrame, isAfterHole: boolean): Remains {
    const body = position + (packBytes ?? FRAME_HEADER_BYTES);
    if (this.#wrongBits(file, position, body) > (isAfterHole ? 0 : 1)) return "nothing";
    if (packBytes !== undefined) return "all";
    return this.#wrongBits(file, body, body + head.bodyLength) > 0 ? "header" : "all";
  }

  /** After a destroyed header, only a marker, a pack, an index or a table says where a frame begins. */
  #isVouchedFor({ file, position, head, packBytes }: PlacedFrame): boolean {
    if (head.kind === "marker" || packBytes !== undefined) return true;
    const base = names.baseOfStore(file);
    if (base === null) {
      const table = this.#wreck.after.get(names.tableFile(names.idOfArchived(file) ?? 0));
      return table !== undefined && hasRow(table, head.index, position);
    }
    const [index, at] = [names.indexFile(base), (head.index - base) * INDEX_SLOT_BYTES];
    // A power loss may have left anything in a slot.
    const slot = this.#wreck.before.get(index)?.subarray(at, at + INDEX_SLOT_BYTES);
    const isWritten = slot?.length === INDEX_SLOT_BYTES && getU64(viewOf(slot), 4) === position;
    return isWritten && this.#wrongBits(index, at, at + INDEX_SLOT_BYTES) === 0;
  }

  #isSame(file: string): boolean {
    const bytes = this.#wreck.before.get(file);
    return bytes !== undefined && this.#wrongBits(file, 0, bytes.length) === 0;
  }

  #wrongBits(file: string, from: number, to: number): number {
    const [before, after] = [this.#wreck.before.get(file), this.#wreck.after.get(file)];
    if (before === undefined || after === undefined || after.length < to) return Infinity;
    let bits = 0;
    for (let at = from; at < to; at++)
      for (let xor = (before[at] ?? 0) ^ (after[at] ?? 0); xor !== 0; xor &= xor - 1) bits++;
    return bits;
  }
}

/** Searches the bytes, whose blocks and checksums do not matter here. */
function hasRow(table: Uint8Array, index: number, position: number): boolean {
  const view = viewOf(table);
  for (let at = 0; at + SLOT_BYTES <= table.length; at += 4) {
    const isThere = view.getUint32(at + 32) * FRAME_ALIGNMENT === position;
    if (isThere && getU64(view, at + 8) === index) return true;
  }
  return false;
}
