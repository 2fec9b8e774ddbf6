// Words of the commands that a program prints for its user.

import { encodeUtf8 } from "./utf8.ts";
import { UNSAFE_CHARACTER } from "./visible-text.ts";

const ESCAPED = new RegExp(`['\\\\]|${UNSAFE_CHARACTER.source}`, "gu");

/**
 * Quotes a word for the shell if necessary. A word with characters that cannot be shown gets the form
 * `$'a\033b'`, which has no inner apostrophe, so it is one word even for a shell that lacks this form.
 */
export function quoted(word: string): string {
  if (/^[\w./:,@+-][\w./:,=@+-]*$/.test(word)) return word;
  if (UNSAFE_CHARACTER.test(word)) return `$'${word.replace(ESCAPED, escapeInOctal)}'`;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

function escapeInOctal(character: string): string {
  const bytes = [...encodeUtf8(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}
