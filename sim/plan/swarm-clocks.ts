// Draws wrong clocks that meet a change of the leader. Which clocks are wrong, by how much, whether
// nodes restart, and whether the clocks are corrected are drawn independently. Replies are slow
// meanwhile, so that a new leader takes records while it knows no other clock, and then only some.

import type { Prng } from "../../src/base/prng.ts";
import type { Plan, PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type MishapDraft = PlanDraft["mishaps"][number];

const APPOINTER = 126;
const WRITER = 127;

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** With the last one a clock counts as never set. */
const ERRORS_MS = [365 * DAY_MS, 365 * DAY_MS, -200 * DAY_MS, 2 * HOUR_MS, -9000 * DAY_MS];
/** Less than any election timeout. */
const REPLY_MS = 110;

/** Errors of clocks would hide that records are removed too early or too late. */
export function rightClocks(plan: Plan): Pick<PlanDraft, "mishaps" | "wallAheadMs" | "driftPpm"> {
  const mishaps = plan.mishaps.filter(({ kind }) => kind !== "wall-step" && kind !== "frozen-wall");
  return { mishaps, wallAheadMs: [], driftPpm: [] };
}

/** The same plan with such clocks. The cluster has a leader at `atMs`. */
export function withWrongClocks(prng: Prng, plan: Plan, atMs: number): PlanDraft {
  const [leader = 0, next = 0, other = 0] = prng.shuffled(places(plan.founders ?? plan.nodes));
  const all = places(plan.nodes);
  const wrong = prng.pick([all, all, all, [next], [next], [next], [next], [leader, next], [other]]);
  const byMs = wrong === all && prng.chance(2, 3) ? 365 * DAY_MS : prng.pick(ERRORS_MS);
  const restarted = prng.pick(wrong === all ? [all, all, []] : [all, [next], [next], []]);
  // Without new records, only time can make a leader apply its limit.
  const isQuiet = wrong === all && restarted === all && prng.chance(2, 3);
  // A new leader believes the median at once, and the old one doubts it.
  const successor = wrong === all && restarted !== all ? prng.pick([leader, next]) : next;
  const stepAtMs = atMs + 300;
  const steps = wrong.map((node) => ({ kind: "wall-step", node, atMs: stepAtMs, byMs }) as const);
  const corrections = steps.map((step) => ({ ...step, atMs: stepAtMs + 900, byMs: -byMs }));
  const down = { atMs: stepAtMs - 1, downMs: 20 };
  const way = prng.pick([{ kind: "stop" }, { kind: "crash", how: "process" }] as const);
  const slow = { kind: "rule", message: "append-reply", verdict: "deliver-after" } as const;
  const spell = { atMs: stepAtMs + 1, forMs: 900 };
  const right = rightClocks(plan);
  const mishaps: MishapDraft[] = [
    ...right.mishaps,
    ...steps,
    ...(!isQuiet && prng.chance(1, 3) ? corrections : []),
    ...restarted.map((node) => ({ ...way, ...down, node })),
    { ...slow, ...spell, from: [other], afterMs: prng.pick([REPLY_MS, 3 * REPLY_MS]) },
    { ...slow, ...spell, afterMs: REPLY_MS },
  ];
  const append = { kind: "append", client: WRITER, everyMs: 50 } as const;
  const later = [
    { ...append, atMs: stepAtMs + 100, times: 6 },
    { ...append, client: WRITER + 1, atMs: stepAtMs + 250, times: 6 },
    { ...append, atMs: stepAtMs + 2800, times: 2 },
  ];
  // Retention by age is only checked if nothing else trims. Large segments have no checkpoint yet.
  const isAged = wrong === all || plan.options.retentionMs !== null;
  const long = { retentionMs: 60_000, segmentBytesMax: 262_144 };
  // A leader with a wrong clock counts with reports that are late, and may miss a short limit.
  const limit = wrong === all && prng.chance(1, 2) ? { retentionMs: 1000 } : long;
  const limits = isAged ? { ...limit, retentionBytes: null } : {};
  return {
    ...plan,
    ...right,
    options: { ...plan.options, ...limits, clockPatienceMs: 600 },
    operations: [
      ...plan.operations.filter(({ kind }) => !isAged || kind !== "trim"),
      { kind: "transfer", client: APPOINTER, atMs: atMs - 200, to: leader },
      { kind: "transfer", client: APPOINTER, atMs: stepAtMs + 150, to: successor },
      { ...append, atMs, times: 4 },
      ...(isQuiet ? [] : later),
    ],
    mishaps,
    healAtMs: stepAtMs + 3200,
  };
}
