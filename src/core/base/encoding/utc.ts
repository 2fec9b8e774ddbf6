// Dates as text for people.

export const DAY_MS = 86_400_000;

type DateClass = new (time: number | string) => { toJSON(): string | null; getTime(): number };

// biome-ignore lint/style/noRestrictedGlobals: Given a time, it reads no clock. The simulator replaces the global.
const DateOfTime: DateClass = Date;

/** ISO 8601 in UTC, to the second: 2026-12-24T10:05:00Z. */
export function utcText(wallMs: number): string {
  return exactUtcText(wallMs).replace(/\.\d+Z$/, "Z");
}

/** To the millisecond: 2026-12-24T10:05:00.250Z. A time beyond the calendar stays a number. */
export function exactUtcText(wallMs: number): string {
  return new DateOfTime(wallMs).toJSON() ?? String(wallMs);
}

/** Reads the text of `exactUtcText`. NaN if it is no time. */
export function parseUtcText(text: string): number {
  return new DateOfTime(text).getTime();
}

/** Reads a time that begins with a date, such as 2026-12-24. NaN if it is none, or there is no such day. */
export function parseDate(text: string): number {
  if (!/^(\d{4}|[+-]\d{6})-\d\d-\d\d(?!\d)/.test(text)) return Number.NaN;
  // Date takes February 30 for a day in March.
  const lateDay = /^[+-]?\d+-\d\d-(?:29|3\d)/.exec(text)?.[0];
  if (lateDay !== undefined && !exactUtcText(parseUtcText(lateDay)).startsWith(lateDay))
    return Number.NaN;
  return parseUtcText(text);
}
