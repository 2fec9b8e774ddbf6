// Requests of members of consumer groups, and the answers. src/core/groups decides about them.
//
// There are two kinds of groups. The server assigns the partitions of Cairn's clients and of Kafka's
// consumer protocol. Clients of Kafka's classic protocol choose one member that assigns them, and the
// server passes on what that member says. A group is of the kind of its first member, until it is
// empty.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import type { WorkerCondition } from "../base/group-stalls.ts";
import type { PartitionId } from "../base/ids.ts";
import type { ConsumerDetails, MemberProtocol, ProtocolOffer } from "../entries/groups.ts";

export interface Timeouts {
  /** A member that was silent for this long is removed. */
  readonly sessionTimeoutMs: number;
  /** A member that takes longer to give up partitions, or to join again, is removed. */
  readonly rebalanceTimeoutMs: number;
}

interface FromMember {
  readonly group: string;
  readonly member: string;
  /** The name of a static member; null for a dynamic one. */
  readonly instance: string | null;
}

/**
 * Becomes a member, or changes its topics. The client draws a new random id each time it joins, and
 * keeps it when it repeats the request.
 */
export interface JoinRequest extends FromMember, Timeouts {
  readonly kind: "join";
  readonly topics: readonly string[];
}

/**
 * Says that a member is alive. The answer says what the member owns. It waits until something has
 * changed, or `waitMs` have passed.
 */
export interface GroupHeartbeat extends FromMember {
  readonly kind: "heartbeat";
  /** The generation and version of the last answer. */
  readonly generation: number;
  readonly version: number;
  /** The partitions of `givesUp` in the last answer that the member does not work on any more. */
  readonly released: readonly PartitionId[];
  readonly waitMs: number;
  readonly report?: WorkerCondition | undefined;
}

/**
 * Kafka's ConsumerGroupHeartbeat (KIP-848). Null means unchanged. The client does not repeat what was
 * answered, so the answer waits until the log has what the request changes.
 */
export interface ConsumerHeartbeatRequest extends FromMember {
  readonly kind: "consumer-heartbeat";
  /** The generation of the last answer; 0 to join; "away" when a static member stops. */
  readonly epoch: number | "away";
  readonly clientId: string;
  readonly host: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number | null;
  readonly names: readonly string[] | null;
  readonly pattern: string | null;
  /** The topics that match its pattern. The machine runs no regular expression. */
  readonly matched: readonly string[] | null;
  readonly wantsRanges: boolean | null;
  /** The partitions that the client works on. */
  readonly owned: readonly PartitionId[] | null;
}

/** Any kind of member leaves. A static member may be named by its instance only. */
export interface GroupLeave extends FromMember {
  readonly kind: "leave";
  readonly report?: WorkerCondition | undefined;
}

/** Kafka's JoinGroup. The answer waits until all members have joined. */
export interface ClassicJoinRequest extends FromMember, Timeouts {
  readonly kind: "classic-join";
  /** `member` is empty if the client has no id yet. Then it gets this one. */
  readonly newMember: string;
  /** The client must join a second time with its id, so that a repeated request adds no member. */
  readonly isIdRequired: boolean;
  /** For descriptions of the group. */
  readonly clientId?: string;
  readonly host?: string;
  readonly protocolType: string;
  /** The preferred one first. */
  readonly protocols: readonly ProtocolOffer[];
}

/** Kafka's SyncGroup. The answer waits until the first member has assigned the partitions. */
export interface ClassicSyncRequest extends FromMember {
  readonly kind: "classic-sync";
  readonly generation: number;
  /** What the member takes for the group's protocol, as far as it says. */
  readonly protocolType?: string | null;
  readonly protocolName?: string | null;
  /** From the member that assigns; empty from all others. */
  readonly assignments: ReadonlyMap<string, FrozenBytes>;
}

/** Kafka's Heartbeat. */
export interface ClassicHeartbeatRequest extends FromMember {
  readonly kind: "classic-heartbeat";
  readonly generation: number;
}

export type ClassicRequest = ClassicJoinRequest | ClassicSyncRequest | ClassicHeartbeatRequest;
export type GroupRequest =
  JoinRequest | GroupHeartbeat | ConsumerHeartbeatRequest | GroupLeave | ClassicRequest;

/** What a member owns. */
export interface Assigned {
  readonly kind: "assigned";
  readonly generation: number;
  /**
   * The first generation to which the member belongs. If it differs from the last answer's, the
   * member was removed meanwhile, and others may have owned its partitions. Null: not in one yet.
   */
  readonly since: number | null;
  readonly version: number;
  /** Ascending. */
  readonly partitions: readonly PartitionId[];
  /**
   * Those of `partitions` that others wait for. The member ends its work on them, commits, and then
   * releases them.
   */
  readonly givesUp: readonly PartitionId[];
  /** For Kafka's consumer protocol. While the group `isMoving`, the client should ask again soon. */
  readonly consumer?: Subscription & { readonly isMoving: boolean };
}

export interface Subscription extends ConsumerDetails {
  readonly topics: readonly string[];
}

export interface JoinedMember {
  readonly id: string;
  readonly instance: string | null;
  readonly metadata: FrozenBytes;
}

export type GroupAnswer =
  | Assigned
  | { readonly kind: "left" }
  /** Join again with this id. */
  | { readonly kind: "id-required"; readonly member: string }
  | {
      readonly kind: "joined";
      readonly generation: number;
      readonly protocol: MemberProtocol;
      readonly member: string;
      /** The member that assigns partitions. */
      readonly leader: string;
      /** For the leader only; empty for the others. */
      readonly members: readonly JoinedMember[];
      /** The former id of a static leader that has restarted. It must not assign again. */
      readonly formerLeader?: string;
    }
  | {
      readonly kind: "synced";
      readonly protocol: MemberProtocol;
      readonly assignment: FrozenBytes;
    }
  | { readonly kind: "alive" }
  | { readonly kind: "refused"; readonly fault: Fault };

/** A group with members, for `cairn groups describe` and Kafka's DescribeGroups. */
export interface DescribedGroup {
  readonly generation: number;
  /**
   * "stable": each partition is with its owner. "moving": members have to give up partitions, or to
   * join again. "assigning": the first member has to assign the partitions.
   */
  readonly state: "stable" | "moving" | "assigning";
  /** Null if the server assigns partitions. */
  readonly protocol: MemberProtocol | null;
  readonly members: readonly {
    readonly id: string;
    readonly instance: string | null;
    /** What it owns; empty if members assign partitions. */
    readonly partitions: readonly PartitionId[];
    /** If the server assigns partitions: what it will own once they have moved. */
    readonly target?: readonly PartitionId[];
    readonly consumer?: ConsumerDetails;
    readonly clientId?: string;
    readonly host?: string;
    /** What a client of the protocol has sent and got; empty if the server assigns partitions. */
    readonly metadata: FrozenBytes;
    readonly assignment: FrozenBytes;
  }[];
}

/** Whether a request can add a member, and so create its group. */
export function isJoin(request: GroupRequest): boolean {
  if (request.kind === "consumer-heartbeat") return request.epoch === 0;
  return request.kind === "join" || request.kind === "classic-join";
}
