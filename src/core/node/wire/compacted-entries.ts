// Tells whether a message of a peer has an entry from which the peer has removed records. The peer
// may have done that because of entries that a backup of this node does not include.

import type { EntryHead } from "../../entries/entry.ts";
import { decodeHead, FRAME_LIMITS } from "../../log/format/frame.ts";
import type { PeerPayload } from "./wire.ts";

const isCompacted = (entry: EntryHead): boolean => entry.isCompacted === true;

export function hasCompactedEntry(payload: PeerPayload): boolean {
  if (payload.kind !== "raft" && payload.kind !== "refill" && payload.kind !== "frame")
    return false;
  const { message } = payload;
  if (message.kind === "append-request" || message.kind === "entries-reply") {
    return message.entries.some(isCompacted);
  }
  if (message.kind !== "frame-reply" || typeof message.frame === "string") return false;
  const decoded = decodeHead(message.frame, 0, FRAME_LIMITS);
  return decoded.kind === "head" && isCompacted(decoded.head);
}
