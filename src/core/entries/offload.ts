// The entries that keep the list of offloaded objects (src/core/offload/README.md). Only the leader
// appends them. src/core/state/offload.ts applies them.

import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import {
  count,
  decode,
  encode,
  type Layout,
  list,
  record,
  text,
  union,
} from "../base/encoding/layout.ts";
import type { LogIndex, Offset, PartitionId, WallMs } from "../base/ids.ts";

/** How far a run of a partition's records reaches. Each of the three can be searched. */
export interface Reach {
  readonly endOffset: Offset;
  /** The highest log time. */
  readonly logTime: number;
  /** The highest of the records' own times. */
  readonly recordTime: number;
}

export interface PartitionReach extends Reach {
  readonly id: PartitionId;
}

/** What a member needs to find an object in the store, and to know that it is the right one. */
export interface StoredObject {
  /** The name begins with the id of its writer and a slash. */
  readonly name: string;
  /** Empty if it is not encrypted. */
  readonly keyId: string;
  readonly bytes: number;
  /** The length and checksum of its directory. */
  readonly directoryBytes: number;
  readonly directoryCrc: number;
  /** The highest log time of its records. */
  readonly newestAt: WallMs;
}

export interface PartitionStart {
  readonly id: PartitionId;
  readonly startOffset: Offset;
}

/** `topicId` is the index of the entry that created the topic. */
export type OffloadChange =
  /** The object is in the store at this address, and a voter has compared it with its own frames. */
  | {
      readonly kind: "stored";
      readonly topicId: number;
      readonly address: string;
      readonly object: StoredObject;
      /** Of the partitions that it has records of, together with their earlier objects. */
      readonly partitions: readonly PartitionReach[];
    }
  /** The records before `starts` are discarded, and the objects up to `lastIndex` are dead. */
  | {
      readonly kind: "dropped";
      readonly topicId: number;
      readonly lastIndex: LogIndex;
      readonly starts: readonly PartitionStart[];
    }
  /** Begins a round of deletion. The leader writes a claim with this nonce to the store. */
  | { readonly kind: "claimed"; readonly nonce: string }
  /** Ends a round: the store's clock showed `storeMs`, and so many dead objects are gone. */
  | {
      readonly kind: "swept";
      readonly round: number;
      readonly storeMs: number;
      readonly deletedCount: number;
    }
  /** The cluster with this identity writes as `writer`, and copies the objects of other writers. */
  | { readonly kind: "adopting"; readonly founding: string; readonly writer: string }
  /** The object that the entry at `index` stored is read from this copy from now on. */
  | {
      readonly kind: "copied";
      readonly topicId: number;
      readonly index: LogIndex;
      readonly name: string;
      readonly keyId: string;
    };

export const REACH_FIELDS: { readonly [Name in keyof Reach]: Layout<Reach[Name]> } = {
  endOffset: count(),
  logTime: count(),
  recordTime: count(),
};

export const OBJECT_FIELDS: { readonly [Name in keyof StoredObject]: Layout<StoredObject[Name]> } =
  {
    name: text,
    keyId: text,
    bytes: count(),
    directoryBytes: count(),
    directoryCrc: count(),
    newestAt: count(),
  };

const CHANGE = union<OffloadChange>({
  stored: {
    topicId: count(),
    address: text,
    object: record<StoredObject>(OBJECT_FIELDS),
    partitions: list(record<PartitionReach>({ id: count(), ...REACH_FIELDS })),
  },
  dropped: {
    topicId: count(),
    lastIndex: count(),
    starts: list(record<PartitionStart>({ id: count(), startOffset: count() })),
  },
  claimed: { nonce: text },
  swept: { round: count(), storeMs: count(), deletedCount: count() },
  adopting: { founding: text, writer: text },
  copied: { topicId: count(), index: count(), name: text, keyId: text },
});

export function encodeOffloadChange(change: OffloadChange): FrozenBytes {
  return freeze(encode(CHANGE, change));
}

/** Null if the bytes are invalid. */
export function decodeOffloadChange(bytes: Uint8Array): OffloadChange | null {
  return decode(CHANGE, bytes);
}

export const NO_REACH: Reach = { endOffset: 0 as Offset, logTime: 0, recordTime: 0 };

/** The reach of two runs together. */
export function joined(earlier: Reach, later: Reach): Reach {
  return {
    endOffset: later.endOffset,
    logTime: Math.max(earlier.logTime, later.logTime),
    recordTime: Math.max(earlier.recordTime, later.recordTime),
  };
}

/** Whether a run may have a record that ends at or after `wanted` and has at least its times. */
export function reaches(run: Reach, wanted: Reach): boolean {
  return (
    run.endOffset >= wanted.endOffset &&
    run.logTime >= wanted.logTime &&
    run.recordTime >= wanted.recordTime
  );
}

/** A cluster deletes only the objects that it has written. */
export function writerOf(name: string): string {
  return name.slice(0, name.indexOf("/"));
}
