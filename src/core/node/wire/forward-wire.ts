// A change or a batch that a follower passes to the leader, and the leader's answer (forwarding.ts).
// Changes and answers are JSON, as the change is in the log. The body of a batch follows the head.

import { crc32c } from "../../base/encoding/crc32c.ts";
import { count, decode, encode, flag, nullable, record, text } from "../../base/encoding/layout.ts";
import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { decodeAccessChange, encodeAccessChange } from "../../entries/access.ts";
import { settingChangesOf } from "../../entries/cluster-settings.ts";
import type { Control } from "../../entries/entry.ts";
import { type Idempotency, KEY_HASH } from "../../entries/idempotency.ts";
import { type TopicChange, topicChangeOf } from "../../entries/topics.ts";
import type { Answer } from "../../ports/client-requests.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

type Change = TopicChange | Extract<Control, { kind: "settings" | "access" }>;

/** Uncompressed records without a producer or a condition. */
export interface ForwardedBatch {
  readonly id: string;
  readonly topic: string;
  /** The topic's id; null for whichever topic has the name. */
  readonly topicId: number | null;
  readonly partition: number;
  readonly count: number;
  readonly recordBytes: number;
  readonly isKeyed: boolean;
  readonly isLarge: boolean;
  readonly bodyCrc: number;
  readonly idempotency: Idempotency | null;
  readonly keysNeeded: number;
}

export type ForwardMessage =
  | { readonly kind: "forward-records"; readonly batch: ForwardedBatch; readonly body: Uint8Array }
  | { readonly kind: "forward-request"; readonly id: string; readonly change: Change }
  | { readonly kind: "forward-reply"; readonly id: string; readonly answer: Answer };

export const FORWARD = 19;
export const FORWARD_RECORDS = 25;
const ID_LENGTH_MAX = 64;

const BATCH = record<ForwardedBatch>({
  id: text,
  topic: text,
  topicId: nullable(count()),
  partition: count(),
  count: count(),
  recordBytes: count(),
  isKeyed: flag,
  isLarge: flag,
  bodyCrc: count(),
  idempotency: nullable(
    record<Idempotency>({ keyHash: KEY_HASH, digest: count(), partitions: count() }),
  ),
  keysNeeded: count(),
});

export function isForwardType(type: number | undefined): boolean {
  return type === FORWARD || type === FORWARD_RECORDS;
}

export function encodeForward(route: RouteBytes, message: ForwardMessage): Uint8Array[] {
  const isBatch = message.kind === "forward-records";
  const fields = isBatch ? encode(BATCH, message.batch) : encodeUtf8(JSON.stringify(message));
  const { head, at } = beginHead(route, isBatch ? FORWARD_RECORDS : FORWARD, fields.length);
  head.set(fields, at);
  return isBatch ? [sealHead(head), message.body] : [sealHead(head)];
}

/** The message; null when it is malformed. */
export function decodeForwardedRecords(
  fields: Uint8Array,
  body: Uint8Array,
): ForwardMessage | null {
  const batch = decode(BATCH, fields);
  if (batch === null || batch.id.length > ID_LENGTH_MAX || batch.count > body.length) return null;
  return batch.bodyCrc === crc32c(body) ? { kind: "forward-records", batch, body } : null;
}

/** The message; null when it is malformed. */
export function decodeForward(fields: Uint8Array): ForwardMessage | null {
  try {
    const { kind, id, change: json, answer } = JSON.parse(decodeUtf8(fields) ?? "");
    if (typeof id !== "string" || id.length > ID_LENGTH_MAX) return null;
    if (kind === "forward-request" && json?.kind === "access") {
      // The leader applies exactly what the other members will decode.
      const change = decodeAccessChange(encodeAccessChange(json.change));
      return change && { kind, id, change: { kind: "access", change } };
    }
    const changes = json?.kind === "settings" ? settingChangesOf(json.changes) : null;
    const change: Change | null = changes ? { kind: "settings", changes } : topicChangeOf(json);
    if (kind === "forward-request") return change && { kind, id, change };
    const isFault = answer.kind === "fault" && typeof answer.fault.code === "string";
    return kind === "forward-reply" && (isFault || answer.kind === "appended")
      ? { kind, id, answer }
      : null;
  } catch {
    return null;
  }
}
