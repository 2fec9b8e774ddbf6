// What a node tells operators about offloading.

import { writerOf } from "../../entries/offload.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import type { State } from "../../state/state.ts";

/** What a member lacks for offloaded records. An outage of the store is none of these. */
export type StoreFault = "no-store" | "missing-objects" | "missing-key";

interface Totals {
  readonly writer: string;
  readonly objects: number;
  readonly offloadedBytes: number;
  readonly expiredObjects: number;
  readonly expiredBytes: number;
  readonly borrowedObjects: number;
  readonly borrowedBytes: number;
  readonly keyIds: readonly string[];
}

/** Only the leader knows `waitingBytes`, `isRefusing` and the problems of its jobs. */
export interface OffloadStatus extends Totals {
  /** Empty if this node has no store. */
  readonly address: string;
  readonly waitingBytes: number;
  readonly cacheBytes: number;
  readonly isAdopting: boolean;
  readonly isRefusing: boolean;
  readonly storeFault: StoreFault | null;
  /** Empty if there is none. */
  readonly problem: string;
}

type Counted = Totals & { readonly needsStore: boolean };

/** Tools ask every second, so all topics and objects are counted again only after a change. */
export class ObjectTotals {
  #last: { readonly sources: readonly unknown[]; readonly counted: Counted } | null = null;

  of(state: State, writer: string): Counted {
    const { topics, settings } = state;
    const sources = [
      topics.offload.topics,
      topics.offload.dead,
      topics.all,
      settings.committed,
      writer,
    ];
    if (this.#last === null || this.#last.sources.some((source, at) => source !== sources[at]))
      this.#last = { sources, counted: count(state, writer) };
    return this.#last.counted;
  }
}

function count({ topics }: State, writer: string): Counted {
  const live = topics.offload.topics.flatMap(({ objects }) => objects);
  const dead = topics.offload.dead.flatMap(({ objects }) => objects);
  const borrowed = live.filter(({ name }) => writerOf(name) !== writer);
  const bytesOf = (objects: readonly ObjectRow[]) =>
    objects.reduce((sum, { bytes }) => sum + bytes, 0);
  return {
    needsStore:
      live.length > 0 || topics.all.some((topic) => topics.localRetentionOf(topic) !== null),
    writer,
    objects: live.length,
    offloadedBytes: bytesOf(live),
    expiredObjects: dead.length,
    expiredBytes: bytesOf(dead),
    borrowedObjects: borrowed.length,
    borrowedBytes: bytesOf(borrowed),
    keyIds: keyIdsOf([...live, ...dead]),
  };
}

function keyIdsOf(objects: readonly ObjectRow[]): string[] {
  return [...new Set(objects.map(({ keyId }) => keyId))].filter((id) => id !== "").sort();
}
