// Bugs that mix up two clusters after mistakes of operators, in src/node.

import type { Hunt, Mutant } from "./mutant.ts";

const BY_MISTAKES: Hunt = { by: "simulator", profile: "operator" };

export const FOUNDING_MUTANTS: readonly Mutant[] = [
  {
    name: "founder-gives-up-log-with-records",
    breaks:
      "A node that founded a second cluster gives up its log although it has acknowledged records.",
    properties: ["lost-write"],
    file: "src/node/founding.ts",
    find: "const isUnused = end.endOffset === 0 && producerCount === 0 && committed.index === end.index;",
    replace:
      "const isUnused = (end.endOffset === 0 || producerCount === 0) && committed.index === end.index;",
    knownSeed: 74,
  },
  {
    name: "cluster-identities-not-compared",
    breaks: "Members of two clusters with equal cluster ids accept each other.",
    properties: ["foundings-apart"],
    hunt: BY_MISTAKES,
    knownSeed: 4,
    file: "src/node/cluster-info.ts",
    find: "return ours.founding.id === theirs.founding.id ? null : twoClusters(ours, theirs);",
    replace: "return ours.clusterId === theirs.clusterId ? null : twoClusters(ours, theirs);",
  },
  {
    name: "second-cluster-discarded-with-records",
    breaks: "A node gives up a second cluster although clients have records there.",
    properties: ["lost-write"],
    hunt: BY_MISTAKES,
    knownSeed: 4,
    file: "src/node/founding.ts",
    find: "return isUnused || this.#options.givesUpFounding === ours.id;",
    replace: "return isUnused || ours.id.length === 32;",
  },
  {
    name: "identity-kept-without-first-entry",
    breaks: "A node that lost its first entry in a crash keeps that cluster's identity.",
    properties: ["recovers-after-healing"],
    hunt: BY_MISTAKES,
    knownSeed: 15,
    file: "src/node/replica.ts",
    find: "this.#founding = isVoid ? null : opened.founding;",
    replace: "this.#founding = opened.founding;",
  },
  {
    name: "namesake-treated-as-member",
    breaks: "A member treats any node with another member's name as that member.",
    properties: ["recovers-after-healing", "readable-after-healing"],
    hunt: BY_MISTAKES,
    knownSeed: 1,
    file: "src/node/node.ts",
    find: "if (member !== undefined && this.#links?.isUp(member.id) !== true) return",
    replace: "if (member !== undefined) return",
  },
  {
    name: "lost-majority-not-reported",
    breaks: "A node left without a majority, whose disks are empty, does not report it.",
    properties: ["majority-loss-reported"],
    hunt: BY_MISTAKES,
    knownSeed: 21,
    file: "src/node/node.ts",
    find: "if (trouble !== null && this.#lost === null) {",
    replace: 'if (trouble !== null && this.#lost === "") {',
  },
  {
    name: "empty-node-accepts-another-clusters-leader",
    breaks: "An empty node accepts its first entry from the leader of another cluster.",
    properties: [],
    hunt: { by: "tests", files: ["test/sim/two-clusters.test.ts"] },
    file: "src/node/node.ts",
    find: "if (this.#isRivalOfLeader(from)) return;",
    replace: "",
  },
  {
    name: "empty-node-accepts-calls-for-any-cluster",
    breaks: "A node without a log accepts calls for a cluster that it may never join.",
    properties: [],
    hunt: { by: "tests", files: ["test/service/cluster-identity.test.ts"] },
    file: "src/service/log-service.ts",
    find: 'if (cluster === null) return { code: "not-serving", state: "opening" };',
    replace: "if (cluster === null) return null;",
  },
  {
    name: "claim-never-expires",
    breaks: "Another cluster's claim to a node never expires.",
    properties: ["recovers-after-healing"],
    knownSeed: 74,
    file: "src/node/founding.ts",
    find: "if (claimant === null || now >= after(claimant.receivedAt, CLAIM_TIME)) return null;",
    replace: "if (claimant === null) return null;",
  },
];
