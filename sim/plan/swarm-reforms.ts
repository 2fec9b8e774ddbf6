// Draws what meets in Raft after all other faults: a cluster of any size, a request of an operator
// whose entries reach only some nodes, a condition of one member, and a cut. Each part is drawn by
// itself. Clients are mostly idle, so that no later entry hides a mistake at the end of a log.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";
import { drawTarget, places } from "./swarm-mishaps.ts";
import { mishapsOf } from "./swarm-overlaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

interface Parts {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly MishapDraft[];
}

interface Round extends Parts {
  readonly endsAtMs: number;
}

/** The members of a round. The first voter leads. */
interface Members {
  readonly voters: number[];
  readonly learners: number[];
}

const ADMINISTRATOR = 60;
const WRITER = 61;
const TRIMMER = 62;
const FIRST_READER = 63;
const READERS = 4;

/** The cluster finds a leader, and takes on the members of the round. */
const PREPARING_MS = 1000;
/** Longer than a leader waits between two offers of its leadership (src/node/disk-handover.ts). */
const SECOND_OFFER_MS = 6800;

/** After these the disk of a leader may not be damaged, too (sim/cluster/disk-damage.ts). */
const DAMAGING: ReadonlySet<string> = new Set(["bit-rot", "lose-file", "lost-write", "wipe"]);

/** The same plan, in some seeds with such situations before healing. */
export function withReforms(prng: Prng, plan: Plan, focus: Focus): Plan {
  const { healAtMs: calmAtMs, mishaps } = plan;
  // A filled disk stays full until healing, and a node that has moved dials only its old peers.
  const isLasting = (mishap: Plan["mishaps"][number]) =>
    FOUNDING_AGAIN.has(mishap.kind) || mishap.kind === "disk-filled" || "isOldGone" in mishap;
  if (plan.calmAtMs !== undefined || focus === "topics" || mishaps.some(isLasting)) return plan;
  if (!prng.chance(focus === "consensus" ? 2 : 1, 3)) return plan;
  const draw = focus === "consensus" ? drawReform : drawUnfitLeader;
  const rounds = [draw(prng.fork("first"), plan, calmAtMs + PREPARING_MS)];
  const { endsAtMs } = rounds[0] as Round;
  if (draw === drawReform) rounds.push(draw(prng.fork("second"), plan, endsAtMs + PREPARING_MS));
  const earlier = mishaps.filter(({ kind, atMs }) => {
    return atMs < calmAtMs && (draw === drawReform || !DAMAGING.has(kind));
  });
  return planOf({
    ...plan,
    operations: [...plan.operations, ...rounds.flatMap((round) => round.operations)],
    mishaps: [...earlier, ...rounds.flatMap((round) => round.mishaps)],
    calmAtMs,
    healAtMs: (rounds.at(-1) as Round).endsAtMs,
    // If the unfit leader failed for good, it would not have to hand over.
    outside: draw === drawReform ? plan.outside : [],
  });
}

/** The same plan, in some seeds with small limits, overlapping reads, or an idle recovery. */
export function withRaftExtras(prng: Prng, plan: Plan, focus: Focus): Plan {
  const [recent, reads] = [prng.fork("recent entries"), prng.fork("reads")];
  const limit = recent.chance(1, 4) ? { recentEntriesMax: recent.pick([1, 4, 16]) } : {};
  const idle = prng.fork("idle").chance(1, 2) ? { recoversIdle: true } : {};
  const extended = { ...plan, ...idle, options: { ...plan.options, ...limit } };
  if (focus === "storage" || !reads.chance(1, 2)) return extended;
  const { operations, mishaps } = drawReads(reads, plan, 700 + reads.below(plan.healAtMs - 2000));
  return planOf({
    ...extended,
    operations: [...plan.operations, ...operations],
    mishaps: [...plan.mishaps, ...mishaps],
  });
}

function drawReform(prng: Prng, plan: Plan, atMs: number): Round {
  const members = drawMembers(prng, plan.nodes);
  const all = [...members.voters, ...members.learners];
  const [leader = 0, ...others] = all;
  // A leader steps down, and another node stands for election.
  const forMs = 3 * plan.options.electionTimeoutMaxMs;
  const admin = { client: ADMINISTRATOR, atMs: atMs - PREPARING_MS + 300 };
  const operations: OperationDraft[] = [
    ...all.map((node): OperationDraft => ({ kind: "add-member", ...admin, node, asVoter: false })),
    { kind: "set-members", ...admin, ...members },
    { kind: "transfer", ...admin, to: leader },
    drawRequest(prng, members, plan.nodes, atMs + 5),
  ];
  const deaf = others.filter(() => prng.chance(3, 5));
  const side = all.filter((node) => !deaf.includes(node));
  const unsent = { kind: "rule", message: "append-request", verdict: "drop" } as const;
  const mishaps: MishapDraft[] = [
    ...(deaf.length > 0 ? [{ ...unsent, from: [leader], to: deaf, atMs, forMs }] : []),
    ...drawCut(prng, leader, side, atMs + prng.pick([30, 60, 250]), forMs),
  ];
  if (prng.chance(1, 3)) {
    const condition = prng.pick(["lost end", "lost end", "full", "corrupt", "stalled"] as const);
    const spell = { node: prng.pick(all), followers: others, rotten: "records" } as const;
    mishaps.push(...mishapsOf(condition, { ...spell, atMs: atMs - 100, forMs }));
  }
  if (prng.chance(1, 3))
    operations.push({ kind: "append", client: WRITER, atMs, times: 3, everyMs: 10, bytes: 700 });
  const reads = prng.chance(1, 3) ? [drawReads(prng, plan, atMs)] : [];
  return {
    operations: [...operations, ...reads.flatMap((each) => each.operations)],
    mishaps: [...mishaps, ...reads.flatMap((each) => each.mishaps)],
    endsAtMs: atMs + forMs + 250,
  };
}

function drawMembers(prng: Prng, nodes: number): Members {
  const all = prng.shuffled(places(nodes));
  const voters = all.slice(0, prng.pick([1, 2, 2, 2, 3, 3, 4]));
  return { voters, learners: all.slice(voters.length).filter(() => prng.chance(4, 5)) };
}

function drawRequest(prng: Prng, members: Members, nodes: number, atMs: number): OperationDraft {
  const { voters, learners } = members;
  const admin = { client: ADMINISTRATOR, atMs };
  const node = prng.chance(1, 2) ? (voters[0] ?? 0) : prng.pick(voters);
  const other = prng.pick(learners.length > 0 ? learners : voters);
  return prng.pick<OperationDraft>([
    { kind: "demote-member", ...admin, node },
    { kind: "remove-member", ...admin, node },
    { kind: "promote-member", ...admin, node: other },
    { kind: "replace-member", ...admin, node, withNode: other },
    { kind: "set-members", ...admin, ...drawMembers(prng, nodes) },
    { kind: "set-members", ...admin, voters: [...learners, node], learners: [] },
    { kind: "transfer", ...admin, to: prng.pick([null, node]) },
  ]);
}

/** `side` are the leader and the members that get its entries. */
function drawCut(
  prng: Prng,
  leader: number,
  side: number[],
  atMs: number,
  forMs: number,
): MishapDraft[] {
  const how = prng.pick(["process", "power"] as const);
  return prng.pick<MishapDraft[]>([
    [],
    [{ kind: "partition", side, atMs, forMs }],
    [{ kind: "partition", side, atMs, forMs }],
    [{ kind: "partition", side: [leader], atMs, forMs }],
    [{ kind: "pause", node: leader, atMs, forMs }],
    [{ kind: "crash", node: leader, how, atMs, downMs: prng.pick([20, forMs]) }],
  ]);
}

/** Linearizable reads arrive while earlier ones wait for slow replies. */
function drawReads(prng: Prng, { nodes, options }: Plan, atMs: number): Parts {
  const afterMs = Math.ceil(options.heartbeatIntervalMs * prng.pick([0.5, 1.5]));
  const usual = drawTarget(prng, nodes);
  const operations = places(READERS).map((nth): OperationDraft => {
    const node = prng.chance(3, 4) ? usual : drawTarget(prng, nodes);
    const once = { node, withinMs: prng.pick([20, 400, 400]) };
    const beginsAtMs = atMs + prng.pick([0, prng.below(afterMs)]);
    return { kind: "check-tail", client: FIRST_READER + nth, atMs: beginsAtMs, times: 2, once };
  });
  const message = prng.pick(["read-request", "read-reply", "append-reply"] as const);
  const late = { kind: "rule", verdict: "deliver-after", afterMs } as const;
  return { operations, mishaps: [{ ...late, message, atMs, forMs: 2 * afterMs }] };
}

/**
 * A leader has to hand over, because its disk is full or because a follower needs a checkpoint that
 * it cannot read. Its first offer may be lost.
 */
function drawUnfitLeader(prng: Prng, plan: Plan, atMs: number): Round {
  const { segmentBytesMax, retentionMs } = plan.options;
  const [leader = 0, follower = 0] = prng.shuffled(places(plan.founders ?? plan.nodes));
  const operations: OperationDraft[] = [
    { kind: "transfer", client: ADMINISTRATOR, atMs: atMs - 400, to: leader },
  ];
  const append = { kind: "append", client: WRITER, atMs: atMs + 100, bytes: 1400 } as const;
  const lost = { kind: "rule", message: "timeout-now", verdict: "drop", atMs } as const;
  // Retention by age is checked, so no operator may trim then.
  if (segmentBytesMax > 8192 || retentionMs !== null || prng.chance(1, 3)) {
    const spell = { node: leader, followers: [], rotten: "records", atMs } as const;
    return {
      operations: [...operations, append],
      mishaps: [
        { ...lost, forMs: 1000 },
        ...mishapsOf("full", { ...spell, forMs: SECOND_OFFER_MS }),
      ],
      endsAtMs: atMs + SECOND_OFFER_MS,
    };
  }
  const trim = { kind: "trim", client: TRIMMER, atMs: atMs + 500, keep: 0 } as const;
  return {
    operations: [...operations, { ...append, times: 2 + Math.ceil(segmentBytesMax / 700) }, trim],
    mishaps: [
      { kind: "partition", side: [follower], atMs, forMs: 900 },
      { kind: "bit-rot", node: leader, file: "checkpoint", bits: 8, atMs: atMs + 850 },
    ],
    endsAtMs: atMs + 1600,
  };
}
