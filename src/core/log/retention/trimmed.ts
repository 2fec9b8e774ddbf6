// How far a log is trimmed, which decides the files that can be removed: those without any record
// that is kept. Records of the default topic are trimmed up to an offset. Each other topic is
// trimmed on its own, and the log knows only the first entry that any of them still needs.

import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import type { LogIndex, Offset } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import type { HardStateSlot } from "../format/hard-state.ts";
import type { LogOptions } from "../protocol.ts";

/** `keptFrom` of a log that never had other topics. */
export const NO_TOPICS = Number.MAX_SAFE_INTEGER as LogIndex;

type TrimReaders = Pick<LogOptions, "startOffsetIn" | "keptFromIn">;

export interface Trimmed {
  /** Records of the default topic before this offset are trimmed. */
  readonly offset: Offset;
  /** No entry before this one has a record of another topic that is kept. */
  readonly keptFrom: LogIndex;
}

export const UNTRIMMED: Trimmed = { offset: 0 as Offset, keptFrom: NO_TOPICS };

/** Whether all records before `point` are trimmed. */
export function mayDrop({ offset, keptFrom }: Trimmed, point: LogPoint): boolean {
  return point.endOffset <= offset && point.index < keptFrom;
}

/** False while everything is kept, including control entries before the first record. */
export function isTrimmed({ offset, keptFrom }: Trimmed): boolean {
  return offset > 0 || keptFrom !== NO_TOPICS;
}

/** Whether `trimmed` goes further than what is known. */
export function isBeyond({ offset, keptFrom }: Trimmed, known: Trimmed): boolean {
  if (offset > known.offset) return true;
  return keptFrom !== NO_TOPICS && (known.keptFrom === NO_TOPICS || keptFrom > known.keptFrom);
}

/**
 * Combines what the newest checkpoint says with another source, which may be older or newer. If
 * there were no topics at the checkpoint, there were none before it either.
 */
export function advanced(newest: Trimmed, { offset, keptFrom }: Trimmed): Trimmed {
  return {
    offset: Math.max(newest.offset, offset) as Offset,
    keptFrom: keptFrom === NO_TOPICS ? newest.keptFrom : laterOf(newest.keptFrom, keptFrom),
  };
}

/** What is trimmed according to either. Here NO_TOPICS means that it says nothing of topics. */
export function further(one: Trimmed, other: Trimmed): Trimmed {
  return one.keptFrom === NO_TOPICS ? advanced(other, one) : advanced(one, other);
}

/** What is trimmed according to both. */
export function lesser(one: Trimmed, other: Trimmed): Trimmed {
  return {
    offset: Math.min(one.offset, other.offset) as Offset,
    keptFrom: Math.min(one.keptFrom, other.keptFrom) as LogIndex,
  };
}

function laterOf(one: LogIndex, other: LogIndex): LogIndex {
  return one > other ? one : other;
}

/**
 * What the next opening will know to be trimmed, from the state of the newest checkpoint (null:
 * there is none). Only these records may be missing. If the host does not track trims, any may be.
 */
export function trimmedIn(options: TrimReaders, state: FrozenBytes | null): Trimmed {
  const { startOffsetIn, keptFromIn } = options;
  if (startOffsetIn === undefined) {
    return { offset: Number.POSITIVE_INFINITY as Offset, keptFrom: NO_TOPICS };
  }
  if (state === null) return UNTRIMMED;
  return { offset: startOffsetIn(state), keptFrom: keptFromIn?.(state) ?? NO_TOPICS };
}

/**
 * The same, with a trim that only the hard state records because a checkpoint did not fit on the
 * disk.
 */
export function knownTrim(
  options: TrimReaders,
  newest: FrozenBytes | null,
  slot: TrimNote,
): Trimmed {
  return advanced(trimmedIn(options, newest), notedIn(slot));
}

type TrimNote = Pick<HardStateSlot, "trimOffset" | "keptFrom">;

/** The trims that the hard state records. */
export function notedIn({
  trimOffset = UNTRIMMED.offset,
  keptFrom = NO_TOPICS,
}: TrimNote): Trimmed {
  return { offset: trimOffset, keptFrom };
}
