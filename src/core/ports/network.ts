// Connections between nodes ("links"). They carry frames, which may be lost, repeated, delayed and
// reordered. After the hello, which goes both ways, frames go only from the node that dialed to the
// one that accepted. The adapter is src/adapters/peers/peer-links.ts; the simulator has
// sim/world/sim-network.ts.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { LinkId, NodeId } from "../base/ids.ts";

/** Entries use a link of their own, so that votes, heartbeats and replies never wait for them. */
export type Lane = "control" | "bulk";

export interface Network {
  /** Connects. linkOpened or linkClosed follows. */
  dial(link: LinkId, peer: NodeId, address: string, lane: Lane): void;
  /**
   * Sends the parts as one frame. Returns false, and sends nothing, if the link's buffer is full or
   * the link is closed. The parts must not be written to any more.
   */
  send(link: LinkId, parts: readonly Uint8Array[]): boolean;
  /** No linkClosed follows. */
  close(link: LinkId, why: string): void;
  attach(inbox: NetworkInbox): void;
}

export interface NetworkInbox {
  /** The id for an accepted link. */
  nextLinkId(): LinkId;
  /**
   * `identity` has the names in the peer's verified certificate: `CN=...`, then its DNS names. It
   * is null if the transport does not authenticate. `dialed` is false for an accepted link.
   */
  linkOpened(
    link: LinkId,
    dialed: boolean,
    identity: readonly string[] | null,
    /** The host:port of the other end of an accepted link, for people. */
    remote?: string,
  ): void;
  /** Returns false if there is no room. The adapter then offers the frame again later. */
  linkFrame(link: LinkId, frame: FrozenBytes): boolean;
  linkClosed(link: LinkId, why: string): void;
}
