// Checks that a frame has the same bytes after it is decoded and encoded again. A field that is
// lost or misread on the way does harm only in the rare situation that it is for.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { decodeUtf8Lossy } from "../../../src/core/base/encoding/utf8.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { encodeCompacted } from "../../../src/core/node/wire/compaction-wire.ts";
import { encodeCompare } from "../../../src/core/node/wire/compare-wire.ts";
import { encodeDigest } from "../../../src/core/node/wire/digest-wire.ts";
import { encodeForward } from "../../../src/core/node/wire/forward-wire.ts";
import { encodeFrame } from "../../../src/core/node/wire/frame-wire.ts";
import { RouteBytes } from "../../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../../src/core/node/wire/raft-wire.ts";
import { encodeRefill } from "../../../src/core/node/wire/refill-wire.ts";
import { encodeReport } from "../../../src/core/node/wire/report-wire.ts";
import { encodeSnapshot } from "../../../src/core/node/wire/snapshot-wire.ts";
import { encodeSpace } from "../../../src/core/node/wire/space-wire.ts";
import { encodeTransfer } from "../../../src/core/node/wire/transfer-wire.ts";
import { decodeMessage, encodeHello, type PeerMessage } from "../../../src/core/node/wire/wire.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { difference } from "../state/replayed-state.ts";

/** PERF: the first frames of each shape are checked, and then one in so many. */
const FIRST_FRAMES = 6;
const FRAMES_A_CHECK = 61;

export class WireCopies extends Checker {
  /** By shape. */
  readonly #counts = new Map<number, number>();

  frameSent(
    { name }: Computer,
    to: NodeId,
    _lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    const shape = shapeOf(frame, message);
    const count = this.#counts.get(shape) ?? 0;
    this.#counts.set(shape, count + 1);
    if (count >= FIRST_FRAMES && count % FRAMES_A_CHECK !== 0) return;
    const decoded = decodeMessage(frame, frame.length + this.stage.plan.options.batchBytesMax);
    const wrong = decoded.kind === "malformed" ? decoded.what : findDifference(frame, decoded);
    if (wrong === null) return;
    const facts = [`${name} sends ${to} a frame of type ${frame[1]}`, `it is misread: ${wrong}`];
    this.stage.report({ property: "wire-faithful", facts, at: this.stage.now, node: name });
  }
}

/** The type, the length of the head, and the optional fields that do not change that length. */
function shapeOf(frame: FrozenBytes, message: RaftMessage | null): number {
  const isReply = message?.kind === "append-reply";
  const isRefusal = isReply && message.conflict !== null;
  const waits = isReply && message.waitingIndex !== undefined;
  return (
    (frame[1] ?? 0) | ((frame[3] ?? 0) << 8) | (Number(isRefusal) << 16) | (Number(waits) << 17)
  );
}

/** The checksum of the head comes before this byte, and would hide where the frames differ. */
const AFTER_CHECKSUM = 8;

function findDifference(frame: FrozenBytes, decoded: PeerMessage): string | null {
  // The order of the keys in JSON means nothing.
  if (decoded.kind === "forward" && decoded.message.kind !== "forward-records") {
    const text = decodeUtf8Lossy(frame);
    return difference(decoded.message, JSON.parse(text.slice(text.indexOf('{"kind"'))), "message");
  }
  let at = 0;
  for (const part of encode(decoded))
    for (let nth = 0; nth < part.length; nth++, at++)
      if (part[nth] !== frame[at] && at >= AFTER_CHECKSUM) return `byte ${at} changes`;
  return at === frame.length ? null : `${frame.length} bytes become ${at}`;
}

function encode(decoded: PeerMessage): Uint8Array[] {
  const route = new RouteBytes(decoded.route);
  switch (decoded.kind) {
    case "hello":
      return encodeHello(route, decoded.hello);
    case "raft": {
      const { message } = decoded;
      const wallMs = message.kind === "append-reply" ? message.wallMs : undefined;
      return encodeRaft(route, message, undefined, wallMs);
    }
    case "forward":
      return encodeForward(route, decoded.message);
    case "snapshot":
      return encodeSnapshot(route, decoded.message);
    case "transfer":
      return encodeTransfer(route, decoded.message);
    case "digest":
      return encodeDigest(route, decoded.message);
    case "frame":
      return encodeFrame(route, decoded.message);
    case "refill":
      return encodeRefill(route, decoded.message);
    case "report":
      return encodeReport(route, decoded.message);
    case "space":
      return encodeSpace(route, decoded.message);
    case "compare":
      return encodeCompare(route, decoded.message);
    case "compacted":
      return encodeCompacted(route, decoded.message);
  }
}
