// What the command line has chosen, and what it has prepared for the run.

import type { SavedRow } from "../../../bench/pages.ts";

export interface Options {
  readonly seed: number;
  readonly minutes: number;
  readonly nodes: 1 | 3;
  readonly disks?: true;
  readonly upgradeFrom?: string;
  readonly mutant?: string;
  readonly only?: readonly string[];
  readonly first?: readonly string[];
  readonly faultMs?: number;
  readonly rate: number;
  readonly roundMs: number;
  readonly segmentBytes: number;
  readonly electionMs: number;
  readonly recovery: "none" | "rebootstrap";
  readonly debug?: string;
  readonly keep?: true;
  readonly write?: true;
}

export interface Build {
  /** The file of the command `cairn`. */
  readonly main: string;
  readonly featureLevelMax: number;
}

export interface Python {
  readonly interpreter: string;
  /** The folder with confluent-kafka. */
  readonly packages: string;
}

/** All that needs the network is prepared before the run enters its namespaces. */
export interface Setup extends Options {
  /** It has the data and the logs. */
  readonly folder: string;
  readonly current: Build;
  readonly released: Build | null;
  readonly python: Python;
  /** The command, the machine and the versions, for the manual. */
  readonly run: SavedRow["run"];
  /** The namespaces in which the command was started. No fault may reach them. */
  readonly outerNamespaces: readonly string[];
}

export const EXIT = { ok: 0, wrong: 1, unproven: 2 } as const;
