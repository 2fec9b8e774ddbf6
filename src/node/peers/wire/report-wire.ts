// What a member reports about itself to the voters, as bytes (docs/formats.md). It has codes only,
// never the text of an error.

import { type Condition, isCondition } from "../../../base/conditions.ts";
import { decodeUtf8, encodeUtf8 } from "../../../base/encoding/utf8.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

export interface ReportMessage {
  readonly kind: "report";
  readonly conditions: readonly Condition[];
}

export const REPORT = 24;

export function encodeReport(route: RouteBytes, { conditions }: ReportMessage): Uint8Array[] {
  const json = encodeUtf8(JSON.stringify({ conditions }));
  const { head, at } = beginHead(route, REPORT, json.length);
  head.set(json, at);
  return [sealHead(head)];
}

/** Null if it is malformed. Fields and codes of later releases are ignored. */
export function decodeReport(fields: Uint8Array): ReportMessage | null {
  try {
    const { conditions } = JSON.parse(decodeUtf8(fields) ?? "") as { conditions: unknown };
    if (!Array.isArray(conditions)) return null;
    return { kind: "report", conditions: conditions.filter(isCondition) };
  } catch {
    return null;
  }
}
