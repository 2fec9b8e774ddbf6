// Packets and streams between gossip members. Packets may be lost, duplicated or reordered; streams
// are short connections that deliver bytes in order. src/adapters/gossip/gossip-sockets.ts
// implements them, and sim/world/sim-gossip-network.ts in simulations.

import type { Address } from "../base/address.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { StreamId } from "../base/ids.ts";

export interface GossipNetwork {
  /** Where this member receives packets and streams. */
  readonly address: Address;
  /** Sends one datagram; errors are not reported. */
  sendPacket(to: Address, bytes: FrozenBytes): void;
  /** Starts connecting. streamOpened or streamClosed follows, never inside this call. */
  dial(streamId: StreamId, to: Address): void;
  /** Ignored when the stream is not open. */
  write(streamId: StreamId, bytes: FrozenBytes): void;
  /**
   * Closes the stream after its pending writes, or cancels the dial; the inbox gets no more calls
   * for it. Ignored for an unknown stream.
   */
  closeStream(streamId: StreamId): void;
  attach(inbox: GossipInbox): void;
}

export interface GossipInbox {
  /** The id for an accepted stream: an even number, never used before. */
  nextStreamId(): StreamId;
  /** `from` may be forged. */
  packet(from: Address, bytes: FrozenBytes): void;
  streamOpened(streamId: StreamId, peer: Address, dialed: boolean): void;
  /**
   * `bytes` is never empty. False when there is no room: then the stream is closed on both sides,
   * and the inbox gets no more calls for it.
   */
  streamBytes(streamId: StreamId, bytes: FrozenBytes): boolean;
  /**
   * Follows all bytes: the peer has finished sending or the connection broke. A peer that only
   * finished sending still receives what is written in the same turn.
   */
  streamClosed(streamId: StreamId, why: string): void;
  /** The adapter dropped a packet to `peer` or a stream from it. */
  overflowed(peer: Address, what: "queue-full" | "too-many-streams"): void;
}
