// Finds invisible characters, which copied text often contains. A name with one of them looks like
// another name, so settings and access rules refuse them.

/** Without joiners, which belong to emoji and to some scripts. */
const INVISIBLE = /[\p{Cc}\u00a0\u00ad\u200b\u200e\u200f\u2028-\u202e\u2060\ufeff]/u;

/** The first invisible character of a text, as `U+00A0`, or null. */
export function invisibleIn(text: string): string | null {
  const found = INVISIBLE.exec(text)?.[0];
  if (found === undefined) return null;
  return `U+${found.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`;
}
