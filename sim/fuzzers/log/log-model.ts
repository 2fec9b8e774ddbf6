// What a log should contain, for its solo run: a list of entries, and how far they are committed
// and trimmed. It has no segments, indexes or caches.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type {
  LogIndex,
  NodeId,
  Offset,
  PartitionId,
  Term,
  WallMs,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { memberId } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  clockDraft,
  type Draft,
  type Entry,
  type HardState,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { sealFrame, withFrame } from "../../../src/core/log/format/frame.ts";
import type { Trimmed } from "../../../src/core/log/retention/trimmed.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";

/** The first one gets most of the records. */
export const PARTITIONS = [1, 2, 5] as readonly number[] as readonly PartitionId[];

/** All entries since the first one, including those that are trimmed. A list never changes. */
export type Entries = readonly Entry[];

/** What the cluster has decided. */
export interface Decided {
  readonly committed: LogIndex;
  /** Of the default topic. */
  readonly startOffset: Offset;
  readonly starts: ReadonlyMap<PartitionId, Offset>;
}

/** What the checkpoint at `index` contains. */
export interface StoredState extends Trimmed {
  readonly index: LogIndex;
}

/** Each term has its own vote, or none. */
export function hardStateOf(term: Term): HardState {
  return { term, votedFor: term % 4 === 0 ? null : memberId(`n${term}` as NodeId, "1") };
}

export function pointAt(entries: Entries, index: number = entries.length): LogPoint {
  const entry = entries[index - 1];
  return entry === undefined ? LOG_START : pointAfter(entry);
}

/** The offset after the last record of a partition, up to the entry `last`. */
export function endOf(entries: Entries, id: PartitionId, last: number = entries.length): Offset {
  const span = entries.findLast(({ partition, index }) => partition?.id === id && index <= last);
  return ((span?.partition?.offset ?? 0) + (span?.partition?.count ?? 0)) as Offset;
}

export function bytesOf(entries: Entries): number {
  return entries.reduce((bytes, { frame }) => bytes + frame.length, 0);
}

/** Whether the entry has records of a topic, and all of them are trimmed. */
export function isTrimmedBy({ starts }: Decided, { partition }: Entry): boolean {
  if (partition === undefined) return false;
  return partition.offset + partition.count <= (starts.get(partition.id) ?? 0);
}

/** With `id`, only the records of that partition count for `keptFrom`. */
export function trimOf(entries: Entries, decided: Decided, id?: PartitionId): Trimmed {
  const kept = entries.find((entry) => {
    const own = entry.partition?.id;
    return own !== undefined && own === (id ?? own) && !isTrimmedBy(decided, entry);
  });
  const next = decided.committed + 1;
  return { offset: decided.startOffset, keptFrom: Math.min(kept?.index ?? next, next) as LogIndex };
}

/** The state of a checkpoint at the last committed entry. The spaces make it several parts long. */
export function stateOf(entries: Entries, decided: Decided): FrozenBytes {
  const state = { ...trimOf(entries, decided), index: decided.committed };
  return freeze(new TextEncoder().encode(JSON.stringify(state).padEnd(300)));
}

export function decodeState(state: FrozenBytes): StoredState {
  return JSON.parse(new TextDecoder().decode(state));
}

export class LogModel {
  entries: Entries = [];
  decided: Decided = { committed: 0 as LogIndex, startOffset: 0 as Offset, starts: new Map() };
  term = 1 as Term;
  /** The clock that stamps entries. */
  time = WALL_AT_START_MS as WallMs;
  /** How many of 100 entries set log time back. */
  setBacksPercent = 1;
  /** Gives the records of a topic another form. */
  recast: (draft: Draft, id: PartitionId, prng: Prng) => Draft = (draft) => draft;

  /** `before` with `count` new entries of the present term. */
  extended(prng: Prng, before: Entries, count: number): Entries {
    const entries = [...before];
    for (let left = count; left > 0; left--) {
      this.time = (this.time + prng.pick([0, 0, 1, 20, 300])) as WallMs;
      const draft = this.#draw(prng, entries);
      const head = headOf(draft, (entries.length + 1) as LogIndex, this.term, pointAt(entries));
      entries.push(withFrame(head, sealFrame(head, draft.bytes)));
    }
    return entries;
  }

  /** Trims each topic somewhere in its committed records, or all of them. */
  trim(prng: Prng): void {
    const { committed, startOffset, starts } = this.decided;
    const isAll = prng.chance(1, 6);
    const draw = (start: number, end: number) => (isAll ? end : prng.between(start, end)) as Offset;
    const further = PARTITIONS.map((id) => {
      return [id, draw(starts.get(id) ?? 0, endOf(this.entries, id, committed))] as const;
    });
    const offset = draw(startOffset, pointAt(this.entries, committed).endOffset);
    this.decided = { committed, startOffset: offset, starts: new Map(further) };
  }

  #draw(prng: Prng, entries: Entries): Draft {
    const what = prng.below(100);
    if (what < this.setBacksPercent) {
      this.time = (this.time - prng.below(2000)) as WallMs;
      return clockDraft(this.time);
    }
    if (what < 10) return { ...clockDraft(this.time), kind: "noop" };
    if (what < 18) return controlDraft({ kind: "fence", token: "t" }, this.time);
    const count = prng.between(1, 3);
    const value = new Uint8Array(prng.below(prng.pick([8, 8, 60, 400]))).fill(what);
    const draft = draftOf(new Array(count).fill({ value }), this.time);
    if (what < 30) return draft;
    const id = prng.pick(what < 60 ? PARTITIONS.slice(0, 1) : PARTITIONS);
    const partition = { id, offset: endOf(entries, id), count };
    return { ...this.recast(draft, id, prng), kind: "topic-records", count: 0, partition };
  }
}
