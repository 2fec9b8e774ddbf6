// The plan of the cluster in which a user's program runs, and the faults of Cairn's own seeds that
// stand behind those of the program's plan.

import { Prng } from "../../../../src/core/base/prng.ts";
import { type FaultTarget, type Plan, type PlannedFault, planOf } from "../../../plan/plan.ts";
import { nameOf } from "../../../world/server.ts";
import { type AppFault, type AppPlan, CLOCK_ERROR_MS, NODES, NODES_MAX } from "../app-plan.ts";
import { drawSkewMs } from "./clocks.ts";

const MIB = 1024 * 1024;
const NEVER_MS = 2 ** 42;
const DRIFT_PPM_MAX = 20_000;
const LOST_PER_MILLE = 200;
/** A message then takes about 100 ms, and so does an fsync. */
const SLOWDOWN = 100;

/** A cluster without other clients. It is never healed, because the run ends with the program. */
export function clusterPlanOf({ seed, faults, nodes: founders = NODES, options }: AppPlan): Plan {
  const defaults = {
    // PERF: heartbeats are most of the work in a long run. These are as rare as in production.
    heartbeatIntervalMs: 200,
    electionTimeoutMinMs: 400,
    electionTimeoutMaxMs: 800,
    recordBytesMax: MIB,
    batchBytesMax: 2 * MIB,
    segmentBytesMax: 4 * MIB,
  };
  const spares = faults.filter(({ kind }) => kind === "add-member").length;
  const nodes = Math.min(founders + spares, NODES_MAX);
  const places = [...Array(nodes).keys()];
  const prng = new Prng(seed).fork("sim.app drift");
  const drifts = faults.some(({ kind }) => kind === "clock-skew");
  return planOf({
    format: 1,
    settleMs: 1,
    seed,
    nodes,
    ...(nodes > founders && { founders }),
    ...(drifts && { driftPpm: places.map(() => prng.between(-DRIFT_PPM_MAX, DRIFT_PPM_MAX)) }),
    hasKafka: true,
    options: { ...defaults, ...options },
    operations: [],
    mishaps: faults.flatMap((fault) => declareWallSteps(fault, seed, places)),
    healAtMs: NEVER_MS,
  });
}

/** The checkers of retention learn from the plan which clocks may be wrong. These steps never begin. */
function declareWallSteps(
  { kind, nodes, byMs = CLOCK_ERROR_MS }: AppFault,
  seed: string,
  places: readonly number[],
): PlannedFault[] {
  const step = (node: FaultTarget, ms: number): PlannedFault => ({
    kind: "wall-step",
    node,
    byMs: ms,
    atMs: NEVER_MS,
  });
  if (kind === "clock-skew")
    return places.map((place) => step(place, drawSkewMs(seed, nameOf(place), byMs)));
  // To the checkers, "leader" is any one node. A process may embed one.
  if (kind.endsWith("clock-jump"))
    return (nodes ?? (["leader"] as const)).map((node) => step(node, byMs));
  return [];
}

/** The faults that Cairn's own seeds have for this kind. Empty if it has no such twin. */
export function translateFault(
  kind: AppFault["kind"],
  side: readonly FaultTarget[],
  forMs: number,
): PlannedFault[] {
  const span = { atMs: 0, forMs };
  const crash = (how: "process" | "power"): PlannedFault[] =>
    side.map((node) => ({ kind: "crash", node, how, effect: null, atMs: 0, downMs: forMs }));
  switch (kind) {
    case "partition":
    case "leader-isolated":
      return [{ kind: "partition", side: [...side], ...span }];
    case "crash":
    case "node-crash":
      return crash("process");
    case "power-loss":
    case "leader-crash":
      return crash("power");
    case "pause":
    case "node-pause":
      return side.map((node) => ({ kind: "pause", node, ...span }));
    case "slow-disk":
      return side.map((node) => ({ kind: "slow-disk", node, times: SLOWDOWN, ...span }));
    case "lossy-links":
      return [{ kind: "storm", dropPerMille: LOST_PER_MILLE, delayTimes: 1, ...span }];
    case "slow-links":
      return [{ kind: "storm", dropPerMille: 0, delayTimes: SLOWDOWN, ...span }];
    default:
      return [];
  }
}
