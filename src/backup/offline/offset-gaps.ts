// Lets the named partitions of a restored or recovered cluster continue beyond all offsets that the
// lost cluster can have given out:
//
//   lost       | in the backup | lost |
//   restored   | in the backup |------------ gap ------------| new records
//
// A gap grows with the time since the backup, so a second restore of that backup continues beyond the
// records of the first. It is stored as the marker of an empty transaction that takes many offsets.
// Every reader passes markers, and for the log, its backups and its objects no offset is missing.
// Groups keep their offsets, and commit past the marker when they read it.

import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type Term,
  type WallMs,
} from "../../core/base/ids.ts";
import { controlDraft } from "../../core/entries/control.ts";
import type { Draft, LogPoint, PartitionSpan } from "../../core/entries/entry.ts";
import { computeGapProducerId, markerDraft } from "../../core/entries/transaction-marker.ts";
import type { TransactionChange } from "../../core/entries/transactions.ts";
import type { State } from "../../core/state/state.ts";
import { TRANSACTION_PARTITIONS_MAX } from "../../core/state/transactions/transactions.ts";
import type { PartitionUse } from "./partition-use.ts";

/** The base size of a gap, which covers bursts and wrong clocks. It is 3 % of a signed 32-bit column. */
const LEAD_OFFSETS = 2 ** 26;
/** Each second since the backup adds this many offsets, or a multiple of the partition's peak rate. */
const RATE_MIN = 1000;
const PEAK_FACTOR = 2;
/** Bounds what a clock that is far ahead can skip. */
export const GAP_OFFSETS_MAX = 2 ** 40;
/** The offset deltas of Kafka's batches have 31 bits. */
const MARKER_OFFSETS_MAX = 2 ** 31 - 1;
const TRANSACTIONAL_ID = "cairn-restore";

export interface GapSizes {
  /** The operator's size for every gap; 0 leaves none. */
  readonly fixed?: number | undefined;
  /** Overrides LEAD_OFFSETS, for the simulator. */
  readonly lead?: number | undefined;
}

/** The latest known state of the lost cluster, and its time. */
export interface LastKnown {
  /** After a restore to a time, this is newer than the new log's state. */
  readonly state: State;
  readonly timeMs: number;
}

export interface OffsetGaps {
  readonly spans: readonly PartitionSpan[];
}

/** Computes each named partition's gap. `state` is that of the new log, and `use` has seen its entries. */
export function planGaps(
  state: State,
  use: PartitionUse,
  last: LastKnown,
  nowMs: number,
  { fixed, lead: leadMax = LEAD_OFFSETS }: GapSizes,
): OffsetGaps {
  if (fixed === 0) return { spans: [] };
  const spans = state.topics.all.flatMap(({ name, partitions, createdIndex }) => {
    const later = last.state.topics.get(name);
    // Counts from the new log's time if the topic was deleted later, because its last end offset is
    // unknown.
    const sinceMs = later?.createdIndex === createdIndex ? last.timeMs : state.committed.timestamp;
    const lead = Math.min(leadMax, computeLeadLimit(last.state, sinceMs));
    const seconds = Math.max(1, (nowMs - sinceMs) / 1000);
    return partitions.flatMap((id, ordinal) => {
      if (id === DEFAULT_PARTITION) return [];
      const { endOffset: offset } = state.topics.committedRecords(id);
      const laterId = later?.partitions[ordinal];
      const laterEnd =
        laterId === undefined ? 0 : last.state.topics.committedRecords(laterId).endOffset;
      const rate = Math.max(RATE_MIN, PEAK_FACTOR * use.peakRate(id));
      const unknown = fixed ?? Math.min(Math.ceil(lead + rate * seconds), GAP_OFFSETS_MAX);
      return { id, offset, count: Math.max(0, laterEnd - offset) + unknown };
    });
  });
  return { spans };
}

/**
 * Caps the base size of the gap if the lost cluster was itself restored. The cap grows with its age, at
 * half of RATE_MIN, so its own restores stay below a later restore of the first backup. The other half
 * is room for the records between them.
 */
function computeLeadLimit({ committedMembership: { founding } }: State, timeMs: number): number {
  if (founding === undefined || founding.madeOf === null) return Infinity;
  // The time of a founding is rounded down to the second.
  const seconds = Math.max(0, (timeMs - founding.at) / 1000 - 1);
  return (RATE_MIN / 2) * seconds;
}

/** Yields the entries for the gaps, which follow `before`. They reuse its timestamp, so log time does not move. */
export function* draftGaps({ spans }: OffsetGaps, before: LogPoint): Generator<Draft> {
  const { timestamp, term } = before;
  let index = before.index;
  for (const some of sliceIntoTransactions(spans)) {
    const drafts = draftTransaction(some, index, term, timestamp);
    index = (index + drafts.length) as LogIndex;
    yield* drafts;
  }
}

/** Splits the gaps into transactions. Each has one marker per partition, so a wide gap takes several. */
function* sliceIntoTransactions(spans: readonly PartitionSpan[]): Generator<PartitionSpan[]> {
  for (let left = spans; left.length > 0;) {
    const firsts = left.map((span) => ({
      ...span,
      count: Math.min(span.count, MARKER_OFFSETS_MAX),
    }));
    yield* sliced(firsts, TRANSACTION_PARTITIONS_MAX);
    left = left
      .map(({ id, offset, count }) => {
        return {
          id,
          offset: (offset + MARKER_OFFSETS_MAX) as Offset,
          count: count - MARKER_OFFSETS_MAX,
        };
      })
      .filter(({ count }) => count > 0);
  }
}

/** An empty transaction after the entry `last`, whose markers take `spans`. It leaves no id behind. */
function draftTransaction(
  spans: readonly PartitionSpan[],
  last: LogIndex,
  term: Term,
  timestamp: WallMs,
): Draft[] {
  const id = TRANSACTIONAL_ID;
  const by = { producerId: computeGapProducerId(term), epoch: 0 };
  const draft = (change: TransactionChange): Draft =>
    controlDraft({ kind: "transaction", change }, timestamp);
  const decided = [
    draft({ kind: "init", id, by: null, timeoutMs: 1, newProducerId: by.producerId }),
    draft({ kind: "add", id, by, partitions: spans.map((span) => span.id) }),
    draft({ kind: "end", id, by, outcome: "commit", raisesEpoch: false, commits: [] }),
  ];
  const index = (last + decided.length) as LogIndex;
  const markers = spans.map(({ id: partition, offset, count }) =>
    markerDraft({ ...by, partition, outcome: "commit", index }, offset, timestamp, count),
  );
  return [...decided, ...markers, draft({ kind: "expire", id })];
}

function sliced<Item>(items: readonly Item[], size: number): Item[][] {
  const length = Math.ceil(items.length / size);
  return Array.from({ length }, (_, nth) => items.slice(nth * size, (nth + 1) * size));
}
