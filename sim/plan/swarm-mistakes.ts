// Draws mistakes of operators: restarts of all nodes after some lost their disks, a second
// bootstrap, two clusters that are mixed up, and restored backups.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type MishapDraft = PlanDraft["mishaps"][number];
type OperationDraft = PlanDraft["operations"][number];

/** Numbers of operators, above those of clients and different from each other. */
const BEGINNER = 210;
const NEIGHBOUR = 211;
/** Clients of a second cluster. */
const GUESTS = 100;
/** The most nodes of a plan. */
const NODES_MAX = 7;
/** Operators do nothing before the time of the first election. */
const QUIET_MS = 3000;

/**
 * In one of eight seeds all nodes are restarted: in any order, a minority on empty disks, and so
 * slowly that others may be elected meanwhile.
 */
export function drawRestarts(prng: Prng, nodes: number, healAtMs: number): MishapDraft[] {
  if (!prng.chance(1, 8)) return [];
  return [drawRestart(prng, places(nodes), QUIET_MS + prng.below(healAtMs - 2 * QUIET_MS))];
}

function drawRestart(prng: Prng, all: readonly number[], atMs: number): MishapDraft {
  const order = prng.shuffled([...all]);
  // A cluster with a single founder depends on the first node.
  const losers = prng.chance(1, 2) ? [all[0] as number, ...order] : order;
  const emptied = [...new Set(losers)].slice(0, prng.between(0, Math.floor((all.length - 1) / 2)));
  return {
    kind: "restart",
    nodes: order,
    emptied,
    how: prng.pick(["process", "power"] as const),
    atMs,
    downMs: prng.pick([10, 300, 1500]),
    pauseMs: prng.pick([0, 100, 700, 2500]),
  };
}

/** Adds the mistakes that the seed draws. */
export function withMistakes(prng: Prng, plan: PlanDraft): PlanDraft {
  const { healAtMs } = plan;
  const drawn = withNeighbours(prng, plan);
  const isAlone = prng.fork("alone").chance(1, 2);
  const begun = isAlone ? foundedAlone(drawn) : drawn;
  const own = places(ownNodesOf(drawn));
  const mishaps = [...begun.mishaps];
  const restarts = prng.fork("restarts");
  const times = restarts.between(1, 3);
  const spanMs = Math.floor((healAtMs - 2 * QUIET_MS) / times);
  for (let nth = 0; nth < times; nth++)
    mishaps.push(drawRestart(restarts, own, QUIET_MS + nth * spanMs + restarts.below(spanMs)));
  const backups = prng.fork("backups");
  const restored = backups.chance(1, 6) ? drawRestore(backups, begun) : null;
  const majority = prng.fork("majority");
  if (begun === plan && restored === null && majority.chance(1, 3))
    return withoutMajority(majority, { ...plan, mishaps });
  return {
    ...begun,
    operations: [...begun.operations, ...(restored?.operations ?? [])],
    mishaps: [...mishaps, ...(restored?.mishaps ?? [])].sort((a, b) => a.atMs - b.atMs),
  };
}

/** At the last restart of all nodes a majority has empty disks, but not all. */
function withoutMajority(prng: Prng, plan: PlanDraft): PlanDraft {
  const { nodes } = plan;
  const count = prng.between(Math.floor(nodes / 2) + 1, nodes - 1);
  const emptied = prng.shuffled(places(nodes)).slice(0, count);
  const last = plan.mishaps.findLast(({ kind }) => kind === "restart");
  const mishaps = plan.mishaps.map((mishap) => {
    return mishap === last && mishap.kind === "restart" ? { ...mishap, emptied } : mishap;
  });
  mishaps.sort((a, b) => a.atMs - b.atMs);
  // The cluster may never recover, so the run does not wait long.
  return { ...plan, mishaps, bounded: false, settleMs: 20_000 };
}

function ownNodesOf({ nodes, second }: PlanDraft): number {
  return nodes - (second?.nodes ?? 0);
}

/** The first node bootstraps the cluster alone. The others are added, or join by gossip. */
function foundedAlone(plan: PlanDraft): PlanDraft {
  const discovery = plan.discovery == null ? {} : { discovery: { ...plan.discovery, expect: 1 } };
  const added = plan.discovery == null ? addAll(ownNodesOf(plan), 700) : [];
  return { ...plan, founders: 1, ...discovery, operations: [...plan.operations, ...added] };
}

function addAll(nodes: number, atMs: number): OperationDraft[] {
  return places(nodes)
    .slice(1)
    .map((node) => ({ kind: "add-member", client: BEGINNER, atMs: atMs + 100 * node, node }));
}

/** Only a backup of the first node is left. The other nodes are added again. */
function drawRestore(
  prng: Prng,
  plan: PlanDraft,
): { readonly mishaps: MishapDraft[]; readonly operations: OperationDraft[] } {
  const atMs = QUIET_MS + prng.below(plan.healAtMs - 2 * QUIET_MS);
  const [ageMs, downMs] = [prng.pick([100, 1000, 2500]), prng.pick([10, 500])];
  const operations = plan.discovery == null ? addAll(ownNodesOf(plan), atMs + downMs + 500) : [];
  return { mishaps: [{ kind: "restore", node: 0, ageMs, atMs, downMs }], operations };
}

function withNeighbours(prng: Prng, plan: PlanDraft): PlanDraft {
  if (prng.fork("second").chance(1, 3)) return withSecond(prng.fork("neighbours"), plan);
  const claim = prng.fork("claim");
  return plan.discovery == null && claim.chance(1, 4) ? withClaim(claim, plan) : plan;
}

/**
 * A member takes a single node of another cluster for its own first node, which is down. At the
 * time of healing its address is corrected, so the single node never hears from it again.
 */
export function withClaim(prng: Prng, plan: PlanDraft): PlanDraft {
  const { nodes, healAtMs } = plan;
  const append = { kind: "append", client: GUESTS, atMs: 600, times: 60, everyMs: 200 } as const;
  const producer = prng.fork("producer").chance(1, 2);
  const node = prng.between(1, nodes - 1);
  return {
    ...plan,
    nodes: nodes + 1,
    second: { nodes: 1, sameNames: true, operations: [{ ...append, producer }] },
    mishaps: [
      ...plan.mishaps,
      { kind: "crash", node: 0, how: "process", atMs: healAtMs - 2000, downMs: 2000 },
      { kind: "wrong-address", node, toward: nodes, atMs: healAtMs - 1500, downMs: 100 },
    ],
  };
}

/** A second cluster of one to three nodes, and mishaps that mix the two up. */
function withSecond(prng: Prng, plan: PlanDraft): PlanDraft {
  const { nodes: first, healAtMs } = plan;
  const others = Math.min(prng.pick([1, 1, 3]), NODES_MAX - first);
  const nodes = first + others;
  const [mine, theirs] = [() => prng.below(first), () => first + prng.below(others)];
  const atMs = () => QUIET_MS + prng.below(healAtMs - 2 * QUIET_MS);
  const mishaps: MishapDraft[] = [];
  for (let left = prng.between(1, 3); left > 0; left--) {
    const [node, toward] = prng.chance(1, 2) ? [mine(), theirs()] : [theirs(), mine()];
    const forMs = prng.pick([500, 3000]);
    if (prng.chance(1, 2))
      mishaps.push({ kind: "address-reused", node, by: toward, atMs: atMs(), forMs });
    else mishaps.push({ kind: "wrong-address", node, toward, atMs: atMs(), downMs: 100 });
  }
  const append = { kind: "append", client: GUESTS, atMs: 600, times: 60 } as const;
  const asks: OperationDraft[] = prng.chance(1, 2)
    ? [{ kind: "add-member", client: NEIGHBOUR, atMs: atMs(), node: theirs() }]
    : [];
  const producer = prng.fork("producer").chance(1, 2);
  const sameNames = plan.discovery == null && prng.chance(1, 2);
  // If both clusters use the same names, a node without a log that reaches the other cluster by
  // this address would become a member there, next to the one with its name. Checkers could then
  // not know which of the two an operator means.
  const isUnclear = ({ kind }: MishapDraft) => sameNames && kind === "address-reused";
  return {
    ...plan,
    nodes,
    second: {
      nodes: others,
      sameNames,
      operations: [{ ...append, producer, everyMs: Math.floor(healAtMs / 70) }],
    },
    operations: [...plan.operations, ...asks],
    mishaps: [...plan.mishaps, ...mishaps.filter((mishap) => !isUnclear(mishap))],
  };
}
