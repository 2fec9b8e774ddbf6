// Texts as people type them into settings: a file name with `~`, and what only a shell would have
// removed or replaced. Without a shell, `"/var/lib/cairn"` and `$HOME/cairn` name new folders.

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";

import { invisibleIn } from "../../core/base/encoding/invisible.ts";

/** What is wrong with the text of a setting, or null. `place` is where it was typed. */
export function validateText(text: string, place: "environment" | "elsewhere"): string | null {
  // A file may have any name.
  if (existsSync(text)) return null;
  if (/^["'“”„‘’«]/.test(text)) return "the quotes are part of the value: remove them";
  if (place === "environment" && /\s#/.test(text)) {
    return "the comment is part of the value: put it on a line of its own";
  }
  // Lines and tabs separate the items of a list.
  const invisible = invisibleIn(text.replace(/[\t\r\n]/g, ""));
  return invisible === null ? null : `has an invisible character (${invisible}): remove it`;
}

/** Replaces `~` by the home directory. Returns a fault for what cannot be replaced. */
export function fileNamed(text: string): { readonly file: string } | { readonly fault: string } {
  if (existsSync(text)) return { file: text };
  if (/^~(?=$|[/\\])/.test(text)) return { file: path.join(homedir(), text.slice(1)) };
  const [variable] = /^~[^/\\]+|\$\{?[A-Za-z_]\w*\}?/.exec(text) ?? [];
  if (variable === undefined) return { file: text };
  return { fault: `${variable} is not replaced here: write the whole path` };
}
