// The committed entries and trims that all copies of the archive's fuzzer follow. In one partition
// each entry stands for a value or a tombstone of a key.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type PartitionId,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { type Draft, type Entry, type EntryHead, spanOf } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import type { StartOf } from "../../../src/core/entries/start-of.ts";
import type { Compaction } from "../../../src/core/log/protocol.ts";
import { inKafkaFormat } from "../../clients/sim-packing.ts";
import { type Decided, type Entries, LogModel, PARTITIONS, stateOf } from "../log/log-model.ts";

export const COMPACTED = PARTITIONS[0] as PartitionId;
export const ALL_PARTITIONS: readonly PartitionId[] = [DEFAULT_PARTITION, ...PARTITIONS];

/** How often a trim leaves a partition alone. The last one keeps several packs in one file. */
const SPARED_PERCENT = new Map([
  [COMPACTED, 90],
  [PARTITIONS[2], 99],
]);

const keyOf = ({ index }: EntryHead) => index % 17;
const isTombstone = ({ index }: EntryHead) => index % 3 === 0;

/** The entries with the current value of a key, ascending. */
export function valuesIn(entries: Entries): readonly LogIndex[] {
  const latest = new Map(entries.map((entry) => [keyOf(entry), entry]));
  return entries
    .filter((entry) => latest.get(keyOf(entry)) === entry && !isTombstone(entry))
    .map(({ index }) => index);
}

/** Most batches are Kafka's, so that packs get ready batches. A few are large or compressed. */
function recast(draft: Draft, id: PartitionId, prng: Prng): Draft {
  const value = new Uint8Array(prng.chance(1, 30) ? prng.between(700, 2200) : 0).fill(id);
  const sized =
    value.length === 0 ? draft : draftOf(new Array(draft.count).fill({ value }), draft.timestamp);
  return id === PARTITIONS[1] || prng.chance(1, 30)
    ? sized
    : inKafkaFormat(sized, prng.chance(1, 30));
}

export class ArchiveHistory {
  readonly #model = new LogModel();
  readonly #decisions: Decided[] = [this.#model.decided];

  constructor() {
    this.#model.recast = recast;
  }

  get entries(): Entries {
    return this.#model.entries;
  }

  /** Adds entries. The last one may trim some of the partitions. */
  extend(prng: Prng): void {
    const model = this.#model;
    const before = model.decided;
    model.entries = model.extended(prng, model.entries, prng.between(1, 12));
    model.decided = { ...before, committed: model.entries.length as LogIndex };
    if (!prng.chance(1, 3)) return;
    model.trim(prng);
    const spared = PARTITIONS.filter((id) => prng.chance(SPARED_PERCENT.get(id) ?? 40, 100));
    const starts = new Map(model.decided.starts);
    for (const id of spared) starts.set(id, before.starts.get(id) ?? (0 as Offset));
    model.decided = { ...model.decided, starts };
    this.#decisions.push(model.decided);
  }

  decidedAt(index: LogIndex): Decided {
    return {
      ...(this.#decisions.findLast(({ committed }) => committed <= index) as Decided),
      committed: index,
    };
  }

  stateAt(index: LogIndex): FrozenBytes {
    return stateOf(this.entries, this.decidedAt(index));
  }

  startsAt(index: LogIndex): StartOf {
    const { startOffset, starts } = this.decidedAt(index);
    return (id) => (id === DEFAULT_PARTITION ? startOffset : (starts.get(id) ?? (0 as Offset)));
  }

  /** The items of `entries` up to `index` with records of the partition that are not trimmed by then. */
  keptOf(id: PartitionId, index: LogIndex, entries: Entries = this.entries): Entry[] {
    const start = this.startsAt(index)(id) ?? 0;
    return entries.filter((entry) => {
      const span = spanOf(entry);
      return entry.index <= index && span?.id === id && span.offset + span.count > start;
    });
  }

  compactionUpTo(last: LogIndex, deletionsBefore: LogIndex): Compaction {
    const latest = new Map(
      this.keptOf(COMPACTED, last).map((entry) => [keyOf(entry), entry.index]),
    );
    return {
      mayShorten: (id) => id === COMPACTED,
      remainsOf: (head) => {
        const isDead =
          head.index < (latest.get(keyOf(head)) ?? 0) ||
          (isTombstone(head) && head.index < deletionsBefore);
        return head.partition?.id === COMPACTED && isDead ? "none" : "all";
      },
    };
  }
}
