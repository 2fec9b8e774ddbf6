// Compiles an edited copy of the sources into a folder under node_modules. The sources themselves
// are never changed.

import { spawnSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";

import { type Edit, mutate, repositoryRoot } from "./mutant.ts";
import { withSwitches } from "./switches.ts";

/** The nodes, the simulator, the example of bare Raft, and the program that runs seeds. */
const FOLDERS = ["src", "sim", "examples/raft", "test/suites/mutants"];

/** A compiled copy of the sources. Call `remove` when it is not needed any more. */
export interface Build {
  /** The folder with the compiled `src` and `sim`. */
  readonly dist: string;
  readonly remove: () => void;
}

export type BrokenSimulator = typeof import("../../../sim/sim.ts") & Build;

/** A build with this bug. */
export function buildBroken(edit: Edit): Promise<Build> {
  return build([edit], (source) => mutate(edit, source));
}

/** A build that behaves as unchanged until one of the bugs is switched on. */
export function buildSwitched(edits: readonly Edit[]): Promise<Build> {
  return build(edits, withSwitches);
}

/** Loads the simulator with this bug into the current process. */
export async function loadBroken(edit: Edit): Promise<BrokenSimulator> {
  const broken = await buildBroken(edit);
  const simulator = await import(pathToFileURL(path.join(broken.dist, "sim", "sim.js")).href);
  return { ...simulator, ...broken };
}

async function build(
  edits: readonly Edit[],
  rewrite: (source: string, editsOfFile: readonly Edit[]) => string,
): Promise<Build> {
  const root = repositoryRoot();
  const cache = path.join(root, "node_modules", ".cache", "cairn-mutants");
  mkdirSync(cache, { recursive: true });
  const folder = mkdtempSync(path.join(cache, "build-"));
  const remove = () => rmSync(folder, { recursive: true, force: true });
  try {
    for (const name of FOLDERS) {
      cpSync(path.join(root, name), path.join(folder, name), { recursive: true });
    }
    symlinkSync(path.join(root, "test/suites/old-data"), path.join(folder, "test/suites/old-data"));
    for (const file of new Set(edits.map((edit) => edit.file))) {
      const copy = path.join(folder, file);
      const editsOfFile = edits.filter((edit) => edit.file === file);
      writeFileSync(copy, rewrite(readFileSync(copy, "utf8"), editsOfFile));
    }
    compile(root, folder);
    return { dist: path.join(folder, "dist"), remove };
  } catch (error) {
    remove();
    throw error;
  }
}

/** Compiles each file by itself, without type checks. */
function compile(root: string, folder: string): void {
  // The example imports the package by its name.
  const exports = { "./raft": "./dist/src/exports/raft.js", "./sim": "./dist/sim/sim.js" };
  const manifest = { name: "cairnlog", type: "module", exports };
  writeFileSync(path.join(folder, "package.json"), JSON.stringify(manifest));
  const options = {
    extends: path.join(root, "tsconfig.base.json"),
    compilerOptions: {
      noCheck: true,
      noResolve: true,
      incremental: false,
      declaration: false,
      sourceMap: true,
      types: [],
      rootDir: ".",
      outDir: "dist",
    },
    include: FOLDERS,
    exclude: ["src/cli"],
  };
  writeFileSync(path.join(folder, "tsconfig.json"), JSON.stringify(options));
  const compiler = path.join(root, "node_modules/typescript/bin/tsc");
  const run = spawnSync(process.execPath, [compiler, "-p", "tsconfig.json"], {
    cwd: folder,
    encoding: "utf8",
  });
  if (run.status !== 0) throw new Error(`the build failed:\n${run.stdout}${run.stderr}`);
}
