// Requests of clients, and some answers of the service. The codecs (src/proto), the service and the
// client share these types.

import type { EncodedBatch, NewRecord, ReadBatch } from "../entries/record-batch.ts";
import type { TopicSettings } from "../entries/topics.ts";

/**
 * A metadata key and HTTP header. In answers it has the id of the server's cluster, in calls that
 * of the expected one.
 */
export const CLUSTER_METADATA = "cairn-cluster";

/** Higher than any producer's next sequence: the log refuses it and names the expected one. */
export const NO_SEQUENCE: number = Number.MAX_SAFE_INTEGER - 1;

/** A topic, and one of its partitions; null: chosen by the records' key. */
export interface TopicTarget {
  readonly name: string;
  readonly partition: number | null;
  /** The topic's id, if another one of this name shall not be used; absent: any. */
  readonly id?: number;
}

export interface AppendRequest {
  /** Absent: the default topic. */
  readonly topic?: TopicTarget;
  readonly records: readonly NewRecord[];
  /** Instead of records, in a server: the same records as the body of an entry. */
  readonly batch?: EncodedBatch;
  /** Instead of records: a gzip stream of an encoded RecordBatch. */
  readonly gzip: Uint8Array | null;
  /** 0 for an append that is not idempotent; epoch and sequence are then 0, too. */
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
  readonly expectedEndOffset: number | null;
  /** Null for an append that ignores the fence. */
  readonly fencingToken: string | null;
  /** The session whose transaction the records belong to. */
  readonly transactionId?: string;
}

export type Consistency = "local" | "leader" | "linearizable";

/** Asks for the topic, group or cursor with a name, or for a list of them. */
export interface NamedRequest {
  /** For ListCursors, the prefix of the names; empty for all that the client may use. */
  readonly name: string;
  readonly consistency: Consistency;
}

export interface ListTopicsRequest extends NamedRequest {
  readonly withSizes?: boolean;
}

export interface CommitCursorRequest {
  readonly name: string;
  /** The offset of the next record that the consumer will read. */
  readonly offset: number;
  /** 0 for a cursor that does not expire. */
  readonly ttlMs: number;
  /** Where the cursor must be now: undefined for anywhere, null if it must not exist. */
  readonly expected: number | null | undefined;
}

export interface DeleteCursorRequest {
  readonly name: string;
  /** Null for anywhere. */
  readonly expected: number | null;
}

export interface FenceRequest {
  /** Empty to remove the fence. */
  readonly token: string;
  /** The token that must be set now; null for any. */
  readonly expected: string | null;
  /** Empty for the default topic. */
  readonly topic: string;
  readonly partition: number;
}

export interface TopicRequest {
  readonly name: string;
  /** 0 means one partition for a new topic, and no change for an existing one. */
  readonly partitions: number;
  /** Settings that are left out have their default, or stay as they are. */
  readonly settings: Partial<TopicSettings>;
}

export interface TrimPartitionRequest {
  readonly topic: string;
  readonly partition: number;
  /** The offset of the first record to keep. */
  readonly before: number;
}

/** A partition by its topic. */
export interface TopicPartition {
  /** Its number in the log, which is never used again; 0 for the default topic. */
  readonly id: number;
  /** If this is empty in a request, the id counts. */
  readonly topic: string;
  readonly partition: number;
}

export interface JoinGroupRequest {
  readonly group: string;
  readonly member: string;
  /** Empty for a dynamic member. */
  readonly instance: string;
  readonly topics: readonly string[];
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
}

export interface HeartbeatRequest {
  readonly group: string;
  readonly member: string;
  readonly instance: string;
  readonly generation: number;
  readonly version: number;
  /** Only the ids of these partitions count. */
  readonly released: readonly TopicPartition[];
  readonly waitMs: number;
}

export interface LeaveGroupRequest {
  readonly group: string;
  readonly member: string;
  readonly instance: string;
}

/** The offset that a consumer group reads next in a partition. */
export interface CommittedOffset {
  readonly partition: TopicPartition | null;
  readonly offset: number;
  readonly metadata: string;
}

export interface ListGroupsRequest extends NamedRequest {
  /** Where a page begins; null for all pages at once. */
  readonly from: string | null;
}

export interface CommitOffsetsRequest {
  readonly group: string;
  /** Empty: any client may commit, for a group without members. */
  readonly member: string;
  readonly generation: number;
  readonly offsets: readonly CommittedOffset[];
  /** The commit is refused if an offset would move back. */
  readonly forwardOnly: boolean;
}

/** Where a read begins. */
export type ReadFrom =
  | { readonly kind: "offset"; readonly offset: number }
  /** The first record whose batch has this timestamp or a later one; milliseconds since 1970. */
  | { readonly kind: "timestamp"; readonly timestampMs: number }
  | { readonly kind: "earliest" }
  /** The end of the committed log: only records committed later. */
  | { readonly kind: "latest" }
  /** The last `count` records, or all when there are fewer. */
  | { readonly kind: "last"; readonly count: number };

export interface ReadRequest {
  /** Absent: the default topic. Null is partition 0. */
  readonly topic?: TopicTarget;
  readonly from: ReadFrom;
  /**
   * The most bytes of the batches in one response, 0 for the server's default. A larger batch is
   * sent alone.
   */
  readonly bytesMax: number;
  /** How long to wait for records at the end of the log. */
  readonly maxWaitMs: number;
  readonly consistency: Consistency;
  /** Where the read ends, exclusive; null for no end. */
  readonly endOffset: number | null;
}

export interface ReadResponse {
  readonly batches: readonly ReadBatch[];
  readonly startOffset: number;
  readonly endOffset: number;
  /** Where to continue, if transactions hide or hold back what follows the batches. */
  readonly nextOffset?: number;
}

/** Where a reader continues after a response; undefined if it does not say. */
export function offsetAfter({ batches, nextOffset }: ReadResponse): number | undefined {
  const last = batches.at(-1);
  return nextOffset ?? (last && last.offset + last.count);
}

/** A partition that a Fetch stream reads. */
export interface Subscription {
  /** The client chooses it, and results carry it. */
  readonly id: number;
  readonly topic: string;
  readonly partition: number;
  /** 0 for any topic of this name. */
  readonly topicId: number;
  readonly offset: number;
  /** Exclusive; null for no end. */
  readonly endOffset: number | null;
}

export interface FetchRequest {
  readonly add: readonly Subscription[];
  readonly remove: readonly { readonly id: number }[];
  readonly consistency: Consistency;
  /** How many more bytes of responses the client has room for. */
  readonly creditBytes: number;
}

/** The source of a backup, and its end. */
export interface BackupHead {
  /** The server's name. */
  readonly node: string;
  /** host:port; empty if the server is not a member. */
  readonly address: string;
  readonly clusterId: string;
  /** The id of the server's data directory. */
  readonly instanceId: string;
  /** The highest term that the server has seen. */
  readonly term: number;
  /** The index of the entry before the first in the backup; 0 if that is the first of the log. */
  readonly baseIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly startOffset: number;
  /** Exclusive. */
  readonly endOffset: number;
  /** The estimated size of the backup. */
  readonly bytes: number;
  /** Whether a program's own state machine applies the log there. */
  readonly hasMachine: boolean;
  /** The cluster's identity; empty if the log has none yet, and from an older server. */
  readonly founding: string;
  /** The archived frames up to this index are left out, because the client has them; else 0. */
  readonly framesIndex: number;
}

export interface BackupFile {
  readonly name: string;
  readonly length: number;
  /** CRC-32C of its bytes. */
  readonly crc: number;
}
