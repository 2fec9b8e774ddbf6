#!/usr/bin/env node
// `npm run sim:coverage`: runs a batch of seeds, and prints the share of each folder's functions that
// it has run. The functions are counted in the compiled files, because V8 omits those that it has
// never compiled. Other arguments than --missed go to the simulator.
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { SourceMap } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "../build.mjs";

const root = path.resolve(import.meta.dirname, "../..");
/** The simulator replaces the other folders of src. These two are listed by subfolder. */
const PARENTS = ["src/core", "src/api"];
const FUNCTIONS = ["FunctionDeclaration", "FunctionExpression", "ArrowFunctionExpression"];
const EXIT_USAGE = 64;

function foldersOf(parent) {
  const entries = readdirSync(path.join(root, parent), { withFileTypes: true });
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => `${parent}/${name}`);
}

/** Returns the batch's exit code, and for each file the start of the functions that ran, by their end. */
function runBatch(args) {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-coverage-"));
  const probe = `--import=${new URL("probe.mjs", import.meta.url)}`;
  const env = {
    ...process.env,
    CAIRN_COVERAGE_DIR: folder,
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} ${probe}`,
  };
  const program = path.join(root, "dist/sim/main.js");
  // The batch gets Ctrl-C too, and the table then covers the seeds so far.
  process.on("SIGINT", () => undefined);
  const { status } = spawnSync(process.execPath, [program, ...args], { env, stdio: "inherit" });
  const ran = new Map();
  for (const name of readdirSync(folder))
    for (const line of readFileSync(path.join(folder, name), "utf8").split("\n")) {
      const [url, start, end] = line.split(" ");
      const key = `${url} ${end}`;
      ran.set(key, Math.max(ran.get(key) ?? 0, Number(start)));
    }
  rmSync(folder, { recursive: true });
  return { status: status ?? 1, ran };
}

/** Yields each function's span. `outer` is the start of the nearest function around it. */
function* functionsIn(node, outer = 0) {
  if (typeof node !== "object" || node === null) return;
  const isFunction = FUNCTIONS.includes(node.type);
  if (isFunction) yield { start: node.start, end: node.end, outer };
  for (const child of Object.values(node))
    yield* functionsIn(child, isFunction ? node.start : outer);
}

/** The functions of a source file, each with its line and whether it has run. */
function coverageOf(source, ran, parseAst) {
  const file = path.join(root, "dist", source.replace(/\.ts$/, ".js"));
  if (!existsSync(file)) return [];
  const code = readFileSync(file, "utf8");
  const map = new SourceMap(JSON.parse(readFileSync(`${file}.map`, "utf8")));
  return [...functionsIn(parseAst(code))].map(({ start, end, outer }) => {
    const before = code.slice(0, start).split("\n");
    const { originalLine } = map.findEntry(before.length - 1, before.at(-1).length);
    // In `() => () => 1`, both functions have the same end.
    const hasRun = (ran.get(`${pathToFileURL(file)} ${end}`) ?? 0) > outer;
    return { source, line: originalLine + 1, hasRun };
  });
}

function sourcesIn(folder) {
  return readdirSync(path.join(root, folder), { recursive: true })
    .filter((name) => name.endsWith(".ts"))
    .map((name) => path.posix.join(folder, name))
    .sort();
}

async function main(given) {
  const listsMissed = given.includes("--missed");
  const args = given.filter((arg) => arg !== "--missed");
  if (!args.some((arg) => /^--seeds(=|$)/.test(arg))) args.push("--seeds", "100");
  if (!(await build())) return 1;
  const { status, ran } = runBatch(args);
  if (status === EXIT_USAGE || ran.size === 0) return status;
  const { parseAst } = await import("rolldown/parseAst");
  const folders = [...PARENTS.flatMap(foldersOf), "src/client"].map((name) => {
    const all = sourcesIn(name).flatMap((source) => coverageOf(source, ran, parseAst));
    return { name, count: all.length, missed: all.filter(({ hasRun }) => !hasRun) };
  });
  if (listsMissed)
    for (const { source, line } of folders.flatMap(({ missed }) => missed))
      console.log(`not run: ${source}:${line}`);
  console.log(`\n${"folder".padEnd(24)}functions     run`);
  for (const { name, count, missed } of folders.filter(({ count }) => count > 0)) {
    const share = `${Math.floor((100 * (count - missed.length)) / count)} %`;
    console.log(`${name.padEnd(24)}${`${count}`.padStart(9)}${share.padStart(8)}`);
  }
  return status;
}

process.exitCode = await main(process.argv.slice(2));
