// The links of the console. The part after "#" says what the page shows, and has neither the token
// nor a relative time, so it means the same to another user of the cluster.

import type { RecordPlace, RecordQuery } from "./model.ts";

export type Screen = "topics" | "groups";

export interface Route {
  readonly screen: string;
  /** Empty for the cluster's screen. */
  readonly name: string;
  readonly query: RecordQuery;
}

const AGO_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export function routeOf(hash: string): Route {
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

/** Turns a time, or how long ago ("10m"), into UTC. Any other text is returned as it is. */
export function absolute(text: string): string {
  const [, amount, unit] = /^(\d{1,5})([smhd])$/.exec(text) ?? [];
  const agoMs = Number(amount) * AGO_MS[unit as keyof typeof AGO_MS];
  if (amount !== undefined) return new Date(Date.now() - agoMs).toISOString();
  if (!/^\d{4}-\d\d-\d\d/.test(text)) return text;
  // A time without a zone is local, like the displayed ones. A date alone would be read as UTC.
  const time = new Date(text.length === 10 ? `${text}T00:00` : text.replace(" ", "T"));
  return Number.isNaN(time.getTime()) ? text : time.toISOString();
}

/** In the browser's time zone, and in a form that `absolute` reads. */
export function timeText(ms: number): string {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime())
    ? `${ms}`
    : local.toISOString().replace("T", " ").slice(0, -1);
}
