// The profiles: which kinds of plans can be drawn from a seed.

/** The profiles and what each is for, in the order of the columns in sim/plan/table.ts. */
export const PROFILE_NOTES = {
  quick: "short plans with a few of all workloads and faults",
  swarm: "longer plans with more of them, and the fuzzers",
  calm: "hardly any faults",
  disks: "mostly faults of disks",
  network: "mostly faults of the network",
  unbounded: "disks that lose more than a cluster can survive; lost records do not fail a run",
  discovery: "nodes that find each other by gossip and bootstrap a cluster",
  operator: "mistakes of operators: emptied disks, second clusters, restored backups",
  long: "hours with few faults, at the worst moments",
  "one-node": "one node, as in a fifth of the quick plans; some grow to three",
  fuzzers: "single parts against their models, such as Raft or the log",
} as const;
/** A set of faults from which plans are drawn. */
export type FaultProfile = keyof typeof PROFILE_NOTES;
/** The profile of the commands, unless a flag names another. */
export const DEFAULT_PROFILE: FaultProfile = "quick";
export const PROFILES = Object.keys(PROFILE_NOTES) as readonly FaultProfile[];
