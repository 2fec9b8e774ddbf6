// The events that the gossip machine takes, the output it returns, its options and its status.
// Types only. The messages between members are in messages.ts.

import type { Address } from "../base/address.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Brand, Instant, Micros, NodeId, StreamId } from "../base/ids.ts";
import type { Notice } from "../base/notice.ts";
import type { Prng } from "../base/prng.ts";
import type { Incarnation, LamportTime, QueryFilter, Versions } from "./messages.ts";

/**
 * Identifies a request to the machine. The caller chooses it; each request is answered exactly
 * once.
 */
export type GossipRequestId = Brand<number, "GossipRequestId">;

/** Identifies another member's query that is waiting for our answer. */
export type QueryId = Brand<number, "QueryId">;

/** At most META_BYTES_MAX bytes when encoded. */
export type Tags = ReadonlyMap<string, string>;

export type GossipInput =
  | { readonly kind: "deadline" }
  /** One datagram. Its source address may be forged. */
  | { readonly kind: "packet"; readonly from: Address; readonly bytes: FrozenBytes }
  /**
   * A dial succeeded (`dialed`), or another member connected to us. The stream can be written to.
   */
  | {
      readonly kind: "stream-opened";
      readonly streamId: StreamId;
      readonly peer: Address;
      readonly dialed: boolean;
    }
  | { readonly kind: "stream-bytes"; readonly streamId: StreamId; readonly bytes: FrozenBytes }
  /** The peer closed the stream, the connection broke or the dial failed. No more events follow. */
  | { readonly kind: "stream-closed"; readonly streamId: StreamId; readonly why: string }
  /**
   * Does a push/pull with each address; answered with `joined` when all have succeeded or failed.
   * Earlier user events are delivered only with `replay`.
   */
  | {
      readonly kind: "join";
      readonly requestId: GossipRequestId;
      readonly addresses: readonly Address[];
      readonly replay?: boolean;
    }
  /** Leaves the cluster; answered with `done` when the others know and the machine is silent. */
  | { readonly kind: "leave"; readonly requestId: GossipRequestId }
  /**
   * Declares that a failed member has left; `prune` also erases it. Answered with `done` at once.
   */
  | {
      readonly kind: "force-leave";
      readonly requestId: GossipRequestId;
      readonly node: NodeId;
      readonly prune: boolean;
    }
  /** Replaces all of our tags. */
  | { readonly kind: "set-tags"; readonly requestId: GossipRequestId; readonly tags: Tags }
  /** Sends a user event to all members, ourselves included. Answered with `done` at once. */
  | {
      readonly kind: "user-event";
      readonly requestId: GossipRequestId;
      readonly name: string;
      readonly payload: FrozenBytes;
      readonly coalesce: boolean;
    }
  /**
   * Sends a query to all members that match its filters, ourselves included. Answered with `asked`
   * at once; acks and answers are delivered until the query ends.
   */
  | {
      readonly kind: "query";
      readonly requestId: GossipRequestId;
      readonly question: Question;
    }
  /** Answers a query that was delivered. */
  | {
      readonly kind: "answer-query";
      readonly requestId: GossipRequestId;
      readonly queryId: QueryId;
      readonly payload: FrozenBytes;
    };

/** A query that we send. */
export interface Question {
  readonly name: string;
  readonly payload: FrozenBytes;
  readonly filters: readonly QueryFilter[];
  /** Null: derived from the number of members. */
  readonly timeout: Micros | null;
  /** Each member that matches the filters acknowledges the query. */
  readonly requestAck: boolean;
  /** Each answer is also sent through this many other members. */
  readonly relayFactor: number;
}

/**
 * All decisions since the last takeOutput(). The host performs them in this order and need not wait
 * for any of them.
 */
export interface GossipOutput {
  readonly packets: readonly OutgoingPacket[];
  readonly dials: readonly StreamDial[];
  readonly streamWrites: readonly StreamWrite[];
  /**
   * Closes the stream after its pending writes, or cancels the dial; no `stream-closed` follows.
   */
  readonly streamCloses: readonly StreamClose[];
  readonly memberEvents: readonly MemberEvent[];
  readonly answers: readonly GossipAnswer[];
  readonly deliveries: readonly GossipDelivery[];
  readonly notices: readonly Notice[];
}

export interface OutgoingPacket {
  readonly to: Address;
  readonly bytes: FrozenBytes;
}

/** Answered by stream-opened or stream-closed. */
export interface StreamDial {
  readonly streamId: StreamId;
  readonly to: Address;
}

export interface StreamWrite {
  readonly streamId: StreamId;
  readonly bytes: FrozenBytes;
}

export interface StreamClose {
  readonly streamId: StreamId;
  readonly why: string;
}

/** A change to another member. Events are in the order in which this member learned of them. */
export interface MemberEvent {
  readonly kind: "join" | "leave" | "fail" | "update" | "reap";
  /** The member after the change. */
  readonly member: GossipMember;
}

/** User events and queries for the host, in the order in which they were received. */
export type GossipDelivery =
  | {
      readonly kind: "user-event";
      readonly time: LamportTime;
      readonly name: string;
      readonly payload: FrozenBytes;
      readonly coalesce: boolean;
    }
  /** Can be answered once, until `endsAt`. */
  | {
      readonly kind: "query";
      readonly queryId: QueryId;
      readonly time: LamportTime;
      readonly name: string;
      readonly payload: FrozenBytes;
      /** The sender, as the query names it. */
      readonly from: NodeId | null;
      readonly endsAt: Instant;
    }
  /** An ack of our own query; one per member name. */
  | {
      readonly kind: "query-ack";
      readonly requestId: GossipRequestId;
      readonly from: NodeId;
    }
  | {
      readonly kind: "query-answer";
      readonly requestId: GossipRequestId;
      readonly from: NodeId;
      readonly payload: FrozenBytes;
    }
  /** Our query has ended; nothing more is delivered for it. */
  | {
      readonly kind: "query-ended";
      readonly requestId: GossipRequestId;
      readonly tally: QueryTally;
    };

/** The replies to a query of ours. */
export interface QueryTally {
  readonly acks: number;
  readonly answers: number;
  /** Further acks and answers under a name that had already replied. */
  readonly duplicates: number;
}

export type GossipAnswer =
  | {
      readonly kind: "joined";
      readonly requestId: GossipRequestId;
      /** Addresses whose push/pull succeeded. */
      readonly reached: number;
      readonly failures: readonly { readonly address: Address; readonly why: string }[];
    }
  | { readonly kind: "done"; readonly requestId: GossipRequestId }
  | {
      readonly kind: "asked";
      readonly requestId: GossipRequestId;
      /** How long the query waits for answers. */
      readonly timeout: Micros;
    }
  | {
      readonly kind: "refused";
      readonly requestId: GossipRequestId;
      readonly why:
        | "leaving"
        | "left"
        | "unknown-member"
        | "tags-too-large"
        | "too-large"
        | "unknown-query"
        | "overloaded";
    };

/** As `serf members` shows it. */
export type MemberStatus = "alive" | "leaving" | "left" | "failed";

/** One member as we know it; a new object each time. */
export interface GossipMember {
  readonly node: NodeId;
  readonly address: Address;
  readonly tags: Tags;
  readonly status: MemberStatus;
  readonly incarnation: Incarnation;
  readonly versions: Versions;
}

/**
 * Why a message from outside was ignored. The codecs decide the first group, the machine the
 * second, the host the third.
 */
export type DropReason =
  | "empty"
  | "unknown-type"
  | "encrypted"
  | "plaintext"
  | "undecryptable"
  | "labelled"
  | "crc-mismatch"
  | "truncated"
  | "malformed"
  | "too-large"
  | "too-deep"
  | "not-for-packets"
  | "not-for-streams"
  | "not-for-us"
  | "no-such-ping"
  | "bad-coordinate"
  | "incompatible"
  | "another-cluster"
  | "incarnation-jump"
  | "time-jump"
  | "too-old"
  | "unreadable-filter"
  | "unknown-query"
  | "no-such-query"
  | "name-conflict"
  | "table-full"
  | "answer-too-large"
  | "too-many-streams"
  | "too-slow"
  | "after-leave"
  | "queue-full";

/** Timing and sizes, named as in memberlist and Serf. The presets are in profiles.ts. */
export interface GossipProfile {
  readonly streamTimeout: Micros;
  readonly probeInterval: Micros;
  readonly probeTimeout: Micros;
  readonly indirectChecks: number;
  readonly suspicionMult: number;
  readonly suspicionMaxTimeoutMult: number;
  readonly awarenessMax: number;
  /**
   * A ping to a suspected member includes the suspicion (Lifeguard's buddy system), as in stock
   * agents.
   */
  readonly tellsSuspects: boolean;
  readonly retransmitMult: number;
  readonly gossipInterval: Micros;
  readonly gossipNodes: number;
  readonly gossipToTheDead: Micros;
  /** After this time, the name of a dead member may be used at another address. */
  readonly deadNodeReclaim: Micros;
  readonly pushPullInterval: Micros;
  readonly broadcastTimeout: Micros;
  readonly leavePropagateDelay: Micros;
  readonly reconnectInterval: Micros;
  readonly reconnectTimeout: Micros;
  readonly tombstoneTimeout: Micros;
  readonly recentIntentTimeout: Micros;
  /** Coalesced user events are delivered at most this long after the first one. */
  readonly userCoalescePeriod: Micros;
  /** User events are delivered earlier when no further event arrives for this long. */
  readonly userQuiescentPeriod: Micros;
  readonly queryTimeoutMult: number;
}

export type ClusterMismatch = (ours: Tags, theirs: Tags) => string | null;

export interface GossipOptions {
  readonly self: NodeId;
  /** Where other members reach us. */
  readonly address: Address;
  readonly tags: Tags;
  /**
   * Our first incarnation. It must be higher than any that this member has used before, if those
   * are known.
   */
  readonly incarnation: Incarnation;
  readonly profile: GossipProfile;
  /** Compresses with LZW where that is shorter. Compressed messages are always read. */
  readonly compress: boolean;
  /** Sends a network coordinate in acks and keeps those of other members, as stock agents do. */
  readonly coordinates: boolean;
  /** Limit of members in the table, in any state; further ones are refused. */
  readonly membersMax: number;
  /** Limit of queued rumors; beyond it, the one sent most often is dropped. */
  readonly rumorsMax: number;
  /** Limit of open streams, dialed and accepted. */
  readonly streamsMax: number;
  /**
   * Members known before a restart. Those that nobody mentions are retried like failed members.
   * Absent: none.
   */
  readonly remembered?: readonly RememberedMember[];
  /**
   * Says why a member with these tags belongs to another cluster, or returns null. Such members are
   * refused, and so are push/pulls with their cluster. Absent: all members are accepted, as in
   * stock agents.
   */
  readonly clusterMismatch?: ClusterMismatch;
  readonly prng: Prng;
}

export interface RememberedMember {
  readonly node: NodeId;
  readonly address: Address;
}

/** A readable snapshot; a new object each time. */
export interface GossipStatus {
  readonly self: NodeId;
  readonly state: "running" | "leaving" | "left";
  /** Sorted by name; includes ourselves. */
  readonly members: readonly GossipMember[];
  /** Remembered members that nobody has mentioned since the restart. */
  readonly missed: readonly RememberedMember[];
  readonly incarnation: Incarnation;
  /** Lifeguard's local health: 0 is healthy, awarenessMax - 1 the worst. */
  readonly healthScore: number;
  readonly time: LamportTime;
  readonly eventTime: LamportTime;
  readonly queryTime: LamportTime;
  readonly rumors: number;
  /** Rumors dropped from a full queue before they were sent as often as they should have been. */
  readonly rumorsEvicted: number;
  readonly streams: number;
  readonly dropped: Readonly<Partial<Record<DropReason, number>>>;
  readonly at: Instant;
}
