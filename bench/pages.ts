// Writes rows into the manual: `npm run bench -- NAME --write`.
//
// To declare a block, put these two lines into README.md or a page of docs/:
//
//   <!-- bench NAME BLOCK -->
//   <!-- end -->
//
// and let the benchmark NAME return `inBlock("BLOCK", rows, ["etcd 3.7.0"])`, with the versions of
// its peers. A run replaces the blocks that it has rows for, and no others. So give each part of
// `--only` its own block. Rows without a block are printed, but not written.
//
// A table has a line for each `case`, with its value, reference and ratio. If the rows of a block
// name a `column`, the table has those columns instead, and each row fills one cell.
//
// Each run saves its rows as `--json` prints them. `--from FILE --write` writes such rows again.

import { existsSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, type } from "node:os";
import path from "node:path";
import { table } from "../scripts/reference/markdown.ts";
import { table as list, type Row, readable } from "./row.ts";

/** A row with the facts of its run. */
export interface SavedRow extends Row {
  readonly run: {
    readonly name: string;
    readonly command: string;
    readonly machine: string;
    readonly versions: readonly string[];
  };
}

const BLOCK = /^(<!-- bench (\S+ \S+) -->\n)[\s\S]*?^(<!-- end -->)$/gm;
/** The flags that take a path, and what a page shows in its place. */
const PATH_FLAGS: Readonly<Record<string, string>> = {
  "--against": "DIR",
  "--cgroup": "DIR",
  "--plot": "FILE",
};

/** The command that repeats a run, without the paths of this machine. */
export function describeCommand(script: string, args: readonly string[]): string {
  const words = args
    .flatMap((word) => /^(--[\w-]+)=(.*)$/s.exec(word)?.slice(1) ?? word)
    .filter((word) => word !== "--write" && word !== "--json");
  const shown = words.map((word, at) => PATH_FLAGS[words[at - 1] ?? ""] ?? word);
  return [`npm run ${script} --`, ...shown].join(" ");
}

/** The facts of a run of this process, which `npm run SCRIPT` has started. */
export function describeRun(script: string, name: string, root: string): SavedRow["run"] {
  const text = existsSync("/etc/os-release") ? readFileSync("/etc/os-release", "utf8") : "";
  const system = /^PRETTY_NAME="?([^"\n]+)/m.exec(text)?.[1] ?? type();
  return {
    name,
    command: describeCommand(script, process.argv.slice(2)),
    machine: `${availableParallelism()} cores of ${cpus()[0]?.model.trim()}, ${system}`,
    versions: [`Cairn ${readVersion(root)}`, `Node.js ${process.versions.node}`],
  };
}

/** The version of the checkout in `root`. */
export function readVersion(root: string): string {
  return JSON.parse(readFileSync(path.join(root, "package.json"), "utf8")).version;
}

/** Parses the output of `--json`. It skips other lines, because npm prints some. */
export function parseRows(text: string): SavedRow[] {
  return text
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line));
}

/** Replaces the blocks of `rows` in the pages below `root`. Returns the pages, and the blocks that none has. */
export function writePages(
  root: string,
  rows: readonly SavedRow[],
): { written: string[]; missing: string[] } {
  const blocks = Map.groupBy(
    rows.filter((row) => row.block !== undefined),
    (row) => `${row.run.name} ${row.block}`,
  );
  const missing = new Set(blocks.keys());
  const written: string[] = [];
  for (const page of globSync(["README.md", "docs/**/*.md"], { cwd: root })) {
    const before = readFileSync(path.join(root, page), "utf8");
    const after = before.replace(BLOCK, (whole, start: string, name: string, end: string) => {
      const own = blocks.get(name);
      missing.delete(name);
      return own === undefined ? whole : `${start}${formatBlock(own)}\n${end}`;
    });
    if (after === before) continue;
    writeFileSync(path.join(root, page), after);
    written.push(page);
  }
  return { written, missing: [...missing] };
}

function formatBlock(rows: readonly SavedRow[]): string {
  const { command, machine, versions = [] } = rows[0]?.run ?? {};
  const all = new Set([...versions, ...rows.flatMap((row) => row.peers ?? [])]);
  const hasColumns = rows.some((row) => row.column !== undefined);
  const body = hasColumns ? formatColumns(rows) : formatLines(rows);
  return `${body}\n\n\`${command}\` on ${machine}; ${[...all].join(", ")}.`;
}

const formatValue = (row: Row): string => `${readable(row.value)} ${row.unit}`.trim();

function formatRatio({ ratio, ratioRange }: Row): string {
  const range = ratioRange?.map((each) => each.toFixed(2)).join(" to ");
  return ratio === null ? "" : `${ratio.toFixed(2)}${range === undefined ? "" : ` (${range})`}`;
}

function formatLines(rows: readonly Row[]): string {
  const width = rows.some((row) => row.reference !== null) ? 5 : 2;
  const lines = rows.map((row) => [
    row.case,
    formatValue(row),
    row.reference ?? "",
    row.referenceValue === null ? "" : readable(row.referenceValue),
    formatRatio(row),
  ]);
  return table(
    ["case", "Cairn", "compared with", "its figure", "ratio"].slice(0, width),
    lines.map((line) => line.slice(0, width)),
  );
}

/** For the terminal: a grid for each benchmark's rows with columns, and a list of the others. */
export function formatRows(rows: readonly Row[]): string {
  const listed = rows.filter((row) => row.column === undefined);
  const grids = Map.groupBy(
    rows.filter((row) => row.column !== undefined),
    (row) => row.bench,
  );
  const texts = [...grids].map(([bench, cells]) => `${bench}\n${formatColumns(cells)}`);
  return [...(listed.length > 0 ? [list(listed)] : []), ...texts].join("\n\n");
}

export function formatColumns(rows: readonly Row[]): string {
  const columns = [...new Set(rows.map((row) => row.column ?? ""))];
  const lines = [...Map.groupBy(rows, (row) => row.case)].map(([what, cells]) => [
    what,
    ...columns.map((column) => {
      const cell = cells.find((row) => (row.column ?? "") === column);
      return cell === undefined ? "" : formatValue(cell);
    }),
  ]);
  return table(["case", ...columns], lines);
}
