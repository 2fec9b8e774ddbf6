// The clusters of earlier builds from which a run can start. test/suites/old-data/README.md describes them.

export interface OldClusterFacts {
  /** The size of its table of producers, on which a replay below level 3 depends. */
  readonly producersMax: number;
  readonly hasTopics: boolean;
  /** It needs an object store. */
  readonly hasObjects: boolean;
}

// biome-ignore format: a table
export const OLD_CLUSTERS = {
  "0.1a":         { producersMax: 10_000, hasTopics: false, hasObjects: false },
  "0.1b":         { producersMax: 16,     hasTopics: true,  hasObjects: false },
  "0.1c-level-1": { producersMax: 16,     hasTopics: true,  hasObjects: false },
  "0.1c":         { producersMax: 16,     hasTopics: true,  hasObjects: false },
  "0.2":          { producersMax: 10_000, hasTopics: true,  hasObjects: true },
  "0.3":          { producersMax: 10_000, hasTopics: true,  hasObjects: false },
  "0.6":          { producersMax: 10_000, hasTopics: true,  hasObjects: false },
  "0.7":          { producersMax: 10_000, hasTopics: true,  hasObjects: true },
  "0.8":          { producersMax: 10_000, hasTopics: true,  hasObjects: true },
} as const satisfies Record<string, OldClusterFacts>;
export type OldClusterName = keyof typeof OLD_CLUSTERS;
export const OLD_CLUSTER_NAMES = Object.keys(OLD_CLUSTERS) as OldClusterName[];

/** Each has the voters n0, n1 and n2. */
export const OLD_VOTERS = 3;
