// The links of the console. The part after "#" says what the page shows, and has neither the token
// nor a relative time, so it means the same to another user of the cluster.

import type { RecordPlace, RecordQuery } from "./model.ts";

export type Screen = "topics" | "groups";

export interface ScreenRoute {
  readonly screen: string;
  /** Empty for the cluster's screen. */
  readonly name: string;
  readonly query: RecordQuery;
}

const AGO_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const TIME =
  /^(?=.)(?:(\d{4}-\d\d-\d\d)(?:[T ]|$))?(?:(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/;

export function routeOf(hash: string): ScreenRoute {
  const [, screen = "", name = "", query] = /^#\/(topics|groups)\/([^?]*)(.*)/.exec(hash) ?? [];
  const fields = [...new URLSearchParams(query)].filter(([, value]) => value !== "");
  return { screen, name: decoded(name), query: Object.fromEntries(fields) };
}

/** A link that was cut may end inside an escape. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export function linkTo(screen: Screen, name: string, query: RecordQuery = {}): string {
  const fields = Object.entries(query).filter(([, value]) => value);
  const text = `${new URLSearchParams(fields)}`.replace(/%2C|%3A/g, decodeURIComponent);
  return `#/${screen}/${encodeURIComponent(name)}${text && `?${text}`}`;
}

export function linkToRecord(topic: string, { partition, offset }: RecordPlace): string {
  return linkTo("topics", topic, { partition: `${partition}`, offset: `${offset}` });
}

/** Reads a time, a time of today, or how long ago ("10m"). NaN for any other text, and for a time that never was. */
export function parseTime(text: string): number {
  const [, amount, unit] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  if (amount !== undefined)
    return Date.now() - Number(amount) * AGO_MS[unit as keyof typeof AGO_MS];
  const [, day = timeText(Date.now()).slice(0, 10), typed = "00:00", zone = ""] = TIME.exec(
    text,
  ) ?? ["", ""];
  const clock = typed.replace(/^\d:/, "0$&");
  // A time without a zone is local, like the displayed ones.
  const ms = Date.parse(`${day}T${clock}${zone}`);
  // Date takes February 30 for a day in March, and moves a time that a change of clocks has skipped.
  const read =
    zone === "" ? timeText(ms) : new Date(`${day}T${clock}Z`).toJSON()?.replace("T", " ");
  return read?.startsWith(`${day} ${clock.slice(0, 5)}`) ? ms : Number.NaN;
}

/** Like `parseTime`, but throws an error that names the valid forms, which begin with `others`. */
export function requireTime(text: string, others: string): Date {
  const ms = parseTime(text);
  if (!Number.isNaN(ms)) return new Date(ms);
  const fault = TIME.test(text) ? `There is no such time as "${text}"` : `"${text}" is not a place`;
  throw new Error(
    `${fault}. Enter ${others}, 2026-01-31 12:00, 12:00 for today, or 10m for ten minutes ago.`,
  );
}

/** In the browser's time zone, and in a form that `parseTime` reads. */
export function timeText(ms: number): string {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime())
    ? `${ms}`
    : local.toISOString().replace("T", " ").slice(0, -1);
}

/** The hours, minutes and seconds of `timeText`. */
export function clockText(time: Date): string {
  return timeText(time.getTime()).slice(-12, -4);
}
