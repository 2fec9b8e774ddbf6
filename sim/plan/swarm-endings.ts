// Draws situations that a crash would undo, because they are about what a running node remembers:
// a node leads again after it was deposed in the middle of its work, records grow old under one
// leader, or all clocks leap ahead. Most plans have crashes until healing, so these situations get
// time of their own after all faults.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const APPOINTER = 175;
const WRITER = 176;
const TOPIC_WRITER = 177;
const MEMBER = 178;
/** No other client uses them. */
const TOPIC = 8;
const GROUP = 3;

/** The time that the cluster gets to find a leader. */
const ELECTION_MS = 600;
const ENDING_MS = 3600;
/** Retention is only checked if the last leader has had some seconds for it. */
const LEADING_MS = 700;
const DAY_MS = 24 * 3_600_000;

/** The same plan, in some seeds with such a situation before healing. */
export function withEnding(prng: Prng, plan: Plan): Plan {
  const { mishaps, operations, options } = plan;
  if (mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind))) return plan;
  const calmAtMs = plan.healAtMs;
  const calmed = { ...plan, calmAtMs, mishaps: mishaps.filter(({ atMs }) => atMs < calmAtMs) };
  const isAged = options.retentionMs !== null;
  if (isAged && prng.fork("leap").chance(1, 2)) return planOf(withLeap(calmed));
  if (isAged && prng.fork("ageing").chance(1, 2)) return planOf(withAgeing(calmed));
  const hasTopics = operations.some(({ kind }) => kind === "create-topic");
  const own = prng.fork("comeback");
  return own.chance(1, hasTopics ? 4 : 16) ? planOf(withComeback(own, calmed, hasTopics)) : plan;
}

/** A leader is cut off while it has work to do, and gets the leadership back from its successor. */
function withComeback(prng: Prng, plan: Plan, hasTopics: boolean): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const node = prng.below(plan.founders ?? plan.nodes);
  const cutAtMs = atMs + 1000 + prng.below(300);
  const transfer = { kind: "transfer", client: APPOINTER, to: node } as const;
  const operations: OperationDraft[] = [
    { ...transfer, atMs },
    { ...transfer, atMs: cutAtMs + 1400 },
    { kind: "append", client: WRITER, atMs, times: 16, everyMs: 150, bytes: 1200 },
    ...(hasTopics ? drawTopicWork(prng, atMs, cutAtMs) : []),
  ];
  const cut: MishapDraft = { kind: "partition", side: [node], atMs: cutAtMs, forMs: 1200 };
  return {
    ...plan,
    operations: [...plan.operations, ...operations],
    mishaps: [...plan.mishaps, cut],
    healAtMs: atMs + ENDING_MS + LEADING_MS,
    // The node has to lead until the end, when its work is checked.
    outside: [],
  };
}

/** Retention has records to remove all the time, and a group changes under each leader. */
function drawTopicWork(prng: Prng, atMs: number, cutAtMs: number): OperationDraft[] {
  const place = { client: TOPIC_WRITER, topic: TOPIC };
  const append = { kind: "topic-append", ...place, partition: 0, bytes: 1400 } as const;
  const member = { kind: "group-member", group: GROUP, workMs: 0 } as const;
  const joins = [atMs + 300, cutAtMs + 600, cutAtMs + 1700];
  return [
    { kind: "create-topic", ...place, atMs, partitions: 2, retentionMs: 50, retentionBytes: 1 },
    { ...append, atMs, times: 30, everyMs: 60 },
    ...joins.map((joinsAtMs, nth): OperationDraft => {
      const forMs = prng.pick(nth === 0 ? [1200, 1500] : [250, 400]);
      return { ...member, topics: [TOPIC], client: MEMBER + nth, atMs: joinsAtMs, forMs };
    }),
  ];
}

/** Errors of clocks would hide that records are removed too early or too late. */
function rightClocks(plan: Plan): Pick<PlanDraft, "mishaps" | "wallAheadMs" | "driftPpm"> {
  const mishaps = plan.mishaps.filter(({ kind }) => kind !== "wall-step" && kind !== "frozen-wall");
  return { mishaps, wallAheadMs: [], driftPpm: [] };
}

/** One leader sees several segments reach the age limit, also after the last append. */
function withAgeing(plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const append = { kind: "append", client: WRITER, atMs, times: 12, everyMs: 100 } as const;
  return {
    ...plan,
    ...rightClocks(plan),
    options: { ...plan.options, retentionMs: 500, segmentBytesMax: 3072 },
    operations: [...plan.operations, { ...append, bytes: 1200 }],
    healAtMs: atMs + ENDING_MS,
    outside: [],
  };
}

/** All clocks leap ahead, and stay there after the nodes have accepted it. */
function withLeap(plan: Plan): PlanDraft {
  const atMs = plan.healAtMs;
  const leaps = Array.from({ length: plan.nodes }, (_, node): MishapDraft => {
    return { kind: "wall-step", node, atMs: atMs + 1600, byMs: 365 * DAY_MS };
  });
  const append = { kind: "append", client: WRITER, atMs, times: 12, everyMs: 100 } as const;
  const right = rightClocks(plan);
  return {
    ...plan,
    ...right,
    options: { ...plan.options, retentionMs: 3000, clockPatienceMs: 600, segmentBytesMax: 3072 },
    // Several segments: the leader looks when the first one is old, and the others are still young.
    operations: [...plan.operations, { ...append, bytes: 1200 }],
    mishaps: [...right.mishaps, ...leaps],
    healAtMs: atMs + ENDING_MS,
  };
}
