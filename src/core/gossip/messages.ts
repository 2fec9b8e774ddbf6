// The messages between members: memberlist's, sent in packets and on streams, and Serf's, carried
// inside them. Types and limits only; the codecs are in codec/. A decoder has checked every value
// of these types: names are UTF-8 of 1 to NAME_BYTES_MAX bytes, metas have at most META_BYTES_MAX
// bytes, and versions are plausible.

import type { Address } from "../base/address.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Brand, NodeId } from "../base/ids.ts";

/** Versions a member's claims about itself, 0 .. 2^32-1. Only that member raises it. */
export type Incarnation = Brand<number, "Incarnation">;

/** Serf's Lamport time, 0 .. 2^53-1. The wire format has 64 bits; larger values are malformed. */
export type LamportTime = Brand<number, "LamportTime">;

/** The protocol versions of a member: six bytes on the wire (`Vsn`), in this order. */
export interface Versions {
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly protocolCurrent: number;
  readonly delegateMin: number;
  readonly delegateMax: number;
  readonly delegateCurrent: number;
}

/** The versions that serf 0.9.4 sends: `01 05 02 02 05 05`. */
export const OUR_VERSIONS: Versions = {
  protocolMin: 1,
  protocolMax: 5,
  protocolCurrent: 2,
  delegateMin: 2,
  delegateMax: 5,
  delegateCurrent: 5,
};

/** Bytes of a member's meta, which holds its encoded tags. */
export const META_BYTES_MAX = 512;
/** Bytes of a name. Stock agents use the host name, which DNS keeps shorter than this. */
export const NAME_BYTES_MAX = 255;
/** Parts of one compound packet. With more, memberlist 0.2.2 loses the whole packet. */
export const COMPOUND_PARTS_MAX = 127;
/**
 * Packets are filled up to this size before they are compressed or given a checksum, as in
 * memberlist.
 */
export const PACKET_BYTES_TARGET = 1400;

export interface Ping {
  readonly kind: "ping";
  /** 0 .. 2^32-1. */
  readonly sequence: number;
  /** The member that is pinged; null when the sender does not name it. */
  readonly node: NodeId | null;
  /** Where to send the ack; null: to the packet's source address. */
  readonly source: Address | null;
  readonly sourceNode: NodeId | null;
}

/** Asks the receiver to ping `node` at `target` and to report the result. */
export interface IndirectPing {
  readonly kind: "indirect-ping";
  readonly sequence: number;
  readonly node: NodeId | null;
  readonly target: Address;
  /** The sender understands a nack. */
  readonly nack: boolean;
  readonly source: Address | null;
  readonly sourceNode: NodeId | null;
}

export interface Ack {
  readonly kind: "ack";
  readonly sequence: number;
  /** In a direct ack, the sender's coordinate (codec/coordinate.ts) or empty. */
  readonly payload: FrozenBytes;
}

export interface Nack {
  readonly kind: "nack";
  readonly sequence: number;
}

export interface Suspect {
  readonly kind: "suspect";
  readonly incarnation: Incarnation;
  readonly node: NodeId;
  /** The member that suspects; each name counts as one confirmation. */
  readonly from: NodeId;
}

export interface Alive {
  readonly kind: "alive";
  readonly incarnation: Incarnation;
  readonly node: NodeId;
  readonly address: Address;
  /** Encoded tags (codec/tags.ts). Tags have changed when these bytes have. */
  readonly meta: FrozenBytes;
  readonly versions: Versions;
}

/** A member has left when `from` is its own name, and has failed otherwise. */
export interface Dead {
  readonly kind: "dead";
  readonly incarnation: Incarnation;
  readonly node: NodeId;
  readonly from: NodeId;
}

export interface User {
  readonly kind: "user";
  readonly message: SerfMessage;
}

/** What a packet or a part of a compound packet can be. */
export type PacketMessage = Ping | IndirectPing | Ack | Nack | Suspect | Alive | Dead | User;

export type MemberState = "alive" | "suspect" | "dead" | "left";

/** One member in a push/pull. */
export interface NodeRecord {
  readonly node: NodeId;
  readonly address: Address;
  readonly incarnation: Incarnation;
  readonly meta: FrozenBytes;
  readonly state: MemberState;
  readonly versions: Versions;
}

/** The whole member table of one side; the other side replies with its own. */
export interface PushPull {
  readonly kind: "push-pull";
  /** Set when joining, not in the periodic exchange. */
  readonly join: boolean;
  readonly nodes: readonly NodeRecord[];
  /** Invalid records that the decoder left out. */
  readonly nodesDropped: number;
  /** Null when the sender included no Serf state or a malformed one. */
  readonly serf: SerfState | null;
}

/** Why the other side refused the stream. */
export interface StreamError {
  readonly kind: "error";
  readonly text: string;
}

/** The messages of a stream: one in each direction. */
export type StreamMessage = PushPull | Ping | Ack | StreamError;

export interface LeaveIntent {
  readonly kind: "leave-intent";
  readonly time: LamportTime;
  readonly node: NodeId;
  /** Erase the member instead of keeping it as left. */
  readonly prune: boolean;
}

export interface JoinIntent {
  readonly kind: "join-intent";
  readonly time: LamportTime;
  readonly node: NodeId;
}

/** Serf's part of a push/pull. */
export interface SerfState {
  readonly kind: "state";
  readonly time: LamportTime;
  /** In the order of the wire; the sender sorts it by name. */
  readonly statusTimes: ReadonlyMap<NodeId, LamportTime>;
  readonly left: readonly NodeId[];
  readonly eventTime: LamportTime;
  /** A ring of slots by time; null for an empty slot. */
  readonly events: readonly (EventSlot | null)[];
  readonly queryTime: LamportTime;
}

export interface EventSlot {
  readonly time: LamportTime;
  readonly events: readonly { readonly name: string; readonly payload: FrozenBytes }[];
}

export interface UserEventMessage {
  readonly kind: "user-event";
  readonly time: LamportTime;
  readonly name: string;
  readonly payload: FrozenBytes;
  /** Receivers may deliver only the latest of several events with this name. */
  readonly coalesce: boolean;
}

/** Bits of `flags` in queries and their responses. */
export const QUERY_ACK = 1;
export const QUERY_NO_BROADCAST = 2;

/** Selects the members that a query is for; all filters must match. */
export type QueryFilter =
  /** Members with one of these names. */
  | { readonly kind: "nodes"; readonly nodes: readonly NodeId[] }
  /**
   * Members whose tag matches the expression (RE2) anywhere in its value; a missing tag is empty.
   */
  | { readonly kind: "tag"; readonly tag: string; readonly expression: string };

export interface Query {
  readonly kind: "query";
  readonly time: LamportTime;
  readonly id: number;
  readonly name: string;
  readonly payload: FrozenBytes;
  /** Where to send answers. */
  readonly source: Address;
  readonly sourceNode: NodeId | null;
  /** Encoded; messaging/query-filters.ts decodes them. */
  readonly filters: readonly FrozenBytes[];
  readonly flags: number;
  readonly relayFactor: number;
  readonly timeoutNanos: number;
}

export interface QueryResponseMessage {
  readonly kind: "query-response";
  readonly time: LamportTime;
  readonly id: number;
  readonly from: NodeId;
  readonly flags: number;
  readonly payload: FrozenBytes;
}

/** Asks the receiver to forward a Serf message. */
export interface RelayMessage {
  readonly kind: "relay";
  readonly to: Address;
  /** IPv6 zone; otherwise empty. */
  readonly zone: string;
  readonly node: NodeId | null;
  readonly message: Exclude<SerfMessage, RelayMessage>;
}

export type SerfMessage =
  | LeaveIntent
  | JoinIntent
  | SerfState
  | UserEventMessage
  | Query
  | QueryResponseMessage
  | RelayMessage;
