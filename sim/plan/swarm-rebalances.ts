// Draws a change of a stable consumer group that meets a change of the leader. A leader needs a
// tenth of a second for the next generation, so independent faults hardly ever strike in that time.

import type { Prng } from "../../src/base/prng.ts";
import type { Plan, PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const TOPIC_MAKER = 164;
const APPOINTER = 165;
const FIRST_MEMBER = 166;
/** No other client uses them. */
const TOPIC = 20;
const GROUP = 4;

/** The time that the first members get to share the partitions. */
const SETTLING_MS = 900;
/** For an election, and until the next leader is late with a generation. */
const AFTERMATH_MS = 2000;

/** The same plan with such a situation, which begins `afterMs` after its faults have ended. */
export function withRebalance(prng: Prng, plan: Plan, afterMs: number): PlanDraft {
  const atMs = plan.healAtMs + afterMs;
  const changeAtMs = atMs + SETTLING_MS;
  const deposal = drawDeposal(prng.fork("deposal"), plan, changeAtMs);
  return {
    ...plan,
    operations: [...plan.operations, ...drawGroup(prng, atMs, changeAtMs), ...deposal.operations],
    mishaps: [...plan.mishaps, ...deposal.mishaps],
    healAtMs: changeAtMs + AFTERMATH_MS,
  };
}

/** At `changeAtMs` the topic grows, or a member joins, leaves or restarts. */
function drawGroup(prng: Prng, atMs: number, changeAtMs: number): OperationDraft[] {
  const change = prng.pick(["grows", "grows", "joins", "leaves", "restarts"] as const);
  const topic = { client: TOPIC_MAKER, topic: TOPIC };
  const member = (nth: number, fromMs: number, forMs = SETTLING_MS + 2 * AFTERMATH_MS) => {
    const life = { client: FIRST_MEMBER + nth, atMs: fromMs, forMs, sessionMs: 2500 };
    return { kind: "group-member" as const, group: GROUP, topics: [TOPIC], ...life };
  };
  const grows = { kind: "configure-topic", ...topic, atMs: changeAtMs, partitions: 4 } as const;
  return [
    { kind: "create-topic", ...topic, atMs, partitions: 3 },
    { kind: "topic-append", ...topic, atMs, times: 4, everyMs: 100 },
    member(0, atMs),
    ...(change === "restarts"
      ? [{ ...member(1, atMs, SETTLING_MS), isStatic: true, leaves: false, times: 2 }]
      : [change === "leaves" ? member(1, atMs, SETTLING_MS) : member(1, atMs)]),
    ...(change === "joins" ? [member(2, changeAtMs)] : []),
    ...(change === "grows" ? [grows] : []),
  ];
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
