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
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)(ms|[smhd])$/.exec(text) ?? [];
  const ms = TIME_UNITS[unit];
  return ms === undefined ? parseCount(text) * bareMs : Math.round(Number(amount) * ms);
}

/** Bytes, or NaN. */
export function parseSize(text: string): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)([KMGT])i?B?$/i.exec(text) ?? [];
  const bytes = SIZE_UNITS[unit.toUpperCase()];
  return bytes === undefined
    ? parseCount(text.replace(/B$/i, ""))
    : Math.round(Number(amount) * bytes);
}
