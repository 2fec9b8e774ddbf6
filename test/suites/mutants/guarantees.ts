// Reads the manual's table of how each guarantee is tested.

import { readFileSync } from "node:fs";
import path from "node:path";
import { repositoryRoot } from "./mutant.ts";

export interface TestedGuarantee {
  readonly subject: string;
  readonly rows: readonly string[];
  readonly properties: readonly string[];
  readonly mutants: readonly string[];
}

/** The cells of the table under a heading of a page, without its head. */
export function tableOf(page: string, heading: string): string[][] {
  const text = readFileSync(path.join(repositoryRoot(), "docs", page), "utf8");
  const section = text.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`docs/${page} has no section "${heading}"`);
  const lines = section.split("\n").filter((line) => line.startsWith("| "));
  return lines.slice(1).map((line) => line.slice(2, -2).split(" | "));
}

export function testedGuarantees(): TestedGuarantee[] {
  const names = (cell = ""): string[] => cell.replaceAll("`", "").split(", ");
  return tableOf("internals/simulation.md", "How each guarantee is tested").map(
    ([subject = "", rows, properties, mutants]) => ({
      subject,
      rows: names(rows),
      properties: names(properties),
      mutants: names(mutants),
    }),
  );
}
