// Makes users' text safe to show. Names, headers and errors may have characters that move the cursor,
// begin a forged line or reorder their neighbours. All output for people passes through here.

/** Control characters, bidirectional controls, line separators, and spaces without width. */
export const UNSAFE_CHARACTER: RegExp = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\u200b\u2060\ufeff]/u;

const ALL_UNSAFE = new RegExp(UNSAFE_CHARACTER, "gu");
const ALL_BUT_LAYOUT = new RegExp(`(?![\\t\\n]|\\r\\n)${UNSAFE_CHARACTER.source}`, "gu");
const SHORT_ESCAPES: Readonly<Record<string, string>> = { "\t": "\\t", "\n": "\\n", "\r": "\\r" };

/**
 * Replaces unsafe characters by escapes such as `\n` and `\u001b`, so the text stays on one line.
 * These are JSON's escapes, so a line of JSON keeps its exact meaning.
 */
export function visible(text: string): string {
  return text.replace(ALL_UNSAFE, escapeCharacter);
}

/** Like `visible`, but keeps tabs and line ends. For a text that has lines of its own, such as a record's value. */
export function visibleLines(text: string): string {
  return text.replace(ALL_BUT_LAYOUT, escapeCharacter);
}

function escapeCharacter(character: string): string {
  return SHORT_ESCAPES[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
