// The commands of docs/operate/deploy.md, as they stand there.

import { readFileSync } from "node:fs";
import path from "node:path";

import { repository } from "../e2e/program.ts";

/** The shell blocks of a section, without the lines that are marked as untested. */
export function blocksOf(heading: string, page = "docs/operate/deploy.md"): string[] {
  const text = readFileSync(path.join(repository, page), "utf8");
  const section = text.split(/^## /m).find((each) => each.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section ${heading}`);
  const blocks = [...section.matchAll(/^( *)```sh\n([\s\S]*?)^ *```/gm)];
  return blocks.map(([, indent = "", block = ""]) => {
    const lines = block.split("\n").map((line) => line.slice(indent.length));
    return lines.filter((line) => !line.endsWith("# untested")).join("\n");
  });
}
