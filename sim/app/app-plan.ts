// The faults of a run with a user's program: drawn from a seed, or generated and shrunk by fast-check.

import { FEATURE_LEVEL_DEFAULT } from "../../src/base/features.ts";
import { Prng } from "../../src/base/prng.ts";
import { type Plan, planOf } from "../plan/plan.ts";
import type { Arbitrary, FastCheckModule } from "../plan/plan-arbitrary.ts";

/** What the story says of each kind. Those that begin with `leader` strike the cluster. */
export const FAULTS = {
  crash: "crashes, and is down",
  pause: "is frozen",
  "cut-off": "cannot reach the cluster",
  "no-answers": "gets no answers",
  "leader-crash": "loses power, and is down",
  "leader-isolated": "cannot reach the other nodes",
} as const;

export interface AppFault {
  readonly kind: keyof typeof FAULTS;
  /** After the start of the program. */
  readonly atMs: number;
  readonly forMs: number;
  /** Which spawned process it strikes, modulo their number. */
  readonly process: number;
}

export interface AppPlan {
  /** Determines delays and all other random choices. */
  readonly seed: string;
  readonly faults: readonly AppFault[];
}

/** The cluster has a leader by then, and the program starts. */
export const START_MS = 1000;
const KINDS = Object.keys(FAULTS) as AppFault["kind"][];
const FAULTS_MAX = 6;
const AT_MS_MAX = 5000;
/** The longest outlasts the default session of a group's member. */
const DURATIONS_MS = [100, 1000, 3000, 12_000];
const PROCESSES_MAX = 60;
const MIB = 1024 * 1024;

export function drawAppPlan(seed: string): AppPlan {
  const prng = new Prng(seed).fork("sim.app");
  const faults = Array.from({ length: prng.between(1, FAULTS_MAX) }, () => ({
    kind: prng.pick(KINDS),
    atMs: prng.below(AT_MS_MAX),
    forMs: prng.pick(DURATIONS_MS),
    process: prng.below(PROCESSES_MAX),
  }));
  return { seed, faults };
}

/** An arbitrary that shrinks towards few, short faults. `fc` is fast-check itself. */
export function appPlans(
  fc: Pick<FastCheckModule, "record" | "array" | "nat" | "constantFrom" | "noShrink" | "noBias">,
): Arbitrary<AppPlan> {
  const below = (end: number) => fc.noShrink(fc.noBias(fc.nat(end - 1)));
  const fault = fc.record({
    kind: fc.constantFrom(...KINDS),
    atMs: below(AT_MS_MAX),
    forMs: fc.constantFrom(...DURATIONS_MS),
    process: below(PROCESSES_MAX),
  });
  const faults = fc.array(fault, { maxLength: FAULTS_MAX });
  return fc.record({ seed: below(2 ** 31).map(String), faults });
}

/** Three nodes without other clients. The run ends before the simulator's own final checks begin. */
export function clusterPlanOf({ seed, faults }: AppPlan, limitMs: number): Plan {
  const mishaps = faults.flatMap(({ kind, atMs: afterMs, forMs }): object[] => {
    const atMs = START_MS + afterMs;
    if (kind === "leader-isolated") return [{ kind: "partition", side: ["leader"], atMs, forMs }];
    if (kind !== "leader-crash") return [];
    return [{ kind: "crash", node: "leader", how: "power", atMs, downMs: forMs }];
  });
  const options = {
    featureLevelMax: FEATURE_LEVEL_DEFAULT,
    recordBytesMax: MIB,
    batchBytesMax: 2 * MIB,
    segmentBytesMax: 4 * MIB,
  };
  return planOf({
    format: 1,
    settleMs: 1,
    seed,
    nodes: 3,
    hasKafka: true,
    options,
    operations: [],
    mishaps,
    healAtMs: START_MS + limitMs + 1,
  });
}
