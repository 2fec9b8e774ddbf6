// The section of a checkpoint about transactions, as data and as bytes.

import {
  count,
  decode,
  encode,
  type Layout,
  list,
  nullable,
  oneOf,
  record,
  text,
} from "../../base/encoding/layout.ts";
import { FieldWriter } from "../../base/encoding/varint.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../../base/ids.ts";
import type { Marker } from "../../entries/transaction-marker.ts";
import {
  OFFSETS,
  OUTCOME,
  type PendingOffsets,
  type ProducerEpoch,
  type TransactionPhase,
} from "../../entries/transactions.ts";
import { SharedList } from "../shared-list.ts";
import type { Steps } from "../steps.ts";
import type { OpenRange } from "./open-ranges.ts";
import type { DecidedRange, PartitionRanges } from "./ranges.ts";

/** The holder of a transactional id, with its last transaction. */
export interface TransactionalProducer extends ProducerEpoch {
  readonly id: string;
  /** For a retry: the pair before this one. Null once a transaction has opened. */
  readonly previous: PreviousEpoch | null;
  readonly timeoutMs: number;
  readonly phase: TransactionPhase;
  /** The entry with which the phase began, and its log time. */
  readonly index: LogIndex;
  readonly timestamp: WallMs;
  /** Of the open transaction. Some may be of topics that were deleted since. */
  readonly partitions: SharedList<PartitionId>;
  readonly offsets: readonly PendingOffsets[];
}

export interface PreviousEpoch extends ProducerEpoch {
  readonly raisedBy: "init" | "end" | "timeout";
}

export interface TransactionsCheckpoint {
  /** Sorted by producer id. */
  readonly producers: readonly TransactionalProducer[];
  /** The markers that the leader has yet to append, sorted by producer id. */
  readonly markers: readonly Marker[];
  /** Sorted by partition. */
  readonly ranges: readonly PartitionRanges[];
}

export const NO_TRANSACTIONS: TransactionsCheckpoint = { producers: [], markers: [], ranges: [] };

const pair = { producerId: count(), epoch: count() };
const partitionIds = list(count<PartitionId>());
const producer = record<TransactionalProducer>({
  id: text,
  ...pair,
  previous: nullable(record<PreviousEpoch>({ ...pair, raisedBy: oneOf("init", "end", "timeout") })),
  timeoutMs: count(),
  phase: oneOf("empty", "open", "committed", "aborted"),
  index: count(),
  timestamp: count(),
  partitions: {
    write: (writer, ids) => partitionIds.write(writer, ids.toArray()),
    read: (reader) => new SharedList([...partitionIds.read(reader)]),
  },
  offsets: list(record({ group: text, offsets: OFFSETS })),
});
const marker = record<Marker>({ ...pair, partition: count(), outcome: OUTCOME, index: count() });
const openRanges = list(
  record<OpenRange>({ producerId: count(), firstOffset: count(), index: count() }),
);
const abortedRange = record<DecidedRange>({
  producerId: count(),
  firstOffset: count(),
  endOffset: count(),
  index: count(),
});
const ranges = record<Omit<PartitionRanges, "listedTo">>({
  partition: count(),
  open: openRanges,
  aborted: list(abortedRange),
});
const SECTION = record<TransactionsCheckpoint>({
  producers: list(producer),
  markers: list(marker),
  ranges: list(ranges),
});

/** Undefined if there is nothing to write. */
export function* encodeTransactions(state: TransactionsCheckpoint): Steps<Uint8Array | undefined> {
  const isEmpty = state.producers.length + state.markers.length + state.ranges.length === 0;
  if (isEmpty) return undefined;
  const writer = new FieldWriter();
  yield* writeList(writer, producer, state.producers);
  yield* writeList(writer, marker, state.markers);
  writer.varint(state.ranges.length);
  for (const { partition, open, aborted } of state.ranges) {
    const before = writer.length;
    writer.varint(partition);
    openRanges.write(writer, open);
    yield writer.length - before;
    yield* writeList(writer, abortedRange, aborted);
  }
  return writer.written();
}

/** Writes what `list(layout)` reads. */
function* writeList<Item>(
  writer: FieldWriter,
  layout: Layout<Item>,
  items: readonly Item[],
): Steps<void> {
  writer.varint(items.length);
  for (const item of items) {
    const before = writer.length;
    layout.write(writer, item);
    yield writer.length - before;
  }
}

const LIST_ENDS = list(record({ partition: count(), listedTo: count<Offset>() }));

/** Where the abort lists of each partition end. Undefined if there are none. */
export function encodeListEnds({ ranges }: TransactionsCheckpoint): Uint8Array | undefined {
  const ends = ranges.flatMap(({ partition, listedTo }) =>
    listedTo === undefined ? [] : { partition, listedTo },
  );
  return ends.length === 0 ? undefined : encode(LIST_ENDS, ends);
}

/** Takes both sections. Null if the bytes are invalid. */
export function decodeTransactions(
  bytes: Uint8Array | undefined,
  listEnds?: Uint8Array,
): TransactionsCheckpoint | null {
  const state = bytes === undefined ? NO_TRANSACTIONS : decode(SECTION, bytes);
  if (state === null || listEnds === undefined) return state;
  const ends = decode(LIST_ENDS, listEnds);
  if (ends === null) return null;
  const byPartition = new Map(ends.map(({ partition, listedTo }) => [partition, { listedTo }]));
  const ranges = state.ranges.map((each) => ({ ...each, ...byPartition.get(each.partition) }));
  return { ...state, ranges };
}
