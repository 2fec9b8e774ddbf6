// A place in a partition as people write it: an offset, a time, an age, `begin` or `end`.

import { parseDate } from "../../core/base/encoding/utc.ts";
import { CommandError, EXIT } from "../exit.ts";

/** Where to start or stop: an offset, a time, or an end of the log. */
export type PlaceInLog = number | Date | "begin" | "end";

const AGO_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Throws a CommandError for an invalid place. */
export function placeOf(text: string | undefined, nowMs: number, flag = "--from"): PlaceInLog {
  if (text === undefined || text === "begin" || text === "earliest") return "begin";
  if (text === "end" || text === "latest") return "end";
  const offset = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(offset)) return offset;
  const [, amount, unit] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  if (amount !== undefined) {
    return new Date(nowMs - Number(amount) * AGO_MS[unit as keyof typeof AGO_MS]);
  }
  const timeMs = parseDate(text);
  if (!Number.isNaN(timeMs)) return new Date(timeMs);
  const known = "an offset, `begin`, `end`, a time (2026-01-31T12:00Z) or how long ago (10m)";
  throw new CommandError(`${flag}: expected ${known}, got "${text}"`, EXIT.usage);
}

/** How far a record's timestamp may be ahead of its append. By default, Kafka's producers are refused beyond this. */
const AHEAD_MS_MAX = 3_600_000;

/** The earliest append of a record whose own time is `time` or later. */
export function earliestAppend(time: Date): Date {
  return new Date(Math.max(0, time.getTime() - AHEAD_MS_MAX));
}
