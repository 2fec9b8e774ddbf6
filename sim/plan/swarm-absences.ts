// Draws what happens to the members of a cluster with gossip after all other faults. Gossip takes
// seconds to declare a member failed, which is longer than other faults last.

import type { Prng } from "../../src/base/prng.ts";
import { type Plan, type PlanDraft, planOf } from "./plan.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const ADMINISTRATOR = 67;

/** Gossip declares a member failed, and the leader's discovery looks. */
const FAILING_MS = 9000;
/** A node that has returned becomes a voter again. */
const RETURNING_MS = 2000;
/** So that late nodes have joined when the absences begin. */
const LATE_MS_MAX = 3000;
/** A plan without other faults only has to found its cluster first. */
const FOUNDING_MS = 7000;

const LONG = ["down", "gossip cut", "removed"] as const;
const SHORT = ["restarted", "restarted", "moved", "emptied"] as const;
type Absence = (typeof LONG)[number] | (typeof SHORT)[number];

/** The same plan, in some seeds with long and short absences in turns, often of the same node. */
export function withAbsences(prng: Prng, plan: Plan): Plan {
  const { discovery, nodes } = plan;
  if (discovery === null || nodes < 4 || !prng.chance(3, 4)) return plan;
  const isQuiet = prng.chance(1, 2);
  const calmAtMs = isQuiet ? FOUNDING_MS : plan.healAtMs;
  const operations: OperationDraft[] = plan.operations.filter(({ kind, atMs }) => {
    return atMs < calmAtMs && kind !== "remove-member";
  });
  const mishaps: MishapDraft[] = isQuiet ? [] : plan.mishaps.filter(({ atMs }) => atMs < calmAtMs);
  const usual = prng.below(nodes);
  let atMs = calmAtMs + RETURNING_MS;
  for (const kinds of [LONG, SHORT, LONG, SHORT]) {
    const kind = prng.pick<(typeof kinds)[number]>(kinds);
    const node = prng.chance(3, 4) ? usual : prng.below(nodes);
    if (kind === "removed")
      operations.push({ kind: "remove-member", client: ADMINISTRATOR, atMs, node });
    else mishaps.push(absenceOf(kind, node, atMs));
    atMs += lengthMsOf(kind) + RETURNING_MS;
  }
  const cleanupMs = prng.pick([500, 500, 2000, 60_000]);
  return planOf({
    ...plan,
    network: isQuiet ? {} : plan.network,
    discovery: { ...discovery, cleanupMs, lateMs: Math.min(discovery.lateMs, LATE_MS_MAX) },
    ...{ operations, mishaps, calmAtMs, healAtMs: atMs, outside: [] },
  });
}

/** A plan with gossip and no faults, with a long absence of one node and then a short one. */
export function withLongAndShortAbsence(prng: Prng, plan: Plan): PlanDraft {
  const node = prng.below(plan.nodes);
  const [long, short] = [prng.pick(["down", "gossip cut"] as const), prng.pick(SHORT)];
  const againAtMs = FOUNDING_MS + lengthMsOf(long) + RETURNING_MS;
  return {
    ...plan,
    mishaps: [absenceOf(long, node, FOUNDING_MS), absenceOf(short, node, againAtMs)],
    healAtMs: againAtMs + lengthMsOf(short),
  };
}

function lengthMsOf(kind: Absence): number {
  return kind === "down" || kind === "gossip cut" ? FAILING_MS : 600;
}

function absenceOf(kind: Exclude<Absence, "removed">, node: number, atMs: number): MishapDraft {
  const down = { node, atMs, downMs: lengthMsOf(kind) };
  if (kind === "gossip cut") return { kind: "gossip-cut", node, atMs, forMs: down.downMs };
  if (kind === "moved") return { kind: "new-address", ...down, isOldGone: true };
  if (kind === "emptied") return { kind: "wipe", ...down, returns: true };
  return { kind: "crash", how: "process", ...down };
}
