// The messages that have another shape in the client and the service than in the .proto files. The
// types of all other messages are generated.

import type { EncodedBatch, NewRecord, ReadBatch } from "../../core/entries/record-batch.ts";
import type { TopicSettings } from "../../core/entries/topics.ts";
import type {
  Consistency,
  GossipKeysRequest,
  ListTopicsRequest,
  SessionResponse,
  TopicSummary,
} from "./generated/messages.ts";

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

export interface AppendRpcRequest {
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

export interface AppendOnceRequest {
  readonly idempotencyKey: string;
  readonly append: AppendRpcRequest;
}

/** Sizes are left out by default. */
export interface TopicsQuery extends Omit<ListTopicsRequest, "withSizes"> {
  readonly withSizes?: boolean;
}

export interface CursorCommit {
  readonly name: string;
  /** The offset of the next record that the consumer will read. */
  readonly offset: number;
  /** 0 for a cursor that does not expire. */
  readonly ttlMs: number;
  /** Where the cursor must be now: undefined for anywhere, null if it must not exist. */
  readonly expected: number | null | undefined;
}

/** One change of the members. */
export type AdminChange =
  /** Adds a member, as a voter or a learner, or changes the address of an existing one. */
  | {
      readonly kind: "add";
      readonly name: string;
      readonly address: string;
      readonly asVoter: boolean;
    }
  /** Removes a member, makes a learner a voter, or makes a voter a learner. */
  | { readonly kind: "remove" | "promote" | "demote"; readonly name: string }
  /** Replaces a member in one step. `withName` may be the same, if its directory was wiped. */
  | {
      readonly kind: "replace";
      readonly name: string;
      readonly withName: string;
      readonly withAddress: string;
    }
  /** Sets all members at once; each of them must be a member already. */
  | {
      readonly kind: "set";
      readonly voters: readonly string[];
      readonly learners: readonly string[];
    };

export interface KeysRequest extends GossipKeysRequest {
  readonly act: "list" | "install" | "use" | "remove";
}

/** A topic with its settings and the offsets of its partitions. */
export interface TopicDescription extends Omit<TopicSummary, "settings"> {
  /** Its retention, compaction and other settings. */
  readonly settings: Partial<TopicSettings>;
}

export interface TopicRequest {
  readonly name: string;
  /** 0 means the cluster's default for a new topic, and no change for an existing one. */
  readonly partitions: number;
  /** Settings that are left out have their default, or stay as they are. */
  readonly settings: Partial<TopicSettings>;
  /** Restricts a change to the topic with this id. */
  readonly id?: number;
}

/** Identifies one transaction of a session. */
export interface TransactionStamp extends SessionResponse {
  readonly transactionId: string;
}

/** Where a read begins. */
export type ReadStart =
  | { readonly kind: "offset"; readonly offset: number }
  /** The first record whose batch has this timestamp or a later one; milliseconds since 1970. */
  | { readonly kind: "timestamp"; readonly timestampMs: number }
  | { readonly kind: "earliest" }
  /** The end of the committed log: only records committed later. */
  | { readonly kind: "latest" }
  /** The last `count` records, or all when there are fewer. */
  | { readonly kind: "last"; readonly count: number };

export interface ReadRpcRequest {
  /** Absent: the default topic. Null is partition 0. */
  readonly topic?: TopicTarget;
  readonly from: ReadStart;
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
  /** A hint: the response may be cut after this many records. */
  readonly recordsMax?: number;
}

export interface ReadResponse {
  readonly batches: readonly ReadBatch[];
  readonly startOffset: number;
  readonly endOffset: number;
  /** Where to continue, if transactions hide or hold back what follows the batches. */
  readonly nextOffset?: number;
  /** How many partitions the topic has. Only a read with `recordsMax` gets it. */
  readonly partitions?: number;
}

/** Where a reader continues after a response; undefined if it does not say. */
export function offsetAfter({ batches, nextOffset }: ReadResponse): number | undefined {
  const last = batches.at(-1);
  return nextOffset ?? (last && last.offset + last.count);
}
