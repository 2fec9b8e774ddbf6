// The two messages by which a member gets back entries whose files it has lost, as bytes
// (docs/internals/formats.md). When they are sent is decided in start-repair.ts.

import { type FrozenBytes, getU64, viewOf, writeU32, writeU64 } from "../../base/encoding/bytes.ts";
import { isCount, type LogIndex, type Offset, type Term, type WallMs } from "../../base/ids.ts";
import type { Entry, LogPoint } from "../../entries/entry.ts";
import { decodeFrame } from "../../log/format/frame.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export type RefillMessage =
  | {
      readonly kind: "entries-request";
      /** The entry before the wanted ones, and the last wanted one. */
      readonly after: LogIndex;
      readonly afterTerm: Term;
      readonly last: LogIndex;
    }
  | {
      readonly kind: "entries-reply";
      /** As in the request. */
      readonly after: LogIndex;
      /** In order; none when the sender cannot give them now. */
      readonly entries: readonly Entry[];
      /** Where the sender's log begins, when that is later. */
      readonly begins: LogPoint | null;
    };

const ENTRIES_REQUEST = 14;
const ENTRIES_REPLY = 15;
const REQUEST_FIELDS = 24;
const REPLY_FIELDS = 45;
const BEGINS = 1;

export function encodeRefill(route: RouteBytes, message: RefillMessage): Uint8Array[] {
  if (message.kind === "entries-request") {
    const { head, at } = beginHead(route, ENTRIES_REQUEST, REQUEST_FIELDS);
    writeU64(head, at, message.after);
    writeU64(head, at + 8, message.afterTerm);
    writeU64(head, at + 16, message.last);
    return [sealHead(head)];
  }
  const { after, entries, begins } = message;
  const { head, at } = beginHead(route, ENTRIES_REPLY, REPLY_FIELDS);
  writeU64(head, at, after);
  writeU32(head, at + 8, entries.length);
  if (begins !== null) {
    head[at + 12] = BEGINS;
    writeU64(head, at + 13, begins.index);
    writeU64(head, at + 21, begins.term);
    writeU64(head, at + 29, begins.endOffset);
    writeU64(head, at + 37, begins.timestamp);
  }
  return [sealHead(head), ...entries.map(({ frame }) => frame)];
}

export function isRefillType(type: number): boolean {
  return type === ENTRIES_REQUEST || type === ENTRIES_REPLY;
}

/** The message; null when it is malformed. Its entries are views of `bytes`. */
export function decodeRefill(
  type: number,
  fields: DataView,
  bytes: FrozenBytes,
  headLength: number,
  bodyBytesMax: number,
): RefillMessage | null {
  if (type === ENTRIES_REQUEST) return decodeRequest(fields, bytes.length === headLength);
  if (fields.byteLength !== REPLY_FIELDS) return null;
  const after = getU64(fields, 0) as LogIndex;
  const begins = decodePlace(fields);
  if (!isCount(after) || begins === undefined) return null;
  const entries: Entry[] = [];
  const view = viewOf(bytes);
  let end = headLength;
  for (let left = fields.getUint32(8); left > 0; left--) {
    const decoded = decodeFrame(bytes, end, { bodyBytesMax }, view);
    if (decoded.kind !== "entry") return null;
    entries.push(decoded.entry);
    end += decoded.entry.frame.length;
  }
  return end === bytes.length ? { kind: "entries-reply", after, entries, begins } : null;
}

function decodeRequest(fields: DataView, isAll: boolean): RefillMessage | null {
  if (fields.byteLength !== REQUEST_FIELDS || !isAll) return null;
  const [after, afterTerm, last] = [0, 8, 16].map((at) => getU64(fields, at));
  if (!isCount(after) || !isCount(afterTerm) || !isCount(last) || last <= after) return null;
  const kind = "entries-request";
  return { kind, after: after as LogIndex, afterTerm: afterTerm as Term, last: last as LogIndex };
}

/** Where the sender's log begins; null when it does not say, undefined when it is malformed. */
function decodePlace(fields: DataView): LogPoint | null | undefined {
  if (fields.getUint8(12) !== BEGINS) return null;
  const [index, term, endOffset, timestamp] = [13, 21, 29, 37].map((at) => getU64(fields, at));
  if (!isCount(index) || !isCount(term) || !isCount(endOffset) || !isCount(timestamp)) {
    return undefined;
  }
  return {
    index: index as LogIndex,
    term: term as Term,
    endOffset: endOffset as Offset,
    timestamp: timestamp as WallMs,
  };
}
