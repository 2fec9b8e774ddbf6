// Adds programs to the plan of a seed: producers, a reader and a consumer group on one topic. They
// work during the faults and the changes of members that the plan already has.

import { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "../plan/plan.ts";
import type { Profile } from "../plan/profiles.ts";
import { drawPlan } from "../plan/swarm.ts";

const PROGRAMS_PERCENT = 0;
/** Programs work for at most this long before healing. */
const SPAN_MS_MAX = 6000;
/** No other drawn operation uses these numbers. */
const [PLAIN, COMPACTED, ADMIN] = [30, 31, 240];

type Programs = NonNullable<PlanDraft["programs"]>;

interface Span {
  readonly topic: number | null;
  readonly atMs: number;
  readonly spanMs: number;
}

/** The plan that the commands run for a seed. */
export function drawSeed(seed: string, profile?: Profile): Plan {
  const plan = drawPlan(seed, profile);
  const prng = new Prng(seed).fork("programs");
  if (!keepsItsLog(plan) || !prng.chance(PROGRAMS_PERCENT, 100)) return plan;
  const spanMs = Math.min(plan.healAtMs, SPAN_MS_MAX);
  const topic = prng.pick([null, PLAIN, PLAIN, COMPACTED, COMPACTED]);
  const span = { topic, atMs: plan.healAtMs - spanMs, spanMs };
  const reader = { kind: "reader", ...drawLives(prng, span), follows: prng.chance(2, 3) };
  return planOf({
    ...plan,
    operations: [...plan.operations, ...drawTopic(prng, span)],
    programs: [...drawProducers(prng, span), reader, ...drawConsumers(prng, span)],
  });
}

/** The library rightly refuses to continue with another cluster, or one that has lost records. */
function keepsItsLog({ bounded, second, mishaps }: Plan): boolean {
  return bounded && second === null && !mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind));
}

function drawTopic(prng: Prng, { topic, atMs, spanMs }: Span): PlanDraft["operations"] {
  if (topic === null) return [];
  const row = { client: ADMIN, topic, everyMs: spanMs >> 2 };
  const limits = prng.pick([{}, {}, { retentionBytes: 1000 }, { retentionMs: 1000 }]);
  const settings = topic === PLAIN ? limits : { compactAfterMs: 0 };
  const partitions = prng.between(1, 3);
  const later = { ...row, atMs: atMs + (spanMs >> 1) };
  return [
    { kind: "create-topic", ...row, atMs, times: 2, partitions, ...settings },
    ...prng.pick<PlanDraft["operations"]>([
      [],
      [{ kind: "topic-trim", ...later, times: 2, keep: prng.below(4) }],
      [{ kind: "configure-topic", ...later, partitions: partitions + 1 }],
    ]),
  ];
}

function drawProducers(prng: Prng, { topic, atMs, spanMs }: Span): Programs {
  const times = prng.between(8, 24);
  // The second one gives up so early that it often does not know the outcome.
  return [4000, prng.between(30, 400)].map((timeoutMs) => ({
    kind: "producer",
    topic,
    atMs,
    times,
    everyMs: Math.floor(spanMs / times),
    count: prng.between(1, 4),
    records: prng.between(1, 3),
    bytes: prng.pick([16, 100]),
    timeoutMs,
    attemptTimeoutMs: prng.pick([20, 100, 500]) + (timeoutMs >> 4),
    lingerMs: prng.pick([0, 0, 20]),
    abortPerMille: prng.pick([0, 200]),
  }));
}

function drawConsumers(prng: Prng, span: Span): Programs {
  const isRough = prng.chance(1, 2);
  return [0, 1].map((nth) => {
    const row = {
      kind: "consumer",
      ...drawLives(prng, span),
      workMs: prng.pick([0, 30, 200]),
    } as const;
    if (!isRough) return { ...row, ends: prng.pick(["abort", "break"] as const), sessionMs: 4000 };
    if (nth === 0)
      return { ...row, forMs: span.spanMs, sessionMs: 1000, cutMs: prng.between(500, 2000) };
    const ends = prng.pick(["abort", "kill"] as const);
    return { ...row, ends, sessionMs: 1000, isStatic: prng.chance(1, 2) };
  });
}

/** When a program begins, and how often and how long it runs. */
function drawLives(prng: Prng, { topic, atMs, spanMs }: Span) {
  const times = prng.between(1, 3);
  const forMs = Math.floor(spanMs / (times + 1));
  return { topic, atMs: atMs + prng.between(0, forMs), times, forMs, everyMs: forMs >> 2 };
}
