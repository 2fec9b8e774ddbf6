// Dates as text for people, without the built-in Date: state machines must not use it, because it
// can also read the clock.

import type { WallMs } from "../ids.ts";

export const DAY_MS = 86_400_000;
/** Days from 0000-03-01 to 1970-01-01, and in 400 years. */
const DAYS_BEFORE_1970 = 719_468;
const DAYS_OF_ERA = 146_097;

/** ISO 8601 in UTC, to the second: 2026-12-24T10:05:00Z. */
export function utcText(wall: WallMs): string {
  const days = Math.floor(wall / DAY_MS);
  const seconds = Math.floor((wall - days * DAY_MS) / 1000);
  const time = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60];
  return `${dateText(days)}T${time.map(twoDigits).join(":")}Z`;
}

/** Formats a time to the millisecond: 2026-12-24T10:05:00.250Z. */
export function exactUtcText(wall: number): string {
  return `${utcText(wall as WallMs).slice(0, -1)}.${String(wall % 1000).padStart(3, "0")}Z`;
}

/**
 * Howard Hinnant's civil_from_days. Its years begin in March, so that a leap day is the last day.
 */
function dateText(daysSince1970: number): string {
  const days = daysSince1970 + DAYS_BEFORE_1970;
  const era = Math.floor(days / DAYS_OF_ERA);
  const dayOfEra = days - era * DAYS_OF_ERA;
  const leapDays =
    Math.floor(dayOfEra / 1460) - Math.floor(dayOfEra / 36_524) + Math.floor(dayOfEra / 146_096);
  const yearOfEra = Math.floor((dayOfEra - leapDays) / 365);
  const dayOfYear =
    dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100));
  const monthFromMarch = Math.floor((5 * dayOfYear + 2) / 153);
  const day = dayOfYear - Math.floor((153 * monthFromMarch + 2) / 5) + 1;
  const month = monthFromMarch < 10 ? monthFromMarch + 3 : monthFromMarch - 9;
  const year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0);
  return `${String(year).padStart(4, "0")}-${twoDigits(month)}-${twoDigits(day)}`;
}

function twoDigits(value: number): string {
  return String(value).padStart(2, "0");
}
