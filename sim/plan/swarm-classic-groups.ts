// Draws a group whose members assign the partitions themselves. They come, pause, restart and leave
// while the other faults of a plan strike. After healing a member of the other kind takes over.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

const TOPIC_MAKER = 110;
const FIRST_MEMBER = 111;
/** No other client uses them. */
const TOPIC = 28;
const GROUP = 6;

/** The same plan, in some seeds with topics with such a group. */
export function withClassicGroup(prng: Prng, plan: Plan): Plan {
  const { operations, mishaps, healAtMs } = plan;
  if (!operations.some(({ kind }) => kind === "create-topic") || !prng.chance(5, 6)) return plan;
  if (mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind))) return plan;
  const members = places(3).map((nth): OperationDraft => {
    const atMs = 600 + prng.pick([0, 100, 900 * nth]);
    const isStatic = nth > 0 && prng.chance(1, 2);
    const forMs = prng.pick(nth === 0 ? [2500, healAtMs] : [1300, 2500]);
    const pauseMs = prng.pick([0, 0, 700, 1500]);
    const everyMs = forMs + pauseMs + prng.pick([20, 20, 1500]);
    return {
      ...{ kind: "group-member", isClassic: true, client: FIRST_MEMBER + nth, group: GROUP },
      ...{ topics: [TOPIC], atMs, times: Math.ceil((healAtMs - atMs) / everyMs), everyMs },
      ...{ forMs, pauseMs, isStatic, leaves: prng.chance(1, isStatic ? 4 : 2) },
      workMs: prng.pick([0, 10, 10, 250]),
    };
  });
  const topic = { kind: "create-topic", client: TOPIC_MAKER, atMs: 400, topic: TOPIC } as const;
  return planOf({ ...plan, operations: [...operations, topic, ...members] });
}
