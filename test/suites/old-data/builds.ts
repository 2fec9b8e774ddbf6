// The builds that wrote the folders of test/suites/old-data.

import type { Abilities } from "./content.ts";

export interface OldBuild extends Abilities {
  readonly commit: string;
  /** Its backup in object storage. */
  readonly bucket: "plain" | "encrypted" | null;
  /** Its offloaded objects. The simulator cannot read encrypted ones, so only the backups are kept. */
  readonly objects: "plain" | "encrypted" | null;
}

// biome-ignore format: a table
export const BUILDS = {
  "0.1a":          { commit: "577f1d9",  featureLevel: 0, hasTopics: false, bucket: null,        objects: null },
  "0.1b":          { commit: "e11d9379", featureLevel: 0, hasTopics: true,  bucket: "plain",     objects: null },
  "0.1c-level-1":  { commit: "06bf934c", featureLevel: 1, hasTopics: true,  bucket: null,        objects: null },
  "0.1c":          { commit: "06bf934c", featureLevel: 2, hasTopics: true,  bucket: "encrypted", objects: null },
  "0.2":           { commit: "dcc0bcb8", featureLevel: 3, hasTopics: true,  bucket: null,        objects: "plain" },
  "0.2-encrypted": { commit: "dcc0bcb8", featureLevel: 3, hasTopics: true,  bucket: null,        objects: "encrypted" },
  "0.3":           { commit: "35002eb1", featureLevel: 4, hasTopics: true,  bucket: null,        objects: null },
  "0.6":           { commit: "653f20d8", featureLevel: 5, hasTopics: true,  bucket: null,        objects: null },
  "0.7":           { commit: "374866eb", featureLevel: 5, hasTopics: true,  bucket: "plain",     objects: "plain" },
  "0.8":           { commit: "f8b141d1", featureLevel: 6, hasTopics: true,  bucket: "plain",     objects: "plain" },
} as const satisfies Record<string, OldBuild>;

/** All data was written before this time, at which the simulator's clocks begin. */
export const END_MS = Date.UTC(2030, 0, 1);
/** Of the encrypted backups and objects. */
export const KEY = "0123456789abcdef".repeat(4);
/** Of all users. */
export const PASSWORD = "only-for-tests";
