// The profiles: which kinds of plans can be drawn from a seed.

/** The profiles and what each is for. */
export const PROFILE_NOTES = {
  quick: "mostly short excerpts of plans of the profile swarm; every third seed has a whole one",
  swarm: "some of all faults in each seed",
  calm: "hardly any faults",
  disks: "mostly faults of disks",
  network: "mostly faults of the network",
  unbounded: "disks that lose more than a cluster can survive; lost records do not fail a run",
  discovery: "nodes that find each other by gossip and bootstrap a cluster",
  operator: "mistakes of operators: emptied disks, second clusters, restored backups",
  long: "hours with few faults, at the worst moments",
} as const;
/** A set of faults from which plans are drawn. */
export type Profile = keyof typeof PROFILE_NOTES;
/** The profile of the commands, unless a flag names another. */
export const DEFAULT_PROFILE: Profile = "quick";
export const PROFILES = Object.keys(PROFILE_NOTES) as readonly Profile[];
