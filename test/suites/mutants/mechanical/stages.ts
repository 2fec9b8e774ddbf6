// The stages of `npm run mutants:all`, cheapest first. Seeds and tests each get all mutants, so that
// the report can tell what the seeds kill alone.

import { globSync, readFileSync } from "node:fs";
import path from "node:path";
import { DEFAULT_PROFILE } from "../../../../sim/plan/profiles.ts";
import { shortHash } from "./names.ts";
import type { SwitchedBuild } from "./runner.ts";
import { listSeedUnits } from "./seeds.ts";
import type { Unit } from "./units.ts";

export const STAGE_NAMES = ["transcripts", "tests", "fuzzers", "clusters"] as const;
export type StageName = (typeof STAGE_NAMES)[number];

export interface Stage {
  readonly name: StageName;
  /** It gets only the survivors of that stage. */
  readonly after: StageName | null;
  /** Changes with the stage's tests, checkers or number of seeds. */
  readonly version: string;
  listUnits(build: SwitchedBuild): Promise<Unit[]>;
}

export interface StageChoice {
  /** Below `src/core`. */
  readonly folder: string;
  readonly seeds: number;
  readonly fuzzerSeeds: number;
}

export function listStages(root: string, { folder, seeds, fuzzerSeeds }: StageChoice): Stage[] {
  const find = (...patterns: string[]): string[] => globSync(patterns, { cwd: root }).sort();
  const hashFiles = (...patterns: string[]): string =>
    shortHash(
      find(...patterns)
        .map((file) => readFileSync(path.join(root, file), "utf8"))
        .join(),
    );
  const [part] = folder.split("/");
  const [tests, fuzzers] = [`test/core/${part}/**`, `sim/fuzzers/${part}/**/*.ts`];
  const files = find(`${tests}/*.test.ts`).filter((file) => !file.endsWith(".slow.test.ts"));
  const isTranscript = (file: string): boolean => file.endsWith("transcripts.test.ts");
  return [
    {
      name: "transcripts",
      after: null,
      version: hashFiles(`${tests}/*.txt`),
      listUnits: (build) => build.listTests(files.filter(isTranscript)),
    },
    {
      name: "tests",
      after: "transcripts",
      version: hashFiles(`${tests}/*.ts`),
      listUnits: (build) => build.listTests(files.filter((file) => !isTranscript(file))),
    },
    {
      name: "fuzzers",
      after: null,
      version: `${fuzzerSeeds} ${hashFiles(fuzzers)}`,
      listUnits: async () =>
        listSeedUnits("fuzzers", 1, fuzzerSeeds).filter((unit) => unit.part !== "cluster"),
    },
    {
      name: "clusters",
      after: "fuzzers",
      version: `${seeds} ${hashFiles(`sim/checks/${part}/**/*.ts`)}`,
      listUnits: async () => listSeedUnits(DEFAULT_PROFILE, 1, seeds),
    },
  ];
}
