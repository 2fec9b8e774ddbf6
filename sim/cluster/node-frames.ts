// What the simulated network knows of the frames between nodes of Cairn.

import type { FrozenBytes } from "../../src/base/encoding/bytes.ts";
import { peerIdentity } from "../../src/entries/cluster-members.ts";
import { decodeMessage } from "../../src/node/peers/wire/wire.ts";
import type { FrameForms } from "../world/sim-network.ts";

/** The sender has already limited the body; rules only read the head. */
const BODY_BYTES_MAX = 2 ** 30;

/** The kind of a frame, as rules name it. "malformed" if no node can read it. */
function kindOf(frame: FrozenBytes): string {
  const decoded = decodeMessage(frame, BODY_BYTES_MAX);
  if (decoded.kind !== "raft") return decoded.kind;
  const { message } = decoded;
  switch (message.kind) {
    case "vote-request":
    case "vote-reply":
      return message.preVote ? `pre-${message.kind}` : message.kind;
    case "append-request":
      return message.entries.length === 0 ? "heartbeat" : message.kind;
    default:
      return message.kind;
  }
}

export const NODE_FRAMES: FrameForms = { kindOf, identityOf: peerIdentity };
