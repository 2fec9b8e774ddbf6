// Draws situations about what meets within a node: requests that wait there when it stops, fails or
// loses its leadership, and many events in one turn. It also moves members away from their address.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];
type Interrupted = Extract<MishapDraft, { kind: "interrupt" }>["request"];

interface Parts {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly MishapDraft[];
}

const EARLY_WRITER = 151;
const LATE_WRITER = 152;
const VISITOR = 153;
const REGISTRAR = 154;
/** No other client uses it. */
const VISITED_GROUP = 7;

/** The request that an operation leads to. Appends and reads are in every plan. */
const REQUESTS: Partial<Record<OperationDraft["kind"], Interrupted>> = {
  "add-member": "change-membership",
  "remove-member": "change-membership",
  "replace-member": "change-membership",
  "set-members": "change-membership",
  transfer: "transfer-leadership",
  "topic-trim": "topic-trim",
  "group-member": "group-member",
  backup: "backup",
  "create-topic": "control",
  "commit-cursor": "control",
  fence: "control",
  trim: "control",
};

/** A node that has lost its log is only recognized at the address that the members know. */
const EMPTYING: ReadonlySet<string> = new Set(["wipe", "older-image", "restart", "lose-file"]);

/** A plan without these situations. */
interface Rest {
  /** The first nodes are the members at the start. */
  readonly founders: number;
  readonly nodes: number;
  readonly healAtMs: number;
}

/** Options for plans whose situations need many events in one turn; none for other plans. */
export function optionsForTurns(prng: Prng, founders: number): PlanDraft["options"] {
  return hasSlowTurns(prng) || hasTwoLeaders(prng, founders) ? { turnEventsMax: 64 } : {};
}

function hasSlowTurns(prng: Prng): boolean {
  return prng.fork("has slow turns").chance(1, 4);
}

/** Of three nodes, a leader and one follower would be a majority. */
function hasTwoLeaders(prng: Prng, founders: number): boolean {
  return founders >= 5 && prng.fork("has two leaders").chance(2, 5);
}

/** These parts of a plan, with such situations. */
export function withTurns(prng: Prng, { founders, nodes, healAtMs }: Rest, parts: Parts): Parts {
  const all = [parts, drawVisitor(prng.fork("visitor"), parts, healAtMs)];
  const [struck, slow] = [prng.fork("interrupted"), prng.fork("slow turns")];
  const [two, move] = [prng.fork("two leaders"), prng.fork("move")];
  const fromMs = hasTwoLeaders(prng, founders) ? 2400 : 1000;
  if (struck.chance(2, 3)) all.push(drawInterruptions(struck, parts, fromMs, healAtMs));
  if (hasSlowTurns(prng)) all.push(drawSlowTurns(slow, nodes, fromMs, healAtMs));
  if (hasTwoLeaders(prng, founders)) all.push(drawTwoLeaders(two, founders));
  if (mayMove(parts) && move.chance(1, 3)) all.push(drawMove(move, founders, healAtMs));
  return {
    operations: all.flatMap(({ operations }) => operations),
    mishaps: all.flatMap(({ mishaps }) => mishaps),
  };
}

/** Interrupts up to two of the plan's rare kinds of requests, and sometimes a common one. */
function drawInterruptions(
  prng: Prng,
  { operations }: Parts,
  fromMs: number,
  healAtMs: number,
): Parts {
  const rare = [...new Set(operations.flatMap(({ kind }) => REQUESTS[kind] ?? []))];
  const requests = prng.shuffled(rare).slice(0, 2);
  if (prng.chance(1, 3)) requests.push(prng.pick(["append", "read", "check-tail"] as const));
  const mishaps = requests.map((request): MishapDraft => {
    const how = prng.pick(["stop", "stop", "disk-error", "cut", "cut", "pause"] as const);
    const forMs = how === "cut" || how === "pause" ? prng.pick([700, 1200]) : prng.pick([50, 400]);
    // There may be no later request of a rare kind.
    const atMs = prng.pick([fromMs, fromMs + prng.below(healAtMs >> 1)]);
    return { kind: "interrupt", request, how, atMs, forMs };
  });
  return { operations: [], mishaps };
}

/** Busy processes take few turns, with many events in each, also while other mishaps strike. */
function drawSlowTurns(prng: Prng, nodes: number, fromMs: number, healAtMs: number): Parts {
  const [atMs, forMs] = [fromMs + prng.below(healAtMs >> 1), prng.pick([3000, 6000])];
  const some = prng.shuffled(places(nodes)).slice(0, prng.between(1, nodes));
  const mishaps = some.map((node): MishapDraft => {
    return { kind: "pause", node, atMs, forMs, runsEveryMs: prng.pick([8, 20, 50]) };
  });
  return { operations: [], mishaps };
}

/**
 * The leader reaches only one follower, which takes some entries and then pauses. When it goes on,
 * it finds more entries of that leader, and those of the next leader, which replace them.
 */
function drawTwoLeaders(prng: Prng, founders: number): Parts {
  // Early, while few other mishaps have struck.
  const atMs = prng.between(1100, 1400);
  const node = prng.below(founders);
  const to = places(founders).filter((place) => place !== node);
  const paused = { atMs: atMs + 40, forMs: prng.pick([600, 900]) };
  // Clients learn with a first request who the leader is.
  const appends = (client: number, afterMs: number): OperationDraft[] => [
    { kind: "append-stream", client, atMs: atMs - 250, batches: 1 },
    { kind: "append-stream", client, atMs: atMs + afterMs, batches: 3 },
  ];
  return {
    operations: [...appends(EARLY_WRITER, 2), ...appends(LATE_WRITER, 45)],
    mishaps: [
      { kind: "one-way", from: ["leader"], to, atMs, forMs: 1000 },
      { kind: "pause", node, ...paused },
      // These would fill its turn, or tell it of the next term too early.
      ...(["heartbeat", "pre-vote-request", "vote-request"] as const).map(
        (message): MishapDraft => {
          return { kind: "rule", message, to: [node], verdict: "drop", ...paused };
        },
      ),
    ],
  };
}

/** In plans with consumer groups, a process joins an empty group and leaves it at once. */
function drawVisitor(prng: Prng, { operations }: Parts, healAtMs: number): Parts {
  const member = operations.find((each) => each.kind === "group-member");
  if (member === undefined || !prng.chance(1, 2)) return { operations: [], mishaps: [] };
  const visitor: OperationDraft = {
    kind: "group-member",
    ...{ client: VISITOR, group: VISITED_GROUP, topics: member.topics, leaves: true },
    ...{ atMs: 1000 + prng.below(healAtMs >> 1), times: 5, everyMs: 400 },
    forMs: prng.pick([30, 70, 110]),
  };
  return { operations: [visitor], mishaps: [] };
}

/** A member that has moved dials only the members that it knows, so they must not change. */
function mayMove({ operations, mishaps }: Parts): boolean {
  if (operations.some(({ kind }) => kind.endsWith("-members") || isChange(kind))) return false;
  return mishaps.every(({ kind }) => !EMPTYING.has(kind) && kind !== "new-address");
}

function isChange(kind: OperationDraft["kind"]): boolean {
  return kind.endsWith("-member") && kind !== "group-member";
}

/** A member leaves its address for good. Sometimes an operator enters the new one. */
function drawMove(prng: Prng, founders: number, healAtMs: number): Parts {
  const atMs = 2000 + prng.below(healAtMs - 4000);
  const node = prng.below(founders);
  const enters = { kind: "add-member", client: REGISTRAR, atMs: atMs + 700, node } as const;
  return {
    operations: prng.chance(1, 2) ? [enters] : [],
    mishaps: [{ kind: "new-address", node, atMs, downMs: prng.pick([20, 300]), isOldGone: true }],
  };
}
