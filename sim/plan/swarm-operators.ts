// Draws what operators do: trims, backups, changes of members, and transfers of leadership.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf, type Target } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";
import { drawTarget, places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

/** Operators have numbers above those of clients. */
const TRIMMER = 200;
const ADMINISTRATOR = 201;
const MOVER = 202;
const KEEPER = 203;
const HASTY_MOVER = 204;

/** Who or what trims the log, by the focus of the plan. */
const TRIMMED_BY = {
  others: ["nobody", "nobody", "nobody", "asked", "asked", "size", "age"],
  consensus: ["nobody", "nobody", "asked"],
  storage: ["asked", "asked", "asked", "asked", "size", "age"],
} as const;

/** Each segment costs hundreds of events, and thousands if it has topics. */
const DEFAULT_SEGMENTS = [4096, 5120, 8192];
const TOPIC_SEGMENTS = [6144, 8192];

/** Plans whose log is trimmed have small segments, so that there is something to remove. */
export function drawMaintenance(
  prng: Prng,
  healAtMs: number,
  focus: Focus,
): { options: PlanDraft["options"]; operations: OperationDraft[] } {
  const why = prng.pick(
    TRIMMED_BY[focus === "consensus" || focus === "storage" ? focus : "others"],
  );
  if (why === "nobody") return { options: {}, operations: [] };
  const segmentBytesMax = prng.pick(
    focus === null ? [3072, 4096, 8192] : focus === "topics" ? TOPIC_SEGMENTS : DEFAULT_SEGMENTS,
  );
  const options = { segmentBytesMax, preallocateBytes: prng.pick([0, 512, 4096]) };
  if (why === "size") {
    const retentionBytes = segmentBytesMax * prng.between(1, 6);
    return { options: { ...options, retentionBytes }, operations: [] };
  }
  if (why === "age")
    return { options: { ...options, retentionMs: prng.pick([500, 3000]) }, operations: [] };
  const times = prng.between(4, focus === null ? 30 : 8);
  const everyMs = Math.floor((healAtMs - 1000) / (times + 1));
  const keep = prng.pick([0, 5, 30, 150]);
  const trim = { kind: "trim", client: TRIMMER, atMs: 1000, times, everyMs, keep } as const;
  return { options, operations: [trim] };
}

/** In some seeds a client takes backups, of any node and at any speed. */
export function drawBackups(prng: Prng, nodes: number, healAtMs: number): OperationDraft[] {
  if (!prng.chance(1, 3)) return [];
  return Array.from({ length: prng.between(2, 5) }, () => ({
    kind: "backup",
    client: KEEPER,
    atMs: 1500 + prng.below(healAtMs - 3000),
    times: prng.between(1, 4),
    everyMs: prng.pick([100, 1500]),
    node: drawTarget(prng, nodes),
    partBytes: prng.pick([1024, 8192, 65_536]),
    pauseMs: prng.pick([0, 0, 20, 150]),
  }));
}

/** The members and leaders that were drawn. */
export interface Changes {
  /** Including nodes that are no members at first. */
  readonly nodes: number;
  readonly hasMembers: boolean;
  readonly operations: OperationDraft[];
}

/** In this share of the seeds the members change. In some, leadership is transferred. */
export function drawChanges(
  prng: Prng,
  founders: number,
  healAtMs: number,
  share: readonly [number, number],
  focus: Focus,
): Changes {
  const hasMembers = prng.chance(...share);
  const nodes = hasMembers ? founders + prng.pick([0, 1, 1, 2]) : founders;
  const operations = hasMembers ? drawMembers(prng.fork("changes"), nodes, founders, healAtMs) : [];
  const own = prng.fork("transfers");
  if (own.chance(focus === "consensus" ? 3 : 1, 3))
    operations.push(...drawTransfers(own, nodes, healAtMs));
  const hasty = prng.fork("hasty transfers");
  if (hasty.chance(4, 5)) operations.push(...drawHastyTransfers(hasty, operations));
  return { nodes, hasMembers, operations };
}

/** Each change is drawn independently of the ones before, so some are refused. */
function drawMembers(
  prng: Prng,
  nodes: number,
  founders: number,
  healAtMs: number,
): OperationDraft[] {
  const count = prng.between(3, 9);
  const spanMs = Math.floor((healAtMs - 2000) / count);
  return Array.from({ length: count }, (_, nth): OperationDraft => {
    const own = prng.fork(`change ${nth}`);
    const [client, atMs] = [ADMINISTRATOR, 1200 + nth * spanMs + own.below(spanMs)];
    const node: Target = drawTarget(own, nodes);
    const place = own.below(nodes);
    // A node that waits to be added comes first.
    const isFirst = nth === 0 && nodes > founders;
    const kind = own.pick(["add", "add", "remove", "promote", "demote", "replace", "set", "set"]);
    if (isFirst || kind === "add")
      return {
        kind: "add-member",
        client,
        atMs,
        node: isFirst ? founders : place,
        asVoter: own.chance(3, 4),
      };
    if (kind === "remove") return { kind: "remove-member", client, atMs, node };
    if (kind === "promote") return { kind: "promote-member", client, atMs, node };
    if (kind === "demote") return { kind: "demote-member", client, atMs, node };
    if (kind === "replace") return { kind: "replace-member", client, atMs, node, withNode: place };
    const mixed = own.shuffled(places(nodes));
    const voters = mixed.slice(0, own.between(Math.min(2, nodes), nodes));
    const learners = own.chance(1, 2) ? [] : mixed.slice(voters.length, voters.length + 1);
    return { kind: "set-members", client, atMs, voters, learners };
  });
}

/** An operator removes a node, which goes on running, from a cluster that adds nodes by itself. */
export function drawRemoval(prng: Prng, nodes: number, healAtMs: number): OperationDraft[] {
  // A smaller cluster does not survive the permanent loss of a member.
  if (nodes < 4 || !prng.chance(1, 2)) return [];
  const atMs = prng.between(6000, healAtMs - 3000);
  return [{ kind: "remove-member", client: ADMINISTRATOR, atMs, node: prng.below(nodes) }];
}

/** Transfers leadership during a change of members. Such a membership ends soon. */
function drawHastyTransfers(prng: Prng, changes: readonly OperationDraft[]): OperationDraft[] {
  const sets = changes.filter(({ kind }) => kind === "set-members" || kind === "replace-member");
  return sets.map(({ atMs }) => ({
    kind: "transfer",
    client: HASTY_MOVER,
    atMs,
    to: null,
    inJointMs: prng.pick([150, 400]),
  }));
}

function drawTransfers(prng: Prng, nodes: number, healAtMs: number): OperationDraft[] {
  return Array.from({ length: prng.between(1, 3) }, () => ({
    kind: "transfer",
    client: MOVER,
    atMs: 1500 + prng.below(healAtMs - 3000),
    times: prng.between(1, 4),
    everyMs: prng.pick([300, 2000]),
    to: prng.pick([null, prng.below(nodes)]),
  }));
}

/** After these mishaps a disk may stay full, a limit may apply, or there may be two clusters. */
const LASTING: ReadonlySet<string> = new Set([
  "disk-filled",
  "shorten-retention",
  ...FOUNDING_AGAIN,
]);

/**
 * The same plan, in some seeds with changes of members after recovery. Only "renew" keeps the
 * leader, so it is drawn where the last leader's work on topics or retention is checked.
 */
export function withFinalChanges(prng: Prng, plan: Plan): Plan {
  const { options, operations, mishaps, outside, discovery } = plan;
  const isRetained = options.retentionBytes !== null || options.retentionMs !== null;
  if (outside.length > 0 || discovery !== null) return plan;
  const keepsLeader = isRetained || operations.some(({ kind }) => kind === "create-topic");
  if (mishaps.some(({ kind }) => LASTING.has(kind)) || !prng.chance(2, 3)) return plan;
  const voter = prng.below(5);
  const how = keepsLeader ? "renew" : prng.pick(["demote", "remove", "renew"] as const);
  const own = prng.fork("walk");
  const walk = own.chance(3, 4) ? { walk: { steps: drawWalk(own), keepsLeader } } : {};
  return planOf({ ...plan, finalChanges: { voter, how, ...walk } });
}

const USUAL_STEPS = [
  ...["add", "add", "remove", "promote", "demote"],
  ...["replace", "replace", "set", "transfer", "wrong"],
] as const;

/** An empty node needs the whole log, and the leader waits seconds for an absent one. */
function drawWalk(prng: Prng) {
  const usual = places(4).map(() => prng.pick(USUAL_STEPS));
  const kinds = [
    ...(prng.chance(1, 3) ? (["remove", "empty", prng.pick(["add", "replace"])] as const) : []),
    ...(prng.chance(1, 12) ? (["absent"] as const) : []),
    ...usual,
  ];
  return kinds.map((kind) => ({ kind, nth: prng.below(420) }));
}
