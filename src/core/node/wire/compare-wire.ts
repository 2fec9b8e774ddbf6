// The messages by which the leader has a voter compare an offloaded object with its own frames, as
// bytes (docs/internals/formats.md). What they are for is in src/core/node/offload/comparison.ts.

import {
  count,
  decode,
  encode,
  nullable,
  record,
  text,
  union,
} from "../../base/encoding/layout.ts";
import type { LogIndex } from "../../base/ids.ts";
import { OBJECT_FIELDS, type StoredObject } from "../../entries/offload.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export type CompareMessage =
  /** The entries up to `commitIndex` have the object's records and their outcomes. */
  | {
      readonly kind: "request";
      readonly id: string;
      readonly commitIndex: LogIndex;
      readonly object: StoredObject;
    }
  | { readonly kind: "working"; readonly id: string }
  /** `problem` is null if the object is right. */
  | { readonly kind: "outcome"; readonly id: string; readonly problem: string | null };

export const COMPARE = 21;
/** A store's error may quote a whole page, and a head has room for 64 KiB. */
const PROBLEM_LENGTH_MAX = 1000;

const MESSAGE = union<CompareMessage>({
  request: { id: text, commitIndex: count(), object: record<StoredObject>(OBJECT_FIELDS) },
  working: { id: text },
  outcome: { id: text, problem: nullable(text) },
});

export function encodeCompare(route: RouteBytes, message: CompareMessage): Uint8Array[] {
  const problem = message.kind === "outcome" && message.problem?.slice(0, PROBLEM_LENGTH_MAX);
  const fields = encode(MESSAGE, problem ? { kind: "outcome", id: message.id, problem } : message);
  const { head, at } = beginHead(route, COMPARE, fields.length);
  head.set(fields, at);
  return [sealHead(head)];
}

/** The message; null when it is malformed. */
export function decodeCompare(fields: Uint8Array): CompareMessage | null {
  return decode(MESSAGE, fields);
}
