// What can be wrong with a member that still runs. The status, the probes, the events and the
// metrics all use these codes, and members report them to each other.

/** Each code, with its meaning and remedy for an operator. */
export const CONDITIONS = {
  "disk-hung": "its disk does not complete operations: check the volume",
  "log-incomplete":
    "its log lacks entries, or is a copy: keep the other members up until it has caught up",
  "disk-full": "writes wait for room on its disk: add space",
  "withholds-records": "it cannot serve some records until it has repaired or compacted them",
  "disk-nearly-full": "its disk has little or no room left for records: add space",
  "snapshot-unreadable": "it cannot read what a lagging member needs: check its disk",
  "wrong-store":
    "it cannot read the offloaded records: compare its offload settings and keys with those of the others",
  "commit-stalled":
    "entries wait, and its commit index stands still: check the disks, and the MTU between the members",
  "memory-low": "it uses nearly all its memory: give it more, or lower its limits",
  restarting:
    "it has crashed or was killed three times within an hour: read the end of its previous log, and check whether it ran out of memory",
} as const;

export type Condition = keyof typeof CONDITIONS;

export const CONDITION_CODES = Object.keys(CONDITIONS) as readonly Condition[];

export function isCondition(code: unknown): code is Condition {
  return CONDITION_CODES.includes(code as Condition);
}

/** One line. The code may be that of a later release. */
export function describeCondition(code: string): string {
  return isCondition(code) ? `${code}: ${CONDITIONS[code]}` : code;
}
