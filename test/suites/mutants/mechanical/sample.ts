// Draws a sample of the compiled core's mutants, as many from each of its four parts.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { SourceMap, type SourceMapping } from "node:module";
import path from "node:path";
import { changesIn } from "./mutants.ts";
import { type NamedChange, nameChanges } from "./names.ts";

const PARTS: Readonly<Record<string, readonly string[]>> = {
  raft: ["raft"],
  log: ["log"],
  node: ["node"],
  rest: ["state", "entries", "groups", "gossip", "offload"],
};
const LEFT_OUT_FILES = /(status|metrics|invariants|describe|explanations)\.js$/;

export interface Sampled extends NamedChange {
  /** Its place in the sample. */
  readonly id: number;
  readonly part: string;
  /** Below the compiled core. */
  readonly file: string;
  /** The source file and its line. */
  readonly place: string;
}

export interface SampleChoice {
  readonly seed: string;
  readonly count: number;
  /** Only files below `src/core` that begin so. */
  readonly folder: string;
}

export interface Sample {
  readonly mutants: readonly Sampled[];
  /** How many mutants each part has. */
  readonly population: ReadonlyMap<string, number>;
}

/** A larger count keeps the mutants of a smaller one. */
export async function drawSample(core: string, choice: SampleChoice): Promise<Sample> {
  const parts = filesByPart(core, choice.folder);
  const mutants: Sampled[] = [];
  const population = new Map<string, number>();
  for (const [part, files] of parts) {
    const all: { file: string; change: NamedChange; lot: string }[] = [];
    for (const file of files) {
      const text = readFileSync(path.join(core, file), "utf8");
      for (const change of nameChanges(file, text, await changesIn(file, text)))
        all.push({ file, change, lot: lotOf(choice.seed, file, change) });
    }
    population.set(part, all.length);
    all.sort((one, other) => (one.lot < other.lot ? -1 : 1));
    const drawn = all.slice(0, Math.ceil(choice.count / parts.length));
    drawn.sort((a, b) => a.file.localeCompare(b.file) || a.change.start - b.change.start);
    for (const { file, change } of drawn)
      mutants.push({
        ...change,
        id: mutants.length,
        part,
        file,
        place: placeOf(core, file, change),
      });
  }
  return { mutants, population };
}

function filesByPart(core: string, folder: string): (readonly [string, string[]])[] {
  const files = readdirSync(core, { recursive: true, encoding: "utf8" })
    .map((file) => file.replaceAll(path.sep, "/"))
    .filter((file) => file.endsWith(".js") && !LEFT_OUT_FILES.test(file))
    .filter((file) => folder === "" || file.startsWith(`${folder}/`))
    .sort();
  return Object.entries(PARTS)
    .map(([part, folders]) => {
      const isOwn = (file: string): boolean => folders.some((each) => file.startsWith(`${each}/`));
      return [part, files.filter(isOwn)] as const;
    })
    .filter(([, own]) => own.length > 0);
}

function lotOf(seed: string, file: string, { start, end, to }: NamedChange): string {
  return createHash("sha256").update(`${seed} ${file} ${start} ${end} ${to}`).digest("hex");
}

function placeOf(core: string, file: string, { line, column }: NamedChange): string {
  const map = new SourceMap(JSON.parse(readFileSync(path.join(core, `${file}.map`), "utf8")));
  const { originalLine } = map.findEntry(line, column) as SourceMapping;
  return `src/core/${file.replace(/js$/, "ts")}:${originalLine + 1}`;
}
