// Draws a change of a stable consumer group that meets another one, or a change of the leader. A
// leader needs a tenth of a second for the next generation, so independent faults hardly ever
// strike in that time.

import type { Prng } from "../../src/base/prng.ts";
import type { Plan, PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const TOPIC_GROWER = 163;
const TOPIC_MAKER = 164;
const APPOINTER = 165;
const FIRST_MEMBER = 166;
/** No other client uses them. */
const TOPIC = 20;
const OTHER_TOPIC = 30;
const GROUP = 4;

const CHANGES = ["grows", "grows", "joins", "leaves", "restarts"] as const;
/** Changes that the growth of the topic meets. */
const MET_CHANGES = ["joins", "leaves", "leaves", "restarts"] as const;
/** Changes that nothing meets. A second change would make the leader plan again. */
const LONE_CHANGES = ["joins", "switches"] as const;
type Change = (typeof CHANGES | typeof LONE_CHANGES)[number];

/** The time that the first members get to share the partitions. */
const SETTLING_MS = 900;
/** For an election, and until the next leader is late with a generation. */
const AFTERMATH_MS = 2000;

/** The same plan with such a situation, which begins `afterMs` after its faults have ended. */
export function withRebalance(prng: Prng, plan: Plan, afterMs: number): PlanDraft {
  const atMs = plan.healAtMs + afterMs;
  const changeAtMs = atMs + SETTLING_MS;
  const healAtMs = changeAtMs + AFTERMATH_MS;
  const lone = prng.fork("lone change");
  if (lone.chance(1, 3)) {
    const group = groupOf(lone.pick(LONE_CHANGES), atMs, changeAtMs);
    return { ...plan, operations: [...plan.operations, ...group], healAtMs };
  }
  const slow = prng.fork("slow commits");
  const isSlow = slow.chance(1, 3);
  const change = isSlow ? slow.pick(MET_CHANGES) : prng.pick(CHANGES);
  const deposal = isSlow
    ? drawSecondChange(slow, changeAtMs)
    : drawDeposal(prng.fork("deposal"), plan, changeAtMs);
  return {
    ...plan,
    operations: [...plan.operations, ...groupOf(change, atMs, changeAtMs), ...deposal.operations],
    mishaps: [...plan.mishaps, ...deposal.mishaps],
    healAtMs,
  };
}

/** At `changeAtMs` the topic grows, or a member joins, leaves, restarts or switches its topic. */
function groupOf(change: Change, atMs: number, changeAtMs: number): OperationDraft[] {
  const topic = { client: TOPIC_MAKER, topic: TOPIC };
  const member = (nth: number, fromMs: number, forMs = SETTLING_MS + 2 * AFTERMATH_MS) => {
    const life = { client: FIRST_MEMBER + nth, atMs: fromMs, forMs, sessionMs: 2500 };
    return { kind: "group-member" as const, group: GROUP, topics: [TOPIC], ...life };
  };
  const grows = { kind: "configure-topic", ...topic, atMs: changeAtMs, partitions: 4 } as const;
  const former = { ...member(1, atMs, SETTLING_MS), isStatic: true, leaves: false };
  const changing: Record<Change, OperationDraft[]> = {
    grows: [member(1, atMs), grows],
    joins: [member(1, atMs), member(2, changeAtMs)],
    leaves: [member(1, atMs, SETTLING_MS)],
    restarts: [{ ...former, times: 2 }],
    switches: [former, { ...member(1, changeAtMs), isStatic: true, topics: [OTHER_TOPIC] }],
  };
  return [
    { kind: "create-topic", ...topic, atMs, partitions: 3 },
    { kind: "topic-append", ...topic, atMs, times: 4, everyMs: 100 },
    member(0, atMs),
    ...changing[change],
  ];
}

/** The leader stays, and commits so slowly that another change meets the next generation. */
function drawSecondChange(
  prng: Prng,
  changeAtMs: number,
): Pick<PlanDraft, "operations" | "mishaps"> {
  const atMs = changeAtMs + prng.between(10, 130);
  const grows = { kind: "configure-topic", client: TOPIC_GROWER, topic: TOPIC } as const;
  const late = { kind: "rule", message: "append-reply", verdict: "deliver-after" } as const;
  return {
    // The first request shows the client where the leader is.
    operations: [
      { ...grows, atMs: changeAtMs - 400 },
      { ...grows, atMs, partitions: 5 },
    ],
    mishaps: [{ ...late, afterMs: 100, atMs: changeAtMs, forMs: 500 }],
  };
}

function drawDeposal(
  prng: Prng,
  { nodes }: Plan,
  changeAtMs: number,
): Pick<PlanDraft, "operations" | "mishaps"> {
  const atMs = changeAtMs + prng.between(30, 130);
  const how = prng.pick(["crash", "blackout", "transfer", "cut", "unheard", "unheard"] as const);
  if (how === "transfer")
    return { operations: [{ kind: "transfer", client: APPOINTER, atMs, to: null }], mishaps: [] };
  const crash = { kind: "crash", how: "power", atMs, downMs: 100 } as const;
  const spell = { atMs, forMs: 900 };
  const all: Record<typeof how, MishapDraft[]> = {
    crash: [{ ...crash, node: "leader" }],
    blackout: places(nodes).map((node) => ({ ...crash, node })),
    cut: [{ kind: "partition", side: ["leader"], ...spell }],
    // The leader learns of the next term only by the first entries of its successor.
    unheard: [
      { kind: "rule", from: ["leader"], verdict: "drop", ...spell },
      { kind: "rule", to: ["leader"], message: "vote-request", verdict: "drop", ...spell },
    ],
  };
  return { operations: [], mishaps: all[how] };
}
