// Draws what changes a whole swarm plan with few rows: a user's state machine, a disk that stalls
// and goes on, slow reads, crashes in installations and first starts, a backup for an empty disk, a
// clock that is ahead, small limits, and a consumer group on the default topic.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, type PlannedMishap, planOf } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";
import { drawTarget, places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

const FIRST_MEMBER = 160;
/** No other client uses it. */
const DEFAULT_GROUP = 5;
/** Longer than a node waits for its disk (src/raft/disk-health.ts). */
const STALL_TIMEOUTS = 4.5;

/** The same plan, with some of these. */
export function withExtras(prng: Prng, plan: Plan, focus: Focus): Plan {
  const [stall, reads] = [prng.fork("stall"), prng.fork("slow reads")];
  const group = prng.fork("default group");
  const mayHaveGroups = plan.mishaps.every(({ kind }) => !FOUNDING_AGAIN.has(kind));
  const members = mayHaveGroups && group.chance(1, 10) ? drawDefaultGroup(group) : [];
  const extended: Plan = {
    ...plan,
    options: { ...plan.options, ...drawLimits(prng.fork("limits"), focus) },
    ...(prng.fork("machine").chance(focus === "storage" || focus === "topics" ? 3 : 1, 4)
      ? { hasMachine: true }
      : {}),
    // PERF: trials would add much to the short plans without topics.
    ...(prng.fork("trials").chance(1, focus === "topics" ? 4 : 12) ? { hasTrials: true } : {}),
    ...(prng.fork("empty groups").chance(1, 2) ? { groupsEmptyFirst: true } : {}),
    mishaps: [
      ...withBackups(prng.fork("backups"), plan.mishaps),
      ...(stall.chance(1, 4) ? [drawStall(stall, plan)] : []),
      ...(reads.chance(1, 4) ? [drawSlowReads(reads, plan)] : []),
      ...drawInstallCrashes(prng.fork("install crashes"), plan),
      ...drawEarlyClock(prng.fork("early clock"), plan),
      ...drawFirstCrashes(prng.fork("first crashes"), plan),
    ],
  };
  // PERF: `planOf` takes milliseconds, and only members need its defaults.
  if (members.length === 0) return extended;
  return planOf({ ...extended, operations: [...plan.operations, ...members] });
}

/** Limits and pauses that a run would never reach with their usual values. */
function drawLimits(prng: Prng, focus: Focus): Partial<Plan["options"]> {
  // PERF: scrubbing would make short plans much longer.
  const scrubs =
    prng.chance(1, focus === "topics" ? 4 : 8) && (focus === "topics" || focus === "faults");
  return {
    ...(scrubs ? { scrubBytesPerSecond: prng.pick([16_000, 60_000]), scrubEveryMs: 400 } : {}),
    ...(prng.chance(1, 4) ? { backupPatienceMs: prng.pick([120, 1000]) } : {}),
    ...(prng.chance(1, 6) ? { requestsWaitingMax: 24 } : {}),
  };
}

/** Often early: a crash during the stall makes it an ordinary hang. */
function drawStall(prng: Prng, { nodes, options, healAtMs }: Plan): PlannedMishap {
  const forMs = Math.ceil(STALL_TIMEOUTS * options.electionTimeoutMaxMs);
  const atMs = prng.pick([700, 700 + prng.below(healAtMs - forMs - 1500)]);
  return { kind: "disk-stall", node: drawTarget(prng, nodes), atMs, forMs };
}

function drawSlowReads(prng: Prng, { nodes, healAtMs }: Plan): PlannedMishap {
  const spell = { atMs: 1000 + prng.below(healAtMs - 3000), forMs: prng.pick([1500, 4000]) };
  const byMs = prng.pick([10, 60, 300]);
  return { kind: "slow-reads", node: drawTarget(prng, nodes), byMs, ...spell };
}

/**
 * Each node crashes when its first snapshot has replaced its log, so that the next start has to
 * complete that. Other crashes in installations mostly strike one of the many writes before.
 */
function drawInstallCrashes(prng: Prng, { nodes }: Plan): PlannedMishap[] {
  if (!prng.chance(1, 4)) return [];
  const effect = { nth: 1, of: "rename", edge: "after", files: ".incoming" } as const;
  return places(nodes).map((node) => {
    const how = prng.pick(["process", "power"] as const);
    return { kind: "crash", node, how, effect, atMs: 500, downMs: 20 };
  });
}

/** Nodes crash while they create their directories, or write their first entries. */
function drawFirstCrashes(prng: Prng, { nodes }: Plan): PlannedMishap[] {
  if (!prng.chance(1, 3)) return [];
  return places(nodes).map((node) => {
    const how = prng.pick(["process", "process", "power"] as const);
    const effect = { nth: prng.between(1, 24), of: "any", edge: "after" } as const;
    return { kind: "crash", node, how, effect, atMs: 0, downMs: 10 };
  });
}

/** One clock is ahead in all elections, by too little for a node to doubt it. */
function drawEarlyClock(prng: Prng, { nodes, mishaps }: Plan): PlannedMishap[] {
  if (mishaps.some(({ kind }) => kind === "wall-step") || !prng.chance(1, 4)) return [];
  return [{ kind: "wall-step", node: prng.below(nodes), atMs: 0, byMs: 7_200_000 }];
}

/** Some nodes that return with an empty disk load a backup. */
function withBackups(prng: Prng, mishaps: readonly PlannedMishap[]): PlannedMishap[] {
  return mishaps.map((mishap) => {
    if (mishap.kind !== "wipe" || !mishap.returns || !prng.chance(1, 3)) return mishap;
    return { ...mishap, backupAgeMs: prng.pick([100, 700]) };
  });
}

/** Two members take turns, because the default topic has one partition. */
function drawDefaultGroup(prng: Prng): OperationDraft[] {
  return [0, 1].map((nth) => ({
    kind: "group-member",
    ...{ client: FIRST_MEMBER + nth, group: DEFAULT_GROUP, topics: [], workMs: 200 },
    ...{ atMs: 800 + prng.below(3000), forMs: 1500, leaves: prng.chance(1, 2) },
  }));
}
