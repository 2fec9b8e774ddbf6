// The two messages by which a member gets the frame of one corrupt entry from a peer, as bytes
// (docs/internals/formats.md). When they are sent is decided in entry-repair.ts.

import { type FrozenBytes, getU64, writeU64 } from "../../base/encoding/bytes.ts";
import { isCount, type LogIndex, type Term } from "../../base/ids.ts";
import { decodeFrame, FRAME_LIMITS } from "../../log/format/frame.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export type FrameMessage =
  | { readonly kind: "frame-request"; readonly index: LogIndex; readonly term: Term }
  | {
      readonly kind: "frame-reply";
      readonly index: LogIndex;
      readonly term: Term;
      /**
       * The frame as it is on disk. "later": not known to be committed here, or corrupt here, too.
       * "trimmed": the sender's log begins after it.
       */
      readonly frame: FrozenBytes | "later" | "trimmed";
    };

const FRAME_REQUEST = 12;
const FRAME_REPLY = 13;
const REQUEST_FIELDS = 16;
const REPLY_FIELDS = 17;
const LATER = 0;
const TRIMMED = 1;
const FOLLOWS = 2;

export function encodeFrame(route: RouteBytes, message: FrameMessage): Uint8Array[] {
  const isRequest = message.kind === "frame-request";
  const type = isRequest ? FRAME_REQUEST : FRAME_REPLY;
  const { head, at } = beginHead(route, type, isRequest ? REQUEST_FIELDS : REPLY_FIELDS);
  writeU64(head, at, message.index);
  writeU64(head, at + 8, message.term);
  if (isRequest) return [sealHead(head)];
  const { frame } = message;
  const isHere = typeof frame !== "string";
  head[at + 16] = isHere ? FOLLOWS : frame === "later" ? LATER : TRIMMED;
  return isHere ? [sealHead(head), frame] : [sealHead(head)];
}

export function isFrameType(type: number): boolean {
  return type === FRAME_REQUEST || type === FRAME_REPLY;
}

/** The message; null when it is malformed. Its frame is a view. */
export function decodeFrameMessage(
  type: number,
  fields: DataView,
  bytes: FrozenBytes,
  headLength: number,
): FrameMessage | null {
  const isRequest = type === FRAME_REQUEST;
  if (fields.byteLength !== (isRequest ? REQUEST_FIELDS : REPLY_FIELDS)) return null;
  const index = getU64(fields, 0) as LogIndex;
  const term = getU64(fields, 8) as Term;
  if (!isCount(index) || !isCount(term)) return null;
  const state = isRequest ? LATER : fields.getUint8(16);
  if (state > FOLLOWS || (state !== FOLLOWS && bytes.length !== headLength)) return null;
  if (isRequest) return { kind: "frame-request", index, term };
  const follows = bytes.subarray(headLength) as FrozenBytes;
  if (state === FOLLOWS && !isIntact(follows)) return null;
  const frame = state === FOLLOWS ? follows : state === LATER ? "later" : "trimmed";
  return { kind: "frame-reply", index, term, frame };
}

/** The checksum of the message's head does not cover the frame, so its own checksums must. */
function isIntact(frame: FrozenBytes): boolean {
  const decoded = decodeFrame(frame, 0, FRAME_LIMITS);
  return decoded.kind === "entry" && decoded.length === frame.length;
}
