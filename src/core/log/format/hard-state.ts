// The file of the hard state. It has two slots with the same content, each in its own 4 KiB block.
// They are written one after the other, each synced before the next, and nothing depends on a
// change before both are durable. If a write is torn, the other slot still has the older state,
// which is valid; if a sector becomes corrupt later, the other slot has the same state. So no vote
// is lost with one bad sector. Besides term and vote a slot has the truncation in progress and the
// durable index at that time, as evidence for recovery.
//
//   0   8  "CAIRNHRD"                  32   8  first index of a truncation under way, 0 without
//   8   4  format version (below)      40   8  durable index when written
//  12   4  length of the vote, or 0    48      votedFor, UTF-8, at most 255 bytes
//  16   8  sequence number            480   8  first entry that topics need after trims, or 0
//                                     488   8  records before this offset are trimmed, or 0
//  24   8  term                       496   8  the loss being recovered from, or 0
// 304   1  1 with a founding           508   4  CRC-32C
// 305  57  the cluster's founding (src/core/entries/founding.ts)
// 464  16  index and term of an entry that was committed at the last clean stop, or zeros
//
// The version is 2 plus the feature level, so a release that lacks the level refuses the directory
// before it reads or changes anything else.

import { assert } from "../../base/assert.ts";
import { getU64, putU64, viewOf } from "../../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { BASE_LEVEL, FEATURE_LEVEL_MAX } from "../../base/features.ts";
import {
  isCount,
  type LogIndex,
  type MemberId,
  type Offset,
  type Position,
  type Term,
} from "../../base/ids.ts";
import type { EntryId, HardState } from "../../entries/entry.ts";
import { type Founding, getFounding, putFounding } from "../../entries/founding.ts";
import { type DiskSpace, isFull } from "../disk-space.ts";
import { type Flow, type FlowOperation, Mutex, perform } from "../flow.ts";
import { HARD_STATE_FILE } from "./file-names.ts";
import { areCounts, beginSector, closeSector, openSector, SECTOR_BYTES } from "./sector.ts";

/** OLD DATA 0.1b: this version has no field for a loss. */
const WHOLE_VERSION = 1;
const LOSS_VERSION = 2;
export const HARD_STATE_VERSION: number = LOSS_VERSION + FEATURE_LEVEL_MAX;
const COMMITTED_AT = 464;
const KEPT_FROM_AT = 480;
const TRIM_OFFSET_AT = 488;
const LOSS_AT = 496;
const FOUNDING_AT = 304;
/** Slot 1 starts a block of its own: writing one slot never rewrites the other's bytes. */
export const SLOT_POSITIONS = [0 as Position, 4096 as Position] as const;
export const HARD_STATE_FILE_BYTES = 4096 + SECTOR_BYTES;

const MAGIC = "CAIRNHRD";
const VOTE_BYTES_MAX = 255;

export type SlotNumber = 0 | 1;
const BOTH_SLOTS: readonly SlotNumber[] = [0, 1];

export interface HardStateSlot {
  readonly hardState: HardState;
  /** The founding of the log's cluster; null if it has no cluster yet, or one without a name. */
  readonly founding: Founding | null;
  /** The highest feature level that was ever written to the log; absent for 0. BASE_LEVEL at least is stored. */
  readonly featureLevel?: number;
  /** Grows by one with each write; the valid slot with the highest number counts. */
  readonly sequence: number;
  /** Entries from here on are being truncated; null if no truncation is in progress. */
  readonly truncateFrom: LogIndex | null;
  /** Entries up to here were durable when this was written. */
  readonly durableIndex: LogIndex;
  /**
   * Records before this offset are trimmed, but the disk had no room for a checkpoint that says so.
   * Absent if the checkpoints say it.
   */
  readonly trimOffset?: Offset;
  /** Likewise: entries before this one have no records of other topics that must be kept. */
  readonly keptFrom?: LogIndex;
  /** The last entry that was known as committed at a clean stop. */
  readonly committed?: EntryId;
}

export type DecodedHardState =
  | { readonly kind: "hard-state"; readonly slot: SlotNumber; readonly state: HardStateSlot }
  | { readonly kind: "newer"; readonly found: number }
  | { readonly kind: "malformed"; readonly what: string };

export function encodeSlot(slot: HardStateSlot): Uint8Array {
  const { term, votedFor, loss } = slot.hardState;
  const { founding, featureLevel = 0 } = slot;
  const bytes = beginSector(MAGIC, LOSS_VERSION + Math.max(featureLevel, BASE_LEVEL));
  const view = viewOf(bytes);
  if (loss !== undefined) putU64(view, LOSS_AT, loss);
  if (slot.trimOffset !== undefined) putU64(view, TRIM_OFFSET_AT, slot.trimOffset);
  if (slot.keptFrom !== undefined) putU64(view, KEPT_FROM_AT, slot.keptFrom);
  putU64(view, COMMITTED_AT, slot.committed?.index ?? 0);
  putU64(view, COMMITTED_AT + 8, slot.committed?.term ?? 0);
  bytes[FOUNDING_AT] = founding === null ? 0 : 1;
  if (founding !== null) putFounding(bytes, FOUNDING_AT + 1, founding);
  const vote = votedFor === null ? new Uint8Array(0) : encodeUtf8(votedFor);
  assert(votedFor === null || vote.length > 0, "a vote names a member");
  assert(vote.length <= VOTE_BYTES_MAX, "node name is at most 255 bytes", vote.length);
  view.setUint32(12, vote.length);
  putU64(view, 16, slot.sequence);
  putU64(view, 24, term);
  putU64(view, 32, slot.truncateFrom ?? 0);
  putU64(view, 40, slot.durableIndex);
  bytes.set(vote, 48);
  return closeSector(bytes);
}

/**
 * The slot that counts: the valid one with the highest sequence number; slot 0 if they are equal.
 */
export function decodeHardState(bytes: Uint8Array): DecodedHardState {
  return newerOf(decodeSlot(bytes, 0), decodeSlot(bytes, 1));
}

/** Chooses the slot that counts: of two slots, or of two reads of the file. */
export function newerOf(first: DecodedHardState, second: DecodedHardState): DecodedHardState {
  // A node of a newer version wrote here: an older slot must not be used instead.
  if (first.kind === "newer") return first;
  if (second.kind === "newer") return second;
  if (first.kind !== "hard-state") return second.kind === "hard-state" ? second : first;
  if (second.kind !== "hard-state") return first;
  return second.state.sequence > first.state.sequence ? second : first;
}

/** False if a slot is torn or corrupt, or was misread. */
export function areSlotsWhole(bytes: Uint8Array): boolean {
  return BOTH_SLOTS.every((slot) => decodeSlot(bytes, slot).kind !== "malformed");
}

/** One slot of the file's bytes, verified. */
export function decodeSlot(bytes: Uint8Array, slot: SlotNumber): DecodedHardState {
  const at = SLOT_POSITIONS[slot];
  const opened = openSector(bytes, at, MAGIC, HARD_STATE_VERSION, WHOLE_VERSION);
  if (opened.kind !== "sector") return opened;
  const { view } = opened;
  const version = view.getUint32(8);
  const loss = version === WHOLE_VERSION ? 0 : getU64(view, LOSS_AT);
  const voteLength = view.getUint32(12);
  const vote =
    voteLength > VOTE_BYTES_MAX ? null : decodeUtf8(bytes.subarray(at + 48, at + 48 + voteLength));
  const founding = bytes[at + FOUNDING_AT] === 1 ? getFounding(bytes, at + FOUNDING_AT + 1) : null;
  if (
    vote === null ||
    !areCounts(
      view,
      16,
      24,
      32,
      40,
      TRIM_OFFSET_AT,
      KEPT_FROM_AT,
      COMMITTED_AT,
      COMMITTED_AT + 8,
    ) ||
    !isCount(loss) ||
    (loss === 0 && version === LOSS_VERSION)
  ) {
    return { kind: "malformed", what: "a field is out of range" };
  }
  const truncateFrom = getU64(view, 32);
  const trimOffset = getU64(view, TRIM_OFFSET_AT) as Offset;
  const keptFrom = getU64(view, KEPT_FROM_AT) as LogIndex;
  const committed = {
    index: getU64(view, COMMITTED_AT) as LogIndex,
    term: getU64(view, COMMITTED_AT + 8) as Term,
  };
  const state: HardStateSlot = {
    hardState: {
      term: getU64(view, 24) as Term,
      votedFor: vote === "" ? null : (vote as MemberId),
      ...(loss === 0 ? {} : { loss }),
    },
    founding,
    ...(version > LOSS_VERSION ? { featureLevel: version - LOSS_VERSION } : {}),
    sequence: getU64(view, 16),
    truncateFrom: truncateFrom === 0 ? null : (truncateFrom as LogIndex),
    durableIndex: getU64(view, 40) as LogIndex,
    ...(trimOffset === 0 ? {} : { trimOffset }),
    ...(keptFrom === 0 ? {} : { keptFrom }),
    ...(committed.index === 0 ? {} : { committed }),
  };
  return { kind: "hard-state", slot, state };
}

/** The hard state of a running node. */
export class HardStateFile {
  /** Set once the log is open. A write may then release the reserve of a full disk. */
  space: Pick<DiskSpace, "withReserve"> | null = null;
  /** The last write found no room, not even in the reserve. Only a copy-on-write disk does that. */
  lacksRoom = false;
  #current: HardStateSlot;
  /** Number of the last write, whether it became durable or not. */
  #lastSequence: number;
  /** The term and vote of that write. One slot may have them, so no later write takes them back. */
  #lastVote: Pick<HardState, "term" | "votedFor">;
  /** A slot whose write has failed may be torn. It comes first, because the other is the only valid one. */
  #firstSlot: SlotNumber = 0;
  readonly #mutex = new Mutex();

  /** `current` is durable in at least one slot. */
  constructor(current: HardStateSlot) {
    this.#current = current;
    this.#lastSequence = current.sequence;
    this.#lastVote = current.hardState;
  }

  /** The durable state. */
  get current(): HardStateSlot {
    return this.#current;
  }

  /**
   * Writes what `change` makes of the current state, one change at a time, and returns when it is
   * durable. The second slot is written only when the first is durable. A failed attempt may have
   * written one of them, so the next attempt has another number.
   */
  *put(change: (current: HardStateSlot) => Omit<HardStateSlot, "sequence">): Flow<void> {
    yield* this.#mutex.lock();
    try {
      this.#lastSequence++;
      const { term, votedFor } = this.#lastVote;
      const hardState = { ...this.#current.hardState, term, votedFor };
      const next = { ...change({ ...this.#current, hardState }), sequence: this.#lastSequence };
      this.#lastVote = next.hardState;
      for (const slot of this.#firstSlot === 0 ? BOTH_SLOTS : ([1, 0] as const)) {
        this.#firstSlot = slot;
        const write = () => perform(...writeSlots(next, [slot]));
        yield* this.space?.withReserve(write) ?? write();
      }
      this.#firstSlot = 0;
      this.#current = next;
      this.lacksRoom = false;
    } catch (thrown) {
      this.lacksRoom = isFull(thrown);
      throw thrown;
    } finally {
      this.#mutex.unlock();
    }
  }
}

/**
 * The state to make durable before a log that has lost its entries from `from` on is cut there. It
 * records the cut as a truncation in progress, and identifies the loss by the number of this write,
 * which is unique.
 */
export function withLoss(state: HardStateSlot, from: LogIndex): HardStateSlot {
  const sequence = state.sequence + 1;
  // Only durable entries can count as lost, so all entries before the first lost one were durable
  // too.
  const durableIndex = (from - 1) as LogIndex;
  const hardState = { ...state.hardState, loss: sequence };
  return { ...state, hardState, sequence, truncateFrom: from, durableIndex };
}

/**
 * The hard state for a log that is given entries by a program instead of a leader, as when a backup
 * is restored. Their last term must be durable before them. A vote in that term is kept.
 */
export function hardStateUpTo(own: HardState, lastTerm: Term): HardState {
  return own.term >= lastTerm ? own : { term: lastTerm, votedFor: null };
}

/** Writes `state` into these slots, each durable before the next is written. */
export function writeSlots(state: HardStateSlot, slots: readonly SlotNumber[]): FlowOperation[] {
  const sector = encodeSlot(state);
  return slots.flatMap((slot): FlowOperation[] => [
    {
      kind: "write-at",
      file: HARD_STATE_FILE,
      position: SLOT_POSITIONS[slot],
      parts: [sector],
    },
    { kind: "sync", file: HARD_STATE_FILE },
  ]);
}
