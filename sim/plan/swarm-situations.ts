// Draws situations that need several things at once, so that independent faults hardly ever cause
// them: entries of a leader that is cut off, a disk that fills up while its node catches up, a
// member that moves to another address, and a failed transfer during a change of members.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

export interface Situations {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly MishapDraft[];
}

/** Clients and operators of these situations, above all others but the streaming client. */
const RIVAL = 230;
const CONSUMER = 231;
const CLEANER = 232;
const HASTY_ADMINISTRATOR = 233;
const HURRIED_WRITER = 234;
const MOVER = 235;
const REFORMER = 236;
const SUCCESSION = 237;
const TOPIC_MAKER = 238;

/** What the plan contains already. */
interface Cluster {
  /** The first nodes are the members at the start. */
  readonly founders: number;
  readonly nodes: number;
  /** Whether an operator may trim the log. */
  readonly mayTrim: boolean;
  readonly hasTopics: boolean;
  /** Whether other operators change the members, too. */
  readonly hasMembers: boolean;
  readonly mishaps: readonly MishapDraft[];
  readonly focus: Focus;
}

/** A node that comes back without its log can only be recognized at its old address. */
const EMPTYING: ReadonlySet<string> = new Set(["wipe", "older-image", "restart"]);

export function drawSituations(prng: Prng, cluster: Cluster, healAtMs: number): Situations {
  const { founders: nodes, hasMembers, mishaps, focus } = cluster;
  const parts: Situations[] = [];
  const [cut, full, move] = [prng.fork("lost tail"), prng.fork("full"), prng.fork("move")];
  const drawAtMs = (own: Prng) => 2000 + own.below(healAtMs - 5000);
  if (cut.chance(focus === "topics" ? 2 : 1, 4))
    parts.push(drawLostTail(cut, cluster, drawAtMs(cut)));
  if (full.chance(focus === "storage" ? 2 : 1, 8))
    parts.push(drawFullCatchUp(full, nodes, drawAtMs(full)));
  const isEmptied = mishaps.some(({ kind }) => EMPTYING.has(kind));
  if (hasMembers && !isEmptied && move.chance(1, 2))
    parts.push(drawMove(move, nodes, drawAtMs(move)));
  const joint = prng.fork("joint");
  if (hasMembers && joint.chance(2, 3)) parts.push(drawFailedSuccession(cluster, drawAtMs(joint)));
  return {
    operations: parts.flatMap(({ operations }) => operations),
    mishaps: parts.flatMap(({ mishaps }) => mishaps),
  };
}

/**
 * The leader is cut off, and for a moment its clients and operators do not notice. What it appends
 * for them is truncated later. Each of them sends one request before, to learn where the leader is.
 */
function drawLostTail(
  prng: Prng,
  { founders, hasMembers, mayTrim, hasTopics }: Cluster,
  cutAtMs: number,
): Situations {
  const atMs = cutAtMs - 250;
  const again = { atMs, times: 2, everyMs: 260 };
  const operations: OperationDraft[] = [
    { kind: "fence", client: RIVAL, ...again },
    { kind: "commit-cursor", client: CONSUMER, ...again, cursor: prng.below(8), guarded: true },
  ];
  const keep = prng.pick([5, 60]);
  if (mayTrim) operations.push({ kind: "trim", client: CLEANER, ...again, keep });
  if (hasTopics) {
    const create = { kind: "create-topic", client: TOPIC_MAKER, partitions: 2 } as const;
    operations.push({ ...create, atMs, topic: 14 }, { ...create, atMs: cutAtMs + 10, topic: 15 });
  }
  if (hasMembers && prng.chance(2, 3)) {
    const change = { client: HASTY_ADMINISTRATOR, node: prng.below(founders) };
    operations.push({ kind: "demote-member", ...change, atMs: cutAtMs + 10 });
    operations.push({ kind: "promote-member", ...change, atMs: cutAtMs + 2500 });
  }
  const forMs = prng.pick([700, 700, 1500]);
  const mishaps: MishapDraft[] = [{ kind: "partition", side: ["leader"], atMs: cutAtMs, forMs }];
  if (prng.chance(1, 4)) {
    const how = prng.pick(["process", "power"] as const);
    mishaps.push({ kind: "crash-at-moment", moment: "truncation", how, atMs: cutAtMs, downMs: 20 });
  }
  return { operations, mishaps };
}

/** A follower returns after many appends, and its disk takes only some of what it missed. */
function drawFullCatchUp(prng: Prng, nodes: number, atMs: number): Situations {
  const node = prng.below(nodes);
  const [forMs, failPerMille] = [prng.pick([800, 1500]), prng.pick([300, 600])];
  const full = { kind: "disk-error", node, error: "full", failPerMille, restartMs: 20 } as const;
  return {
    operations: [
      { kind: "append-stream", client: HURRIED_WRITER, atMs: atMs + 100, batches: 40, bytes: 60 },
    ],
    mishaps: [
      { kind: "partition", side: [node], atMs, forMs },
      { ...full, atMs: atMs + forMs - 20, forMs: 600 },
    ],
  };
}

/** A member gets a new address, and its operator enters that. */
function drawMove(prng: Prng, nodes: number, atMs: number): Situations {
  const node = prng.below(nodes);
  const downMs = prng.pick([20, 300]);
  const asVoter = prng.chance(1, 3);
  return {
    operations: [{ kind: "add-member", client: MOVER, atMs: atMs + downMs + 400, node, asVoter }],
    mishaps: [{ kind: "new-address", node, atMs, downMs }],
  };
}

/**
 * Several voters change at once, and meanwhile leadership is to be transferred. The successor never
 * learns of it, so the leader has to complete the change itself.
 */
function drawFailedSuccession({ founders, nodes }: Cluster, atMs: number): Situations {
  const all = Array.from({ length: nodes }, (_, place) => place);
  // Another node takes the place of the first one, or two of five leave.
  const voters =
    nodes > founders ? all.slice(1, founders + 1) : all.slice(0, Math.max(3, nodes - 2));
  const set = { kind: "set-members", client: REFORMER } as const;
  const back = atMs + 4000;
  return {
    operations: [
      { ...set, atMs, voters },
      { kind: "transfer", client: SUCCESSION, atMs, to: null, inJointMs: 400 },
      { ...set, atMs: back, voters: all.slice(0, founders) },
    ],
    mishaps: [{ kind: "rule", message: "timeout-now", verdict: "drop", atMs, forMs: 3500 }],
  };
}
