// The table from which all plans are drawn. A weight says how often a hundred plans of a profile
// draw the row: with 150, every plan has it once and half of them twice. A row that conflicts with
// an earlier one is left out (sim/plan/traits.ts).

import { PROFILES, type Profile } from "./profiles.ts";

// biome-ignore format: a table
export const WEIGHTS = {
  // Setups (rows/setups.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "five-nodes":                 [   12,   20,  33,   33,     33,       33,       33,      33,  33],
  "slow-timers":                [    0,    0,   0,    0,      0,        0,        0,       0, 100],
  "unbounded-damage":           [    0,    0,   0,    0,      0,      100,        0,       0,   0],
  "no-faults":                  [    0,    0, 100,    0,      0,        0,        0,       0,   0],
  "gossip-absences":            [  0.7,    2,   0,    0,      0,        0,       35,       0,   0],
  "gossip":                     [  0.5,    1,   0,    0,      0,        0,      100,       0,   0],
  "operator-mistakes":          [    2,    4,   0,    0,      0,        0,        0,     100,   0],
  "restored-transactions":      [    2,    3,   0,    0,      0,        0,        0,       0,   0],
  "small-disks":                [    6,    6,   0,    0,      0,        0,        0,       0,   0],
  "offload-steps":              [    7,    9,   0,    0,      0,        0,        0,       0,   0],
  "kafka-steps":                [   10,   10,   0,    0,      0,        0,        0,       0,   0],
  "library-steps":              [   11,   10,   0,    0,      0,        0,        0,       0,   0],
  "compacted-transactions":     [    3,    3,   0,    0,      0,        0,        0,       0,   0],
  "resting-group":              [    2,    2,   0,    0,      0,        0,        0,       0,   0],
  "restored-objects":           [    4,    5,   0,    0,      0,        0,        0,       0,   0],
  "wrong-stores":               [   14,   10,   0,    0,      0,        0,        0,       0,   0],
  "copied-cluster":             [    3,    3,   0,    0,      0,        0,        0,       0,   0],
  "revoked-rights":             [    8,    8,   0,    0,      0,        0,        0,       0,   0],
  "measured-disks":             [   25,   25,  25,   25,     25,       25,       25,      25,   0],
  "spare-nodes":                [   15,   25,  25,   25,     25,       25,        0,       0,  25],
  "default-topic-only":         [   30,   30,  40,   50,     50,       60,       60,       0,  50],
  "topics":                     [  100,  100, 100,  100,    100,      100,      100,       0, 100],
  "rolling-upgrade":            [    5,   10,   0,    0,      0,        0,        0,       0,   0],
  "state-machine":              [   50,   50,   0,    0,      0,        0,        0,       0,   0],
  "trial-starts":               [    6,   15,   0,   10,      0,        0,        0,       0,   0],
  "quick-start":                [    0,    0,   0,   50,     50,        0,       50,      50,   0],
  "scrubbing":                  [   10,   20,  25,   25,      0,       25,        0,       0,   0],
  "unordered-network":          [   60,   70,   0,   70,    100,       70,       70,      70,  70],
  "lossy-network":              [   25,   35,   0,   50,    100,       50,       70,      70,  50],
  "skewed-clocks":              [   35,   40,  50,   50,     50,       50,       50,      50,  50],
  "crash-in-first-start":       [   20,   30,   0,   30,      0,        0,       30,       0,   0],
  "crash-after-snapshot":       [   15,   25,   0,   25,      0,        0,        0,       0,  25],
  "failed-repairs":             [   25,    0,   0,   30,      0,        0,        0,       0,   0],

  // Workloads (rows/workloads.ts, rows/library.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "appends":                    [  125,  200, 400,  400,    400,      400,      300,     300, 400],
  "pipelined-appends":          [   12,   12,  12,   12,     12,       12,       12,      12,  12],
  "reads":                      [   70,  100, 200,  100,    100,      100,      100,     100, 200],
  "cursors":                    [   40,   70, 100,   70,     70,       70,       70,      70, 100],
  "fencing":                    [   15,   30,  33,   33,     33,       33,       33,      33,  33],
  "trims":                      [   15,   30,  30,   40,     30,       30,       30,       0,  30],
  "retention":                  [   14,   25,  25,   25,     25,       25,       25,       0,  25],
  "backups":                    [   13,   30,  33,   33,     33,       33,        0,       0,  33],
  "transfers":                  [   20,   35,  33,   33,     33,       33,        0,       0,  33],
  "member-changes":             [   22,   35,  40,   40,     40,       40,        0,       0,  40],
  "topic-traffic":              [   50,  130, 150,  100,    100,      100,      100,       0, 150],
  "topic-churn":                [   20,   30,  30,   30,     30,       30,       30,       0,  30],
  "topic-retention":            [   20,   40,  30,   30,     30,       30,       30,       0,  30],
  "cluster-retention":          [   22,   20,  15,   15,     15,       15,       15,       0,  15],
  "late-compaction":            [   20,   40,  30,   30,     20,        0,        0,       0,  30],
  "cleaning":                   [   20,   40,   0,   50,      0,        0,        0,       0,   0],
  "consumer-group":             [   15,   50,  50,   20,     30,        0,        0,       0,   0],
  "classic-group":              [   22,   35,  30,   10,     20,        0,        0,       0,   0],
  "client-library":             [   70,   75,  70,   50,     70,        0,        0,       0,  50],
  "kafka-clients":              [   20,   35,  40,   25,     40,        0,        0,       0,  25],
  "transactions":               [   28,   40,  40,   30,     40,        0,        0,       0,  25],
  "topic-owner":                [   30,    0,  25,   15,     25,        0,        0,       0,   0],
  "visitors":                   [   75,   50,  25,    0,      0,        0,        0,       0,   0],
  "workers":                    [   36,   25,  25,   15,     25,        0,        0,       0,  15],

  // For the topics of all rows (rows/offload.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "offloading":                 [   35,   35,  35,   35,     35,        0,        0,       0,   0],

  // Random faults (rows/faults.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "outage":                     [  100,  100,   0,  100,    100,      100,      100,     100, 100],
  "crash":                      [   15,   30,   0,   60,     40,       60,       60,      30,  90],
  "crash-at-disk-operation":    [   25,  130,   0,  250,    150,      150,      150,      60, 600],
  "crash-in-election":          [   15,   30,   0,   50,     50,       50,       60,      30, 400],
  "crash-in-maintenance":       [   15,   30,   0,   90,     20,       50,       30,      10, 400],
  "crash-loop":                 [    4,    8,   0,   15,     10,       15,       15,       5,  20],
  "blackout":                   [    6,   12,   0,   30,     10,       60,       25,      10,  50],
  "restart-all":                [    3,    6,   0,    0,      0,        0,        0,       0,   0],
  "pause":                      [    8,   16,   0,   30,     40,       30,       40,      15,  90],
  "busy-processes":             [   10,   16,   0,   10,     10,        0,        0,       0,   0],
  "partition":                  [   15,   35,   0,   60,    160,       60,       90,      40, 200],
  "one-way":                    [    8,   16,   0,   25,    130,       25,       40,      20,  90],
  "pairs-cut":                  [    8,   16,   0,   25,    130,       25,       40,      15,  70],
  "flapping":                   [    3,    6,   0,   10,     70,       10,       15,       5,  20],
  "clog":                       [    6,   12,   0,   20,    130,       20,       30,      15,  60],
  "storm":                      [    4,    8,   0,   15,     80,       15,       25,      10,  40],
  "broken-links":               [    9,   18,   0,   25,    180,       25,       40,      20,  80],
  "corrupt-frames":             [    4,    8,   0,   15,     80,       15,       25,      10,  40],
  "frame-rule":                 [   10,   20,   0,   30,     90,       30,       40,      20,  90],
  "overlapping-reads":          [   20,   30,   0,    0,     50,        0,        0,       0,   0],
  "new-address":                [    8,   14,   0,    0,     20,        0,        0,       0,   0],
  "clock-step":                 [    6,   12,   0,   30,     30,       30,       30,      20,  90],
  "clock-leap":                 [    4,    8,   0,   15,     15,       15,       15,       5,  25],
  "shorter-retention":          [    2,    4,   0,    5,      5,        5,        5,       0,   5],
  "slow-disk":                  [    5,   10,   0,  130,     15,       20,        0,       0,  40],
  "slow-reads":                 [    8,   16,   0,   50,      0,        0,        0,       0,   0],
  "disk-stall":                 [    6,   14,   0,   30,      0,        0,        0,       0,   0],
  "disk-hang":                  [    3,    7,   0,   70,     10,       20,        0,       0,  30],
  "disk-error":                 [    8,   16,   0,  150,     15,       30,        0,       0,  40],
  "file-fault":                 [   25,   50,   0,  150,      0,        0,        0,       0,   0],
  "misreads":                   [    5,   10,   0,  130,     10,      130,        0,       0,  30],
  "filled-disks":               [    6,   12,   0,   50,     10,       10,        0,       0,  20],
  "bit-rot":                    [    8,   16,   0,  150,     15,       30,        0,       0,  30],
  "lost-write":                 [    5,   10,   0,  130,     15,      160,        0,       0,  30],
  "lost-file":                  [    7,   14,   0,   80,     10,       15,        0,       0,  20],
  "replaced-disk":              [    9,   18,   0,  110,     20,      160,        0,       0,  50],
  "rollback":                   [    3,    6,   0,   40,      0,       40,        0,       0,  20],

  // Scenes (rows/scenes.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "deposed-leader":             [   20,   45,   0,    0,      0,        0,        0,       0,   0],
  "two-leaders":                [   20,   35,   0,    0,      0,        0,        0,       0,   0],
  "joint-change":               [   12,   25,   0,    0,      0,        0,        0,       0,   0],
  "restart-under-load":         [   12,   25,   0,    0,      0,        0,        0,       0,   0],
  "full-disk":                  [   11,   25,   0,    0,      0,        0,        0,       0,   0],
  "corrupt-reads":              [    8,   18,   0,    0,      0,        0,        0,       0,   0],
  "slow-repair":                [   14,   30,   0,    0,      0,        0,        0,       0,   0],
  "repeated-loss":              [  1.5,    3,   0,    0,      0,        0,        0,       0,   0],
  "silent-loss":                [    3,    6,   0,   20,      0,        0,        0,       0,   0],
  "trimmed-refill":             [    2,    5,   0,    0,      0,        0,        0,       0,   0],
  "snapshot":                   [   18,   25,   0,    0,      0,        0,        0,       0,   0],
  "snapshot-over-tail":         [    2,    4,   0,    0,      0,        0,        0,       0,   0],
  "snapshot-after-entries":     [    4,    8,   0,    0,      0,        0,        0,       0,   0],
  "overtaken-snapshots":        [  1.5,    4,   0,    0,      0,        0,        0,       0,   0],
  "snapshot-during-reads":      [  1.5,    4,   0,    0,      0,        0,        0,       0,   0],
  "busy-log":                   [  2.5,    5,   0,    0,      0,        0,        0,       0,   0],
  "slow-return":                [    2,    5,   0,    0,      0,        0,        0,       0,   0],
  "archived-snapshot":          [   10,   20,   0,    0,      0,        0,        0,       0,   0],
  "archive-repair":             [    8,   16,   0,    0,      0,        0,        0,       0,   0],
  "overtaken-reads":            [   10,    0,   0,   20,      0,        0,        0,       0,   0],
  "old-directory":              [    4,   10,   0,    0,      0,        0,        0,       0,   0],
  "old-copy":                   [    4,   10,   0,    0,      0,        0,        0,       0,   0],
  "moved-disks":                [    2,    5,   0,    0,      0,        0,        0,       0,   0],
  "transactions-in-snapshot":   [    6,   10,   0,    0,      0,        0,        0,       0,   0],
  "rack-cut-off":               [    4,    6,   0,    0,      0,        0,        0,       0,   0],
  "wide-topic":                 [    3,    6,   0,    0,      0,        0,        0,       0,   0],

  // Endings (rows/endings.ts). A plan has one at most.
  //                            quick swarm calm disks network unbounded discovery operator long
  "partial-change":             [   15,   20,   0,    0,      0,        0,        0,       0,   0],
  "outdated-member":            [    1,    2,   0,    0,      0,        0,        0,       0,   0],
  "removed-member":             [    2,    4,   0,    0,      0,        0,        0,       0,   0],
  "comeback":                   [    5,    8,   0,    0,      0,        0,        0,       0,   0],
  "rebalance":                  [   10,   16,   0,    0,      0,        0,        0,       0,   0],
  "full-leader":                [  1.5,    3,   0,    0,      0,        0,        0,       0,   0],
  "lost-trim":                  [    4,    8,   0,    0,      0,        0,        0,       0,   0],
  "emptied-log":                [    2,    5,   0,    0,      0,        0,        0,       0,   0],
  "forged-entry":               [    7,   12,   0,    0,      0,        0,        0,       0,   0],
  "topic-growth":               [    2,    4,   0,    0,      0,        0,        0,       0,   0],
  "ageing":                     [    3,    6,   0,    0,      0,        0,        0,       0,   0],
  "leap-with-retention":        [    3,    6,   0,    0,      0,        0,        0,       0,   0],
  "leap-and-back":              [    3,    6,   0,    0,      0,        0,        0,       0,   0],
  "election-with-wrong-clocks": [    4,    8,   0,    0,      0,        0,        0,       0,   0],

  // After healing (rows/setups.ts)
  //                            quick swarm calm disks network unbounded discovery operator long
  "permanent-failure":          [   35,   40,   0,   50,     50,       50,       50,       0,  50],
  "final-changes":              [   20,   50,   0,    0,      0,        0,        0,       0,   0],
  "final-blackout":             [   20,   30,   0,    0,      0,        0,        0,       0,   0],
  "idle-recovery":              [   50,   50,   0,    0,      0,        0,        0,       0,   0],
  "early-end":                  [  100,    0,   0,    0,      0,        0,        0,       0,   0],

  // Fuzzers of single components (sim/solo). The profile "fuzzers" has only these, as in "swarm".
  //                            quick swarm calm disks network unbounded discovery operator long
  "fuzz-state":                 [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-transactions":          [    0,   60,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-groups":                [    0,   48,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-retention":             [    0,   60,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-compaction":            [    0,   50,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-log":                   [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-log-faults":            [    0,   48,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-leader":                [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-changes":               [    0,   48,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-links":                 [    0,   40,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-fetches":               [    0,   40,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-snapshots":             [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-backups":               [    0,   50,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-repairs":               [    0,   50,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-change-plan":           [    0,   48,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-raft":                  [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-applier":               [    0,   50,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-clocks":                [    0,   44,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-digests":               [    0,   48,   0,    0,      0,        0,        0,       0,   0],
  "fuzz-serf":                  [    0,   20,   0,    0,      0,        0,       20,       0,   0],
  "fuzz-archive":               [    0,   30,   0,    0,      0,        0,        0,       0,   0],
} as const satisfies Record<string, { readonly length: 9 }>;
export type RowName = keyof typeof WEIGHTS;

/** How long workloads and random faults last. */
export const LENGTH_MS: Readonly<Record<Profile, number>> = {
  quick: 1600,
  swarm: 4000,
  calm: 8000,
  disks: 10_000,
  network: 14_000,
  unbounded: 10_000,
  discovery: 10_000,
  operator: 10_000,
  long: 3_600_000,
  fuzzers: 600,
};

export function weightOf(name: RowName, profile: Profile): number {
  if (profile === "fuzzers") return name.startsWith("fuzz-") ? weightOf(name, "swarm") : 0;
  return WEIGHTS[name][PROFILES.indexOf(profile)] ?? 0;
}
