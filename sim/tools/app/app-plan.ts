// The faults of a run with a user's program: drawn from a seed, or generated and shrunk by fast-check.

import { z } from "zod";
import { FEATURE_LEVEL_DEFAULT } from "../../../src/base/features.ts";
import { Prng } from "../../../src/base/prng.ts";
import { BadPlan, type Plan, planOf } from "../../plan/plan.ts";
import type { Arbitrary, FastCheckModule } from "../../plan/plan-arbitrary.ts";

/** What the story says of each kind. Those that begin with `leader` strike the cluster. */
export const FAULTS = {
  crash: "crashes, and is down",
  deploy: "gets SIGTERM, and is then down",
  pause: "is frozen",
  "cut-off": "cannot reach the cluster",
  disconnected: "loses its connections and all it sends",
  "no-answers": "gets no answers",
  "leader-crash": "loses power, and is down",
  "leader-isolated": "cannot reach the other nodes",
} as const;

/** The points in the life of a process at which a fault can be aimed, and how the story names them. */
export const POINTS = {
  "before-append": "just before an append",
  "after-append": "just after an append",
  "before-commit": "just before a commit",
  "after-commit": "just after a commit",
  "before-handover": "just before a handover",
  "after-handover": "just after a handover",
  mark: "at the mark",
  timer: "at the end of a timer",
} as const;

export type AppPoint = keyof typeof POINTS;

export interface AppFault {
  readonly kind: keyof typeof FAULTS;
  /** When it begins, or begins to wait for its point. 0 is the start of the program. */
  readonly atMs: number;
  readonly forMs: number;
  /** It goes on beyond `forMs` if the program has longer timeouts. */
  readonly outlastsTimeouts?: boolean;
  /** Without `at`: which spawned process it strikes, modulo their number. Default 0. */
  readonly process?: number;
  /** It strikes the process that reaches this point. */
  readonly at?: AppPoint;
  /** With `at`: the point is reached for the nth time since `atMs`. Default 1. */
  readonly nth?: number;
  /** With `at: "mark"`: only marks of this name count. */
  readonly mark?: string;
}

export interface AppPlan {
  /** Determines delays and all other random choices. */
  readonly seed: string;
  readonly faults: readonly AppFault[];
}

/** The cluster has a leader by then, and the program starts. */
export const START_MS = 1000;
/** A fault that outlasts a timeout takes this many times as long. */
export const OUTLAST_FACTOR = 1.5;
/** Both clients wait 30 s for a call and for a silent member. Timeouts that a run sees extend it. */
const LONG_MS = 30_000 * OUTLAST_FACTOR;
export const SHORT_DURATIONS_MS: readonly number[] = [100, 1000, 3000, 12_000];
const DURATIONS_MS = [...SHORT_DURATIONS_MS, ...Array<number>(6).fill(LONG_MS)];
const SHORT_MS_MAX = Math.max(...SHORT_DURATIONS_MS);
const PAUSE_EXTRAS_MS = [5000, 15_000, 25_000];
/** Most of them wait for a point that the program never reaches. */
const FAULTS_MAX = 20;
const DEPLOYMENTS_MAX = 3;
const AT_MS_MAX = 5000;
const PROCESSES_MAX = 60;
const MIB = 1024 * 1024;

/** How often each kind is drawn at each point. Other pairs would repeat the effect of one of these. */
const WEIGHTS: Record<AppPoint | "time", Partial<Record<AppFault["kind"], number>>> = {
  time: {
    crash: 1,
    pause: 1,
    "cut-off": 1,
    disconnected: 1,
    "no-answers": 1,
    "leader-crash": 1,
    "leader-isolated": 1,
  },
  "before-append": { crash: 1, pause: 1, "cut-off": 1, disconnected: 2, "leader-isolated": 1 },
  "after-append": { crash: 1, "no-answers": 3, "leader-crash": 1 },
  "before-commit": { crash: 1, pause: 1, "cut-off": 1 },
  "after-commit": { crash: 1, "no-answers": 1 },
  "before-handover": { crash: 1, pause: 1 },
  "after-handover": { crash: 1, pause: 1 },
  mark: { crash: 4, pause: 4, disconnected: 1 },
  timer: { crash: 5, pause: 5 },
};

const AIMS = Object.entries(WEIGHTS).flatMap(([at, kinds]) =>
  Object.entries(kinds).flatMap(([kind, weight]) => Array(weight).fill({ at, kind })),
) as { readonly at: AppPoint | "time"; readonly kind: AppFault["kind"] }[];

export function strikesLeader({ kind }: Pick<AppFault, "kind">): boolean {
  return kind.startsWith("leader");
}

function durationOf(prng: Prng, at: AppPoint | "time", kind: AppFault["kind"], drawnMs: number) {
  // Two faults of leaders may leave no majority, which must not last until calls time out. A crash
  // has done its harm at once, and the process is needed to take over from a frozen one.
  const isShort = strikesLeader({ kind }) || (kind === "crash" && at !== "time");
  if (isShort || drawnMs < LONG_MS) return { forMs: Math.min(drawnMs, SHORT_MS_MAX) };
  // A frozen process does harm if another one has done its work, so they must not wake together.
  const extraMs = kind === "pause" ? prng.pick(PAUSE_EXTRAS_MS) : 0;
  return { forMs: LONG_MS + extraMs, outlastsTimeouts: true };
}

function drawFault(prng: Prng, drawnMs: number): AppFault {
  const { at, kind } = prng.pick(AIMS);
  const what = { kind, ...durationOf(prng, at, kind, drawnMs) };
  const atMs = prng.below(AT_MS_MAX);
  if (at === "time") return { ...what, atMs, process: prng.below(PROCESSES_MAX) };
  // Small numbers are likelier, so that short programs reach them too.
  const nth = prng.between(1, prng.pick(at.endsWith("handover") ? [2, 4] : [4, 16, 64]));
  return { ...what, atMs: prng.chance(1, 3) ? atMs : 0, at, nth };
}

function drawDeployment(prng: Prng): AppFault {
  const at = prng.pick(["timer", "timer", "mark", "before-append", "before-commit"] as const);
  const nth = prng.between(1, prng.pick([4, 16, 64]));
  return { kind: "deploy", forMs: prng.pick(SHORT_DURATIONS_MS), atMs: 0, at, nth };
}

export function drawAppPlan(seed: string): AppPlan {
  const prng = new Prng(seed).fork("sim.app");
  const length = prng.between(4, FAULTS_MAX);
  const faults = Array.from({ length }, () => drawFault(prng, prng.pick(DURATIONS_MS)));
  const deployments = Array.from({ length: prng.between(0, DEPLOYMENTS_MAX) }, () =>
    drawDeployment(prng),
  );
  return { seed, faults: [...faults, ...deployments] };
}

/** An arbitrary that shrinks towards few, short faults. `fc` is fast-check itself. */
export function appPlans(
  fc: Pick<FastCheckModule, "record" | "array" | "nat" | "constantFrom" | "noShrink" | "noBias">,
): Arbitrary<AppPlan> {
  const seeds = fc.noShrink(fc.nat()).map(String);
  const fault = fc
    .record({ seed: seeds, forMs: fc.constantFrom(...DURATIONS_MS) })
    .map(({ seed, forMs }) =>
      Number(seed) % 8 === 0 ? drawDeployment(new Prng(seed)) : drawFault(new Prng(seed), forMs),
    );
  const faults = fc.array(fault, { maxLength: FAULTS_MAX, size: "max" });
  return fc.noBias(fc.record({ seed: seeds, faults }));
}

const FAULT = z
  .looseObject({
    kind: z.enum(Object.keys(FAULTS)),
    atMs: z.number().min(0),
    forMs: z.number().min(0),
    outlastsTimeouts: z.boolean().optional(),
    process: z.int().min(0).optional(),
    at: z.enum(Object.keys(POINTS)).optional(),
    nth: z.int().min(1).optional(),
    mark: z.string().optional(),
  })
  .refine(({ at, mark }) => mark === undefined || at === "mark", '`mark` needs `at: "mark"`');

/** Throws BadPlan. A misspelt fault would otherwise never strike, and the run would pass. */
export function appPlanOf(seedOrPlan: string | number | AppPlan): AppPlan {
  if (["string", "number"].includes(typeof seedOrPlan)) return drawAppPlan(String(seedOrPlan));
  const { error } = z.object({ seed: z.string(), faults: z.array(FAULT) }).safeParse(seedOrPlan);
  if (error !== undefined) throw new BadPlan(z.prettifyError(error));
  return seedOrPlan as AppPlan;
}

/** Three nodes without other clients. The run ends before the simulator's own final checks begin. */
export function clusterPlanOf(seed: string): Plan {
  const options = {
    // PERF: heartbeats are most of the work in a long run. These are as rare as in production.
    heartbeatIntervalMs: 200,
    electionTimeoutMinMs: 400,
    electionTimeoutMaxMs: 800,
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
    mishaps: [],
    healAtMs: 2 ** 42,
  });
}
