// Reads the folders of test/suites/old-data for tests.

import { readFileSync } from "node:fs";
import { readOldFile, type StoredFolders } from "../../../sim/cluster/old-data.ts";
import { OLD_CLUSTERS, type OldClusterName } from "../../../sim/plan/old-clusters.ts";
import type { PlanDraft } from "../../../sim/plan/plan.ts";
import { BUILDS } from "./builds.ts";
import type { Content } from "./content.ts";

export type BuildName = keyof typeof BUILDS;
export const BUILD_NAMES = Object.keys(BUILDS) as BuildName[];

export function readExpected(name: BuildName): Content {
  return JSON.parse(readFileSync(new URL(`${name}/expected.json`, import.meta.url), "utf8"));
}

/** The folders `backup` and `bucket`, and the `objects` and `users` that belong to them. */
export function readBackups(name: BuildName): StoredFolders {
  return readOldFile(`${name}/backups.br`) as StoredFolders;
}

/** The part of a plan that lets it start from a stored cluster. */
export function startFrom(name: OldClusterName, folders?: string[]): Partial<PlanDraft> {
  const { producersMax, hasObjects } = OLD_CLUSTERS[name];
  return {
    oldData: { name, ...(folders && { folders }) },
    options: { producersMax },
    ...(hasObjects && { store: {} }),
  };
}
