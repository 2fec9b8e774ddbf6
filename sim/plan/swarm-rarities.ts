// Draws plans that consist of one rare situation of a node. Each needs a history that other plans
// hardly ever have: no checkpoint yet, no append for seconds, no damaged disk, exactly two voters.
// Later faults or appends would also hide what went wrong. So the cluster has only a short past,
// and heals right after the situation.

import type { Prng } from "../../src/base/prng.ts";
import { type Plan, type PlanDraft, planOf, type Target } from "./plan.ts";
import { withLongAndShortAbsence } from "./swarm-absences.ts";
import { withForgedEntry } from "./swarm-members-apart.ts";
import { places } from "./swarm-mishaps.ts";
import { withClaim } from "./swarm-mistakes.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

/** Adds a situation to a plan. It begins at the plan's time of healing. */
type Rarity = (prng: Prng, plan: Plan) => PlanDraft;

const NODES = 3;
const WRITER = 0;
const SECOND_WRITER = 1;
const ADMINISTRATOR = 2;
const READER = 3;

const PAST_MS = 2400;
const YEAR_MS = 365 * 24 * 3_600_000;

const QUICK: readonly Rarity[] = [
  ...[withQuietAgeing, withQuietAgeing, withLeapWhileDown, withLeapWhileDown],
  ...[withForgery, withForgery, withOutdatedMember, withStrandedChange],
];
/** These wait for gossip, or for a claim to expire. */
const SLOW: readonly Rarity[] = [withFailedMember, withMistakenNeighbour];

export function withRarity(
  prng: Prng,
  draft: Pick<PlanDraft, "format" | "seed" | "options" | "disk">,
  mayBeSlow: boolean,
): PlanDraft {
  const rarity = prng.fork("kind").pick(mayBeSlow ? SLOW : QUICK);
  const past = planOf({ ...draft, ...drawPast(prng.fork("past")) });
  return rarity(prng.fork("situation"), past);
}

/** Clients append, while one leader loses its power and a node is cut off. */
function drawPast(prng: Prng): Pick<PlanDraft, "nodes" | "operations" | "mishaps" | "healAtMs"> {
  const append = { kind: "append", atMs: 500, times: 12, everyMs: 60, bytes: 300 } as const;
  const effect = { nth: 1, of: "sync", edge: "before" } as const;
  const crash = { kind: "crash", node: "leader", how: "power", effect, downMs: 20 } as const;
  return {
    nodes: NODES,
    operations: [
      { ...append, client: WRITER },
      { ...append, client: SECOND_WRITER, bytes: 60 },
      { kind: "stream", client: READER, atMs: 500, node: prng.below(NODES) },
    ],
    mishaps: [
      { kind: "partition", side: [prng.below(NODES)], atMs: 600, forMs: 100 },
      { ...crash, atMs: prng.between(750, 1000) },
    ],
    healAtMs: PAST_MS,
  };
}

function downOf(prng: Prng, nodes: readonly Target[], atMs: number): MishapDraft[] {
  const how = prng.pick(["process", "power", "stop"] as const);
  const way = how === "stop" ? ({ kind: "stop" } as const) : ({ kind: "crash", how } as const);
  return nodes.map((node) => ({ ...way, node, atMs, downMs: 20 }));
}

/** The leader changes after the last append, so only time can make the next one apply its limit. */
function withQuietAgeing(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + 300;
  const retentionMs = prng.pick([800, 1500, 2500]);
  const change = prng.pick(["transfer", "transfer", "leader", "all"] as const);
  const transfer = { kind: "transfer", client: ADMINISTRATOR, atMs } as const;
  const down = { transfer: [], leader: ["leader" as const], all: places(plan.nodes) }[change];
  return {
    ...plan,
    options: { ...plan.options, retentionMs },
    operations: [
      ...plan.operations,
      { kind: "append", client: WRITER, atMs: plan.healAtMs, times: 3, everyMs: 50 },
      ...(change === "transfer" ? [transfer] : []),
    ],
    mishaps: [...plan.mishaps, ...downOf(prng, down, atMs)],
    calmAtMs: atMs + 100,
    healAtMs: atMs + retentionMs + 2600,
  };
}

/**
 * All nodes start with clocks that are far ahead, and with young records. In most plans they have
 * no checkpoint yet, and no append follows.
 */
function withLeapWhileDown(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs;
  const all = places(plan.nodes);
  const retentionMs = prng.pick([2500, 3000]);
  const segmentBytesMax = prng.pick([4096, 65_536, 65_536]);
  const append = { kind: "append", client: WRITER, times: 3, everyMs: 50 } as const;
  const later = prng.chance(1, 4) ? [{ ...append, atMs: atMs + prng.below(retentionMs) }] : [];
  return {
    ...plan,
    options: { ...plan.options, retentionMs, segmentBytesMax },
    operations: [...plan.operations, { ...append, atMs: atMs - 300 }, ...later],
    mishaps: [
      ...plan.mishaps,
      ...downOf(prng, all, atMs),
      ...all.map((node) => ({ kind: "wall-step", node, atMs: atMs + 1, byMs: YEAR_MS }) as const),
    ],
    // Long enough for a hold to be overdue (sim/checks/retention-holds.ts).
    healAtMs: atMs + retentionMs + 3000,
  };
}

function withForgery(prng: Prng, plan: Plan): PlanDraft {
  return withForgedEntry(prng, plan, plan.healAtMs);
}

/**
 * All members are replaced, one after another. The last one stays at the beginning of the log for a
 * while, and hears no leader. The members that it knows from there do not exist any more.
 */
function withOutdatedMember(prng: Prng, plan: Plan): PlanDraft {
  const wipes = prng.shuffled(places(plan.nodes)).map((node, nth) => {
    const atMs = plan.healAtMs + 1200 * nth;
    return { kind: "wipe", node, atMs, downMs: 20, returns: true } as const;
  });
  // The others elect a leader first. It would wait for seconds before it replaces a member itself.
  const requestMs = plan.options.electionTimeoutMaxMs + 200;
  const requests = wipes.map(({ node, atMs }): OperationDraft => {
    const admin = { client: ADMINISTRATOR, atMs: atMs + requestMs };
    return { kind: "replace-member", ...admin, node, withNode: node };
  });
  const { node, atMs } = wipes.at(-1) as (typeof wipes)[number];
  const crash = { kind: "crash", how: "process", downMs: 25 } as const;
  const slow = { kind: "rule", message: "append-reply", verdict: "deliver-after" } as const;
  const silence = { atMs: atMs + requestMs + prng.between(250, 400), forMs: 800 };
  const unheard = (["append-request", "heartbeat"] as const).map((message): MishapDraft => {
    return { kind: "rule", message, to: [node], verdict: "drop", ...silence };
  });
  return {
    ...plan,
    options: { ...plan.options, appendBytesMax: 1024, appendsInFlightMax: 1 },
    operations: [...plan.operations, ...requests],
    mishaps: [
      ...plan.mishaps,
      // A request to an empty node would only time out.
      { kind: "respite", atMs: plan.healAtMs - 100, isGuided: true },
      // Peers notice the end of a process at once, and a loss of power only after seconds.
      ...wipes.map((wipe) => ({ ...crash, node: wipe.node, atMs: wipe.atMs - 5 })),
      ...wipes,
      { ...slow, from: [node], afterMs: 60, atMs, forMs: silence.atMs - atMs },
      ...unheard,
      ...downOf(prng, prng.chance(2, 3) ? [node] : [], silence.atMs),
    ],
    healAtMs: silence.atMs + silence.forMs,
  };
}

/**
 * The leader of two voters gives up its vote, and loses its leadership before any other node has
 * that entry. The other voter cannot win without it, and has the shorter log.
 */
function withStrandedChange(prng: Prng, plan: Plan): PlanDraft {
  const [leader = 0, voter = 0, other = 0] = prng.shuffled(places(plan.nodes));
  const learners = prng.chance(2, 3) ? [other] : [];
  const atMs = plan.healAtMs + 600;
  const before = { client: ADMINISTRATOR, atMs: plan.healAtMs };
  const admin = { client: ADMINISTRATOR, atMs: atMs + 5 };
  const request = prng.pick<OperationDraft>([
    { kind: "demote-member", ...admin, node: leader },
    { kind: "remove-member", ...admin, node: leader },
    { kind: "set-members", ...admin, voters: [voter], learners },
    { kind: "set-members", ...admin, voters: [voter, ...learners] },
  ]);
  const forMs = 3 * plan.options.electionTimeoutMaxMs;
  const unsent = { kind: "rule", message: "append-request", verdict: "drop" } as const;
  const cut: MishapDraft = { kind: "partition", side: [leader], atMs: atMs + 60, forMs };
  return {
    ...plan,
    operations: [
      ...plan.operations,
      { kind: "transfer", ...before, to: leader },
      { kind: "set-members", ...before, voters: [leader, voter], learners },
      request,
    ],
    mishaps: [
      ...plan.mishaps,
      { ...unsent, from: [leader], atMs, forMs },
      ...(prng.chance(1, 2) ? [cut] : downOf(prng, [leader], cut.atMs)),
    ],
    recoversIdle: prng.chance(1, 2),
    healAtMs: cut.atMs + forMs,
  };
}

/** Discovery has seen a member fail before, when it is away for a moment. */
function withFailedMember(prng: Prng, plan: Plan): PlanDraft {
  // Discovery keeps three voters.
  const nodes = NODES + 1;
  const discovery = { expect: nodes, contacts: places(nodes), cleanupMs: prng.pick([1000, 3000]) };
  const gossiping = planOf({ ...plan, nodes, discovery, mishaps: [], settleMs: 180_000 });
  return withLongAndShortAbsence(prng, gossiping);
}

/** Another cluster claims a single node for a while. */
function withMistakenNeighbour(prng: Prng, plan: Plan): PlanDraft {
  // The mistake is made two seconds before healing.
  return withClaim(prng, { ...plan, healAtMs: plan.healAtMs + 2000 });
}
