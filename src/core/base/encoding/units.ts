// Times and sizes as people write them in settings and flags. Every size is a power of 1,024, whether
// it is spelt 64M, 64MB, 64Mi or 64MiB.

/** The largest first. */
export const TIME_UNITS: Readonly<Record<string, number>> = {
  d: 86_400_000,
  h: 3_600_000,
  m: 60_000,
  s: 1000,
  ms: 1,
};
/** These are read, but are not chosen for output. */
const OTHER_TIME_UNITS: Readonly<Record<string, number>> = { w: 7 * 86_400_000, min: 60_000 };
/** Up to this number, `m` may be meant as months. */
const MONTHS_MAX = 24;
export const SIZE_UNITS: Readonly<Record<string, number>> = {
  T: 1024 * (1 << 30),
  G: 1 << 30,
  M: 1 << 20,
  K: 1024,
};

/** NaN unless the text is only digits. */
export function parseCount(text: string): number {
  return /^\d+$/.test(text) ? Number(text) : Number.NaN;
}

/** Milliseconds, or NaN. A number without a unit is multiplied by `bareMs`. */
export function parseTime(text: string, bareMs = 1): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)(ms|min|[smhdw])$/.exec(text) ?? [];
  const ms = TIME_UNITS[unit] ?? OTHER_TIME_UNITS[unit];
  return ms === undefined ? parseCount(text) * bareMs : Math.round(Number(amount) * ms);
}

/**
 * Says what to write instead of a retention such as 6m; null for any other text. Some tools read that as
 * months, and taking it for minutes would delete the records.
 */
export function validateRetention(text: string): string | null {
  const count = Number(/^(\d+(?:\.\d+)?)m$/.exec(text)?.[1]);
  if (!(count > 0 && count <= MONTHS_MAX)) return null;
  return `expected ${count}min for minutes, or ${Math.round(30 * count)}d for months`;
}

/** Writes a time in the largest unit that divides it, in a form that is also valid as a retention. */
export function formatTime(ms: number): string {
  const [unit, size] = Object.entries(TIME_UNITS).find(([, one]) => ms % one === 0) ?? ["ms", 1];
  const text = `${ms / size}${unit}`;
  return validateRetention(text) === null ? text : `${text}in`;
}

/** Bytes, or NaN. */
export function parseSize(text: string): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)([KMGT])i?B?$/i.exec(text) ?? [];
  const bytes = SIZE_UNITS[unit.toUpperCase()];
  return bytes === undefined
    ? parseCount(text.replace(/B$/i, ""))
    : Math.round(Number(amount) * bytes);
}
