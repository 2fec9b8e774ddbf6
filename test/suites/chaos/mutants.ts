// The bugs that `--mutant` can plant: these, and every canary of the simulator.

import { MUTANTS } from "../mutants/catalogue.ts";
import type { Edit } from "../mutants/mutant.ts";

const OWN: readonly Edit[] = [
  {
    // Writes that count as durable stay in the page cache. The simulator has no such adapter.
    name: "writes-not-synced",
    file: "src/adapters/disk/open-files.ts",
    find: "constants.O_DSYNC",
    replace: "constants.O_NOCTTY",
  },
  {
    // A leader commits what it has on its own disk. Elections still need a majority.
    name: "commit-without-majority",
    file: "src/core/raft/leader/peers.ts",
    find: "return this.reachedByQuorum(own, matchIndexOf) as LogIndex;",
    replace: "return own;",
  },
];

export function findMutant(name: string): Edit | undefined {
  return [...OWN, ...MUTANTS].find((mutant) => mutant.name === name);
}
