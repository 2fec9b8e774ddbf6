// Compiles the sources into a folder beside node_modules, and makes copies with one edited file:
// the broken builds of mutants. The sources themselves are never changed.

import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";

import { type Edit, type Mutant, mutate } from "./mutant.ts";
import { withSwitches } from "./switches.ts";

/** The nodes, the simulator, and the programs that run seeds. */
const FOLDERS = ["src", "sim", "test/mutants"];

/** A compiled copy of the sources. Call `remove` when it is not needed any more. */
export interface Build {
  /** The folder with the compiled `src` and `sim`. */
  readonly dist: string;
  readonly remove: () => void;
}

/** The part of a compiled file that an edit replaces. */
export interface Place {
  readonly file: string;
  readonly begin: number;
  /** Exclusive. Equal to `begin` if nothing is removed. */
  readonly end: number;
}

/**
 * The compiled form of the file that each mutant edits. Call `remove` when it is not needed any
 * more.
 */
export interface Edits {
  readonly compiledOf: (mutant: Mutant) => string;
  readonly placeOf: (mutant: Mutant) => Place;
  readonly remove: () => void;
}

/** The folder above this one that contains the sources. Throws in an installed package. */
export function repositoryRoot(): string {
  for (let folder = import.meta.dirname; ; folder = path.dirname(folder)) {
    if (existsSync(path.join(folder, "tsconfig.base.json"))) return folder;
    if (folder === path.dirname(folder)) {
      throw new Error("mutants are edits of the sources: they need a clone of the repository");
    }
  }
}

/** Compiles the sources. They behave as unchanged until one of `switched` is switched on. */
export async function buildSources(switched: readonly Edit[] = []): Promise<Build> {
  const root = repositoryRoot();
  return inNewFolder(root, "unmutated", async (folder) => {
    for (const name of FOLDERS) {
      cpSync(path.join(root, name), path.join(folder, name), { recursive: true });
    }
    for (const file of new Set(switched.map((edit) => edit.file))) {
      const copy = path.join(folder, file);
      const edits = switched.filter((edit) => edit.file === file);
      writeFileSync(copy, withSwitches(readFileSync(copy, "utf8"), edits));
    }
    await compile(root, folder, { include: FOLDERS, exclude: ["**/*.test.ts"] });
  });
}

/**
 * Compiles the edited files of all mutants at once, because the compiler takes most time to start.
 */
export async function compileEdits(sound: Build, mutants: readonly Mutant[]): Promise<Edits> {
  const root = repositoryRoot();
  const { dist, remove } = await inNewFolder(root, "edits", async (folder) => {
    for (const mutant of mutants) {
      const broken = path.join(folder, mutant.name, mutant.file);
      mkdirSync(path.dirname(broken), { recursive: true });
      writeFileSync(broken, mutate(mutant, readFileSync(path.join(root, mutant.file), "utf8")));
    }
    if (mutants.length > 0)
      await compile(root, folder, { include: mutants.map(({ name }) => name) });
  });
  const compiledOf = ({ name, file }: Mutant) => path.join(dist, name, compiledName(file));
  const placeOf = (mutant: Mutant) =>
    findDifference(path.join(sound.dist, compiledName(mutant.file)), compiledOf(mutant));
  return { compiledOf, placeOf, remove };
}

/** A copy of a finished build with the edit of the mutant. */
export async function breakBuild(sound: Build, mutant: Mutant, edits?: Edits): Promise<Build> {
  const compiled = edits ?? (await compileEdits(sound, [mutant]));
  try {
    return await inNewFolder(repositoryRoot(), mutant.name, async (folder) => {
      const dist = path.join(folder, "dist");
      cpSync(sound.dist, dist, { recursive: true });
      cpSync(compiled.compiledOf(mutant), path.join(dist, compiledName(mutant.file)));
    });
  } finally {
    if (edits === undefined) compiled.remove();
  }
}

function compiledName(file: string): string {
  return file.replace(/\.ts$/, ".js");
}

/** The part of `file` that differs from `other`. */
function findDifference(file: string, other: string): Place {
  const [a, b] = [readFileSync(file, "utf8"), readFileSync(other, "utf8")];
  let begin = 0;
  while (begin < a.length && a[begin] === b[begin]) begin++;
  const rest = Math.min(a.length, b.length) - begin;
  let same = 0;
  while (same < rest && a.at(-1 - same) === b.at(-1 - same)) same++;
  return { file, begin, end: a.length - same };
}

async function inNewFolder(
  root: string,
  name: string,
  fill: (folder: string) => Promise<void>,
): Promise<Build> {
  const cache = path.join(root, "node_modules", ".cache", "cairn-mutants");
  mkdirSync(cache, { recursive: true });
  // Coverage names files by their real paths, and node_modules may be a symbolic link.
  const folder = mkdtempSync(path.join(realpathSync(cache), `${name}-`));
  const remove = () => rmSync(folder, { recursive: true, force: true });
  try {
    await fill(folder);
    return { dist: path.join(folder, "dist"), remove };
  } catch (error) {
    remove();
    throw error;
  }
}

/** Compiles each file by itself, without type checks. */
async function compile(
  root: string,
  folder: string,
  what: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  writeFileSync(path.join(folder, "package.json"), '{ "type": "module" }\n');
  const options = {
    extends: path.relative(folder, path.join(root, "tsconfig.base.json")),
    compilerOptions: {
      noCheck: true,
      noResolve: true,
      incremental: false,
      declaration: false,
      sourceMap: false,
      types: [],
      rootDir: ".",
      outDir: "dist",
    },
    ...what,
  };
  writeFileSync(path.join(folder, "tsconfig.json"), JSON.stringify(options));
  const compiler = await findCompiler(root);
  const run = spawnSync(compiler, ["-p", "tsconfig.json"], { cwd: folder, encoding: "utf8" });
  if (run.status !== 0) throw new Error(`the build failed:\n${run.stdout}${run.stderr}`);
}

/** The native program, found as in scripts/build.mjs. */
async function findCompiler(root: string): Promise<string> {
  const typescript = createRequire(path.join(root, "package.json")).resolve(
    "typescript/package.json",
  );
  const locator = path.join(path.dirname(typescript), "lib", "getExePath.js");
  const found = (await import(pathToFileURL(locator).href)) as { default: () => string };
  return found.default();
}
