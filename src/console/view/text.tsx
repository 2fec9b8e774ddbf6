// Shows users' text so that it can neither hide a character nor reorder what stands around it.

import type { VNode } from "preact";

/** The characters that the commands escape, too: see src/core/base/encoding/visible-text.ts. */
const UNSAFE = String.raw`[\p{Cc}\p{Bidi_Control}\u2028\u2029\u200b\u2060\ufeff]`;
const RIGHT_TO_LEFT = String.raw`[[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]--${UNSAFE}]`;
/**
 * Matches a run of right-to-left words. It ends at a quote or a bare comma, so the items of a list keep
 * their order.
 */
const PHRASE = String.raw`${RIGHT_TO_LEFT}(?:(?:[\u200c\u200d]|[,.!?:;]? +)?${RIGHT_TO_LEFT}){0,1000}`;
const SPECIAL = new RegExp(`(${UNSAFE}{1,1000}|${PHRASE})`, "v");
const SPECIAL_IN_LINES = new RegExp(
  String.raw`((?:(?![\t\n]|\r\n)${UNSAFE}){1,1000}|${PHRASE})`,
  "v",
);
const IS_UNSAFE = new RegExp(`^${UNSAFE}`, "v");

/** With `hasLines`, tabs and line ends stay as they are. */
export function Text({ text, hasLines = false }: { text: string; hasLines?: boolean }): VNode {
  const parts = text.split(hasLines ? SPECIAL_IN_LINES : SPECIAL).map((part, at) => {
    if (at % 2 === 0) return part;
    return IS_UNSAFE.test(part) ? <mark>{escaped(part)}</mark> : <bdi>{part}</bdi>;
  });
  return <>{parts}</>;
}

/** The same for the browser's dialogs, which have no markup. A list is a paragraph of several lines. */
export function dialogText(...paragraphs: readonly (string | readonly string[])[]): string {
  const safe = (part: string, at: number) => {
    if (at % 2 === 0) return part;
    return IS_UNSAFE.test(part) ? escaped(part) : `\u2068${part}\u2069`;
  };
  const line = (text: string) => text.split(SPECIAL).map(safe).join("");
  return paragraphs.map((lines) => [lines].flat().map(line).join("\n")).join("\n\n");
}

export function ask(...paragraphs: readonly (string | readonly string[])[]): boolean {
  return confirm(dialogText(...paragraphs));
}

export function asWarnings(effects: readonly string[]): string[] {
  return effects.map((effect) => `Warning: ${effect}.`);
}

function escaped(characters: string): string {
  return characters.replace(
    /./gs,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
