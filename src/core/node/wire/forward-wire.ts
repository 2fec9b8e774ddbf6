// A change that a follower passes to the leader, and the leader's answer (forwarding.ts).
// They are rare, so their fields are JSON, as the change is in the log.

import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { decodeAccessChange, encodeAccessChange } from "../../entries/access.ts";
import { settingChangesOf } from "../../entries/cluster-settings.ts";
import type { Control } from "../../entries/entry.ts";
import { type TopicChange, topicChangeOf } from "../../entries/topics.ts";
import type { Answer } from "../../ports/client-requests.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

type Change = TopicChange | Extract<Control, { kind: "settings" | "access" }>;

export type ForwardMessage =
  | { readonly kind: "forward-request"; readonly id: string; readonly change: Change }
  | { readonly kind: "forward-reply"; readonly id: string; readonly answer: Answer };

export const FORWARD = 19;
const ID_LENGTH_MAX = 64;

export function encodeForward(route: RouteBytes, message: ForwardMessage): Uint8Array[] {
  const fields = encodeUtf8(JSON.stringify(message));
  const { head, at } = beginHead(route, FORWARD, fields.length);
  head.set(fields, at);
  return [sealHead(head)];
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
