// `npm run bench -- NAME --write` replaces the tables of a run in the manual.

import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";
import { describeCommand, parseRows, writePages } from "../bench/pages.ts";
import { inBlock, type Row, row } from "../bench/row.ts";

const run = { name: "b", command: "go", machine: "2 cores", versions: ["Cairn 1"] };
const page = (one: string) =>
  `# Page\n\n<!-- bench b one -->\n${one}<!-- end -->\n\n<!-- bench b two -->\nkept\n<!-- end -->\n`;

/** Writes the rows as they come back from `--json`. */
function write(rows: readonly Row[]) {
  using root = mkdtempDisposableSync(path.join(tmpdir(), "cairn-pages-"));
  const file = path.join(root.path, "docs", "page.md");
  mkdirSync(path.dirname(file));
  writeFileSync(file, page("old\n"));
  const lines = rows.map((each) => JSON.stringify({ ...each, run }));
  const result = writePages(root.path, parseRows(["> npm's line", ...lines].join("\n")));
  return { ...result, text: readFileSync(file, "utf8") };
}

test("a run replaces only the blocks that it has rows for", () => {
  const rows = inBlock("one", [row("b", "a|$1", 12_345, "ms", "etcd", 24_690)], ["etcd 3"]);
  expect(write([...rows, row("b", "not written", 1, "ms")]).text).toBe(
    page(`| case | Cairn | compared with | its figure | ratio |
|---|---|---|---|---|
| a\\|$1 | 12,300 ms | etcd | 24,700 | 0.50 |

\`go\` on 2 cores; Cairn 1, etcd 3.
`),
  );
});

test("rows that name a column share the line of their case", () => {
  const cell = (what: string, column: string, value: number) => ({
    ...row("b", what, value, ""),
    column,
  });
  const { text } = write(inBlock("one", [cell("a", "x", 1), cell("a", "y", 2), cell("b", "y", 3)]));
  expect(text).toContain("| case | x | y |\n|---|---|---|\n| a | 1 | 2 |\n| b |  | 3 |\n");
});

test("a block that no page has is reported", () => {
  expect(write(inBlock("three", [row("b", "a", 1, "ms")]))).toEqual({
    written: [],
    missing: ["b three"],
    text: page("old\n"),
  });
});

test("the command names no path of the machine", () => {
  const args = ["kafka", "--against", "/home/me/old", "--write", "--plot=/tmp/a=b", "--only", "x"];
  expect(describeCommand("bench", args)).toBe(
    "npm run bench -- kafka --against DIR --plot FILE --only x",
  );
});
