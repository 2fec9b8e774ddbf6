// Decides whether a record has the text that a user searches for.

import type { TopicRecord } from "../client/client.ts";
import { bufferOf, isBinary } from "./record-text.ts";

export type RecordTest = (record: TopicRecord) => boolean;

/** JSON's escapes for characters that may also stand as they are, and an escaped backslash. */
const ESCAPES = /\\(?:u[\da-f]{4}|[\\/])/gi;
/** Setting this bit makes an ASCII letter lower case, and leaves a digit as it is. */
const LOWER = 0x20;
/** PERF: beyond this size, a copy and a native search are quicker than a loop. */
const LOOP_BYTES_MAX = 512;

/**
 * Finds a text as it is displayed or as it is stored. Case does not matter, nor do JSON's escapes, nor
 * the white space that displaying JSON adds or removes. A header is searched as "name: value".
 */
export function searchFor(text: string): RecordTest {
  if (text.trim() === "") return () => true;
  const [pattern, plainPattern] = [compile(text), compile(unescaped(text))];
  const hasEscapes = pattern.source !== plainPattern.source;
  const matches = (stored: string) =>
    pattern.test(stored) ||
    ((hasEscapes || stored.includes("\\")) && plainPattern.test(unescaped(stored)));
  const mayBeHex = /^(.*:)?\s*[\da-f]+\s*$/is.test(text);
  // PERF: decoding costs most, so only bytes that have the text's longest word are decoded.
  const word = findLongestWord(text);
  const hasWord = sieveFor(word);
  const has = (bytes: Uint8Array, label = "") =>
    ((hasWord(bytes) || (label !== "" && label.toLowerCase().includes(word))) &&
      matches(label + bufferOf(bytes).toString())) ||
    (mayBeHex && isBinary(bytes) && pattern.test(label + bufferOf(bytes).toString("hex")));
  return ({ key, value, isNull, headers }) =>
    (isNull === true ? pattern.test("null") : has(value)) ||
    (key !== undefined && has(key)) ||
    headers?.some(({ name, value, isNull }) => has(value, `${name}: ${isNull ? "null" : ""}`)) ===
      true;
}

function compile(text: string): RegExp {
  const words = text.match(/[{}[\],:]|[^\s{}[\],:]+/g) ?? [text];
  const isMark = (word = "") => /^[{}[\],:]$/.test(word);
  const parts = words.map((word, at) => {
    const gap = at === 0 ? "" : isMark(word) || isMark(words[at - 1]) ? "\\s*" : "\\s+";
    return gap + RegExp.escape(word);
  });
  return new RegExp(parts.join(""), "i");
}

/**
 * Decodes JSON's escapes. Escaped ASCII letters and digits, which no encoder writes, stay, so that no
 * new word arises.
 */
function unescaped(text: string): string {
  return text.replace(ESCAPES, (escaped) => {
    if (escaped.length === 2) return escaped === "\\/" ? "/" : escaped;
    const character = String.fromCharCode(Number.parseInt(escaped.slice(2), 16));
    return /[\da-z]/i.test(character) ? escaped : character;
  });
}

/** The longest run of ASCII letters and digits, in lower case. Every match has it. */
function findLongestWord(text: string): string {
  const words = text.replace(ESCAPES, " ").match(/[\da-z]+/gi) ?? [];
  return words.reduce((best, word) => (word.length > best.length ? word : best), "").toLowerCase();
}

/**
 * Returns a case-insensitive Horspool search, which Buffer lacks. It is only a prefilter: a control
 * character may match a digit.
 */
function sieveFor(word: string): (bytes: Uint8Array) => boolean {
  if (word === "") return () => true;
  const wanted = Buffer.from(word);
  const last = wanted.length - 1;
  const steps = new Int32Array(256).fill(wanted.length);
  for (const [at, byte] of wanted.subarray(0, last).entries()) steps[byte] = last - at;
  const pattern = new RegExp(word, "i");
  return (bytes) => {
    if (bytes.length > LOOP_BYTES_MAX) return pattern.test(bufferOf(bytes).toString("latin1"));
    for (
      let end = last;
      end < bytes.length;
      end += steps[(bytes[end] as number) | LOWER] as number
    ) {
      let back = 0;
      while (((bytes[end - back] as number) | LOWER) === wanted[last - back])
        if (++back > last) return true;
    }
    return false;
  };
}
