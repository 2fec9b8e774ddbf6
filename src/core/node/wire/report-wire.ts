// What a member reports about itself to the others, as bytes (docs/internals/formats.md). It has codes and
// digests, never the text of an error.

import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import { isCount } from "../../base/ids.ts";
import { type MemberSetup, setupOf } from "../../base/member-setup.ts";
import { type Condition, isCondition } from "../../base/problems.ts";
import { beginHead, type RouteBytes, sealHead } from "./head.ts";

/** The values that a node was started with, by the names of its agent's settings. */
export type ReportedSettings = Readonly<Record<string, number>>;

export interface ReportMessage {
  readonly kind: "report";
  readonly conditions: readonly Condition[];
  readonly settings?: ReportedSettings;
  /** Only agents have one. It comes with the sender's clock. */
  readonly setup?: MemberSetup;
  readonly wallMs?: number;
}

export const REPORT = 24;

export function encodeReport(
  route: RouteBytes,
  { conditions, settings, setup, wallMs }: ReportMessage,
): Uint8Array[] {
  const json = encodeUtf8(JSON.stringify({ conditions, settings, setup, wallMs }));
  const { head, at } = beginHead(route, REPORT, json.length);
  head.set(json, at);
  return [sealHead(head)];
}

/** Null if it is malformed. Fields and codes of later releases are ignored. */
export function decodeReport(fields: Uint8Array): ReportMessage | null {
  try {
    const { conditions, settings, setup, wallMs } = JSON.parse(decodeUtf8(fields) ?? "") as Record<
      string,
      unknown
    >;
    if (!Array.isArray(conditions)) return null;
    const hasSetup = typeof setup === "object" && setup !== null && typeof wallMs === "number";
    return {
      kind: "report",
      conditions: conditions.filter(isCondition),
      ...(areSettings(settings) && { settings }),
      ...(hasSetup && { setup: setupOf(setup), wallMs }),
    };
  } catch {
    return null;
  }
}

function areSettings(json: unknown): json is ReportedSettings {
  return typeof json === "object" && json !== null && Object.values(json).every(isCount);
}
