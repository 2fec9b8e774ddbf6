// Keeps the secrets that commands write out of git, through the .gitignore of their folder.

import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";

/** Adds the patterns that the folder's .gitignore lacks. Call it before you write the secrets. */
export async function keepOutOfGit(folder: string, patterns: readonly string[]): Promise<void> {
  const file = path.join(folder, ".gitignore");
  const before = existsSync(file) ? readFileSync(file, "utf8") : "# Cairn keeps secrets here.\n";
  const present = before.split(/\r?\n/);
  const missing = [...new Set(patterns)].filter((pattern) => !present.includes(pattern));
  if (missing.length === 0) return;
  const content = `${before}${present.at(-1) === "" ? "" : "\n"}${missing.join("\n")}\n`;
  await replaceFiles({ file, content, mode: 0o644 });
}

/** Returns the pattern that matches only this file or folder. `file` is relative to the .gitignore. */
export function exactPattern(file: string): string {
  return `/${path.posix.normalize(file).replace(/[\\*?[ ]/g, "\\$&")}`;
}
