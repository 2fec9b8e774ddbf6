// What the simulated network knows of the frames between nodes of Cairn.

import { concat, type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import { peerIdentity } from "../../src/core/entries/cluster-members.ts";
import type { NodeHost } from "../../src/core/node/ports.ts";
import { RouteBytes } from "../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../src/core/node/wire/raft-wire.ts";
import { type DecodedMessage, decodeMessage, encodeHello } from "../../src/core/node/wire/wire.ts";
import type { Network } from "../../src/core/ports/network.ts";
import { keptFromIn, startOffsetIn } from "../../src/core/state/checkpoint.ts";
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

/** More entries than any run appends. */
const LOST_ENTRIES = 1_000_000;

/**
 * Makes a node's hellos look like those of a member that has diverged, because the others lost
 * committed entries. A real loss would end the run at the checkers of safety.
 */
export function withOverstatedCommits(network: Network): Network {
  return withForgedFrames(network, (sent) => {
    if (sent.kind !== "hello" || !sent.hello.clusterInfo?.reach) return null;
    const { lastIndex, lastTerm } = sent.hello.clusterInfo.reach;
    const index = (lastIndex + LOST_ENTRIES) as LogIndex;
    const reach = { commitIndex: index, lastIndex: index, lastTerm };
    const hello = { ...sent.hello, clusterInfo: { ...sent.hello.clusterInfo, reach } };
    return encodeHello(new RouteBytes(sent.route), hello);
  });
}

/**
 * Makes a leader announce its uncommitted trims to full members, which delete their files for them. That
 * gives the directories which core/node/repair/lost-trims.ts must repair.
 */
export function withEarlyTrims(network: Network, host: () => NodeHost | null): Network {
  return withForgedFrames(network, (sent) => {
    if (sent.kind !== "raft" || sent.message.kind !== "append-request") return null;
    const latest = sent.message.startOffset === undefined ? null : host()?.latestState();
    if (!latest) return null;
    const keptFrom = keptFromIn(latest.bytes);
    const afterCommitted = (host()?.status().commitIndex ?? 0) + 1;
    const kept = keptFrom !== null && { keptFrom: Math.min(keptFrom, afterCommitted) as LogIndex };
    const early = { ...sent.message, startOffset: startOffsetIn(latest.bytes), ...kept };
    return encodeRaft(new RouteBytes(sent.route), early);
  });
}

/** `forge` returns the parts of another frame, or null to leave this one as it is. */
function withForgedFrames(
  network: Network,
  forge: (sent: DecodedMessage) => Uint8Array[] | null,
): Network {
  return {
    dial: (...call) => network.dial(...call),
    close: (...call) => network.close(...call),
    attach: (inbox) => network.attach(inbox),
    send: (link, parts) =>
      network.send(link, forge(decodeMessage(freeze(concat(parts)), BODY_BYTES_MAX)) ?? parts),
  };
}
