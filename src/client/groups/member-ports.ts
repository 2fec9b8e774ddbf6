// What a member of a consumer group needs from outside: calls, a reader and a clock.

import type { WorkerCondition } from "../../core/base/group-stalls.ts";
import type { CairnError } from "../errors.ts";
import type { ReadRecord } from "../reads/reader.ts";

/** One partition of a topic. */
export interface GroupPartition {
  /**
   * The partition's number in the log. It is never used again, not even for a topic of the same
   * name.
   */
  readonly id: number;
  readonly topic: string;
  readonly partition: number;
}

export interface GroupMemberId {
  readonly group: string;
  readonly member: string;
  readonly instance: string | null;
}

export interface NotedOffset {
  readonly offset: number;
  /** For the partition's next owner; see offset-note.ts. */
  readonly note: string;
}

/** A stored note names its place, so it is void if a tool copies the metadata to another offset. */
export function notePrefix(id: number, offset: number): string {
  return `cairn ${id}@${offset} `;
}

/** What a member owns, as the server says. */
export interface OwnedPartitions {
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly GroupPartition[];
  /** The ids of those that others wait for. */
  readonly givesUp: readonly number[];
}

/**
 * The calls of a member. Each rejects with a CairnError, after retries on all servers where that
 * helps, and ends when its signal is aborted.
 */
export interface GroupCalls<Item extends ReadRecord = ReadRecord> {
  join(
    call: GroupMemberId & {
      readonly topics: readonly string[];
      readonly sessionTimeoutMs: number;
      readonly rebalanceTimeoutMs: number;
    },
    signal: AbortSignal,
  ): Promise<OwnedPartitions>;
  /** The answer comes when something has changed, or after `waitMs`. */
  heartbeat(
    call: GroupMemberId & {
      readonly generation: number;
      readonly version: number;
      readonly released: readonly number[];
      readonly waitMs: number;
      readonly worker?: WorkerCondition | undefined;
    },
    signal: AbortSignal,
  ): Promise<OwnedPartitions>;
  leave(
    call: GroupMemberId & { readonly worker?: WorkerCondition | undefined },
    signal: AbortSignal,
  ): Promise<void>;
  /** `offsets` are those that the group reads next, by the partition's id. */
  commit(
    call: GroupMemberId & {
      readonly generation: number;
      readonly offsets: ReadonlyMap<number, NotedOffset>;
    },
    signal: AbortSignal,
  ): Promise<void>;
  /** The group's committed offsets, by the partition's id. */
  committed(group: string, signal: AbortSignal): Promise<ReadonlyMap<number, NotedOffset>>;
  /** Where to begin in partitions without a committed offset, by id. Default: the first record. */
  starts?(
    places: readonly GroupPartition[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<number, number>>;
  /** Whether the group begins at the end of a topic in which it has no offsets. */
  readonly beginsAtEnd?: boolean;
  /** Returns "own" if the member has yet to commit a start, or else a topic in which nobody has committed. */
  missingStarts?(
    member: GroupMemberId,
    topics: readonly string[],
    signal: AbortSignal,
  ): Promise<"own" | { readonly topic: string } | null>;
  /** Opens the reader of all partitions. It calls `onReady` when `poll` may have something. */
  open(onReady: () => void): GroupReader<Item>;
  /** Tells the operator of something that does not end the loop. */
  emitWarning(code: "CAIRN_GROUP_STALLED" | "CAIRN_PARTITIONS_LOST", what: string): void;
}

export interface GroupReader<Item> {
  /** Whether nothing more arrives until something is polled or removed. */
  readonly isFull?: boolean;
  /** Makes room for the partitions that have nothing waiting. False if it holds too much for that. */
  setAside?(): boolean;
  /** `from` is null for the first record. */
  add(partition: GroupPartition & { readonly from: number | null }): void;
  remove(id: number): void;
  /** The next records of any partition that is not busy. An error removes its partition. */
  poll(
    recordsMax: number,
    busy: { has(id: number): boolean },
  ):
    | { readonly id: number; readonly records: readonly Item[] }
    | { readonly id: number; readonly skippedTo: number }
    | { readonly id: number; readonly error: CairnError }
    | null;
  close(): void;
}

/** Unlike the client's clock, it runs while the event loop is blocked, as the server's does. */
export interface MemberClock {
  now(): number;
  pause(ms: number): Promise<void>;
  /** Calls `act` after `ms`, unless the returned function is called before. */
  alarm(ms: number, act: () => void): () => void;
}
