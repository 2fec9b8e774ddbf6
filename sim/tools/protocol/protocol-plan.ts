// Plans for protocols: the faults, networks and disks of clusters, without the faults that need a
// node of Cairn. An append in the plan is one request of the protocol's clients.

import { Prng } from "../../../src/core/base/prng.ts";
import { NO_ROWS, type Plan, type PlanDraft, planOf } from "../../plan/plan.ts";
import { drawFaults, drawUnmixedPlan } from "../../plan/swarm.ts";
import { isCommonKind } from "../../world/common-faults.ts";

const CLIENTS_MAX = 4;

/** The plan of a seed for this number of processes. Equal seeds give equal plans. */
export function drawProtocolPlan(seed: string, processes: number): Plan {
  const prng = new Prng(seed).fork("protocol plan");
  // Swarm plans are tuned to the features of Cairn, and often change with them.
  const { network, disk, healAtMs } = drawUnmixedPlan(seed, "disks");
  const mishaps = drawFaults(seed, processes, healAtMs);
  return planOf({
    format: 1,
    seed,
    rows: NO_ROWS,
    nodes: processes,
    network,
    disk: { ...disk, capacityBytes: 0 },
    driftPpm: Array.from({ length: processes }, () => prng.between(-200, 200)),
    operations: drawRequests(prng.fork("requests"), healAtMs),
    mishaps: mishaps.filter(({ kind }) => kind === "crash" || isCommonKind(kind)),
    healAtMs,
  });
}

function drawRequests(prng: Prng, healAtMs: number): PlanDraft["operations"] {
  return Array.from({ length: prng.between(1, CLIENTS_MAX) }, (_, client) => {
    const atMs = prng.below(healAtMs >> 1);
    const everyMs = prng.between(20, 500);
    const times = Math.max(1, Math.floor((healAtMs - atMs) / everyMs));
    return { kind: "append" as const, client, atMs, times: prng.between(1, times), everyMs };
  });
}
