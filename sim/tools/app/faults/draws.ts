// Chooses the faults of a run with a user's program: those that a seed draws, and those that a sweep tries.

import { Prng } from "../../../../src/core/base/prng.ts";
import { validateKinds, validatePeers } from "../../../plan/fault-kinds.ts";
import { BadPlan } from "../../../plan/plan.ts";
import {
  type AppChoices,
  type AppFault,
  type AppPlan,
  type AppPoint,
  appPlanOf,
  CLOCK_ERROR_MS,
  changesMembers,
  DRIFT_PERCENT,
  FAULTS,
  isTimer,
  NODES,
  NODES_MAX,
  OUTLAST_FACTOR,
  SHORT_DURATIONS_MS,
  SHORT_MS_MAX,
  STALL_POINTS,
  setsClocks,
  strikesCluster,
  takesNodes,
} from "../app-plan.ts";

/** Both clients wait 30 s for a call and for a silent member. Timeouts that a run sees extend it. */
const LONG_MS = 30_000 * OUTLAST_FACTOR;
const DURATIONS_MS = [...SHORT_DURATIONS_MS, ...Array<number>(6).fill(LONG_MS)];
const PAUSE_EXTRAS_MS = [5000, 15_000, 25_000];
/** Most of them wait for a point that the program never reaches. */
const FAULTS_MAX = 20;
/** With `kinds`, most faults strike. So many outages in a row still end before a call times out. */
const CHOSEN_FAULTS_MAX = 6;
const OUTAGES_MS = [100, 1000, 3000];
/** Clients commit every 5 s by default. After a much longer stall, they would have retried the step. */
const STALL_MS = 6000;
const DEPLOYMENTS_MAX = 3;
const DEPLOYMENT_POINTS: readonly AppPoint[] = [
  "timer",
  "timer",
  "mark",
  "before-append",
  "before-commit",
];
const AT_MS_MAX = 5000;
const PROCESSES_MAX = 60;
const CLOCK_ERRORS_MS = [200, 2000, 10_000, CLOCK_ERROR_MS];
/** A seed has up to this many faults of the computers and their clocks, after those of its processes. */
const SURROUNDING_MAX = 3;

/** The sweep tries each of these once. They change the whole cluster, so their point matters little. */
export const SURROUNDING_KINDS: readonly AppFault["kind"][] = [
  "clock-skew",
  "node-pause",
  "node-clock-jump",
  "lossy-links",
  "slow-links",
  "slow-disk",
  "wipe",
  "add-member",
  "remove-member",
];
const SEEDED_KINDS: readonly AppFault["kind"][] = [
  ...SURROUNDING_KINDS,
  "clock-skew",
  "clock-jump",
  "clock-drift",
  "node-crash",
  "power-loss",
  "partition",
];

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
  // Only the sweep aims at these. A seed's faults at random times hit long waits.
  "long-timer": { crash: 0, pause: 0 },
  // `drawClockFault` draws these.
  clock: { "clock-jump": 0, "clock-drift": 0 },
};

const AIMS = Object.entries(WEIGHTS).flatMap(([at, kinds]) =>
  Object.entries(kinds).flatMap(([kind, weight]) => Array(weight).fill({ at, kind })),
) as { readonly at: AppPoint | "time"; readonly kind: AppFault["kind"] }[];

export function fits(kind: AppFault["kind"], nodes: number = NODES): boolean {
  if (kind === "add-member") return nodes < NODES_MAX;
  if (changesMembers(kind)) return nodes >= 3;
  return nodes > 1 || (kind !== "leader-isolated" && kind !== "partition");
}

/** A single node has no peer to lose, so it loses its power instead. */
function fitted(faults: readonly AppFault[], { nodes }: AppChoices): AppFault[] {
  return faults.map((fault) =>
    fits(fault.kind, nodes) ? fault : { ...fault, kind: "leader-crash" },
  );
}

function durationOf(prng: Prng, at: AppPoint | "time", kind: AppFault["kind"], drawnMs: number) {
  // Two faults of leaders may leave no majority, which must not last until calls time out. A crash
  // has done its harm at once, and the process is needed to take over from a frozen one.
  const isShort = strikesCluster({ kind }) || (kind === "crash" && at !== "time");
  if (isShort || drawnMs < LONG_MS) return { forMs: Math.min(drawnMs, SHORT_MS_MAX) };
  // A frozen process does harm if another one has done its work, so they must not wake together.
  const extraMs = kind === "pause" ? prng.pick(PAUSE_EXTRAS_MS) : 0;
  return { forMs: LONG_MS + extraMs, outlastsTimeouts: true };
}

/** The kinds that a sweep tries at a point. A chosen kind is also tried at every request and mark. */
export function kindsAt(at: AppPoint, chosen: AppChoices["kinds"]): AppFault["kind"][] {
  const usual = Object.keys(WEIGHTS[at]) as AppFault["kind"][];
  if (DEPLOYMENT_POINTS.includes(at) || isTimer(at)) usual.push("deploy");
  // A commit that is held back and then lost has the effect of a crash before it.
  if (STALL_POINTS.includes(at) && at !== "before-commit") usual.push("stall");
  if (chosen === undefined) return usual;
  const isRequest = at.endsWith("append") || at.endsWith("commit");
  return [...new Set(chosen)].filter((kind) =>
    kind === "stall"
      ? STALL_POINTS.includes(at)
      : isRequest || at === "mark" || usual.includes(kind),
  );
}

/** A sweep tries one duration of each kind. A long fault ends after the `earlier` ones of its plan. */
export function sweptDurationOf(
  kind: AppFault["kind"],
  earlier: number,
): Pick<AppFault, "forMs" | "outlastsTimeouts"> {
  if (kind === "crash" || kind === "deploy") return { forMs: 100 };
  if (kind === "stall") return { forMs: STALL_MS };
  if (strikesCluster({ kind }) && !setsClocks(kind)) return { forMs: 3000 };
  return { forMs: LONG_MS + 5000 * earlier, outlastsTimeouts: true };
}

/** The sweep tries a wrong clock in both directions. */
export function listVariants(kind: AppFault["kind"]): Pick<AppFault, "byMs" | "byPercent">[] {
  if (kind === "clock-drift") return [{ byPercent: -DRIFT_PERCENT }, { byPercent: DRIFT_PERCENT }];
  return kind.endsWith("clock-jump") ? [{ byMs: CLOCK_ERROR_MS }, { byMs: -CLOCK_ERROR_MS }] : [{}];
}

function drawClockFault(prng: Prng, kind: AppFault["kind"], size: number): AppFault {
  const forMs = Math.max(3000, DURATIONS_MS[size] as number);
  const errorMs = prng.pick(CLOCK_ERRORS_MS);
  if (kind === "clock-skew") return { kind, forMs, atMs: 0, byMs: errorMs };
  const sign = prng.pick([1, -1]);
  const amount =
    kind === "clock-drift" ? { byPercent: sign * DRIFT_PERCENT } : { byMs: sign * errorMs };
  const when = prng.chance(1, 2)
    ? { atMs: prng.below(prng.pick([50, AT_MS_MAX])), process: prng.below(PROCESSES_MAX) }
    : { atMs: 0, at: "clock" as const, nth: prng.between(1, prng.pick([1, 4, 16])) };
  return { kind, forMs, ...amount, ...when };
}

function drawFault(prng: Prng, drawnMs: number, aims = AIMS): AppFault {
  const { at, kind } = prng.pick(aims);
  const what = { kind, ...durationOf(prng, at, kind, drawnMs) };
  const atMs = prng.below(AT_MS_MAX);
  if (at === "time") return { ...what, atMs, process: prng.below(PROCESSES_MAX) };
  // Small numbers are likelier, so that short programs reach them too.
  const nth = prng.between(1, prng.pick(at.endsWith("handover") ? [2, 4] : [4, 16, 64]));
  return { ...what, atMs: prng.chance(1, 3) ? atMs : 0, at, nth };
}

function drawDeployment(prng: Prng): AppFault {
  const at = prng.pick(DEPLOYMENT_POINTS);
  const nth = prng.between(1, prng.pick([4, 16, 64]));
  return { kind: "deploy", forMs: prng.pick(SHORT_DURATIONS_MS), atMs: 0, at, nth };
}

/** Most of these wait for one of the first appends, because a short program is over in milliseconds. */
function drawClusterFault(
  prng: Prng,
  kind: AppFault["kind"],
  forMs: number,
  count: number,
): AppFault {
  const at = prng.pick(["before-append", "after-append", null] as const);
  const nth = prng.between(1, prng.pick([2, 4, 16]));
  const when =
    at === null ? { atMs: prng.below(prng.pick([50, AT_MS_MAX])) } : { atMs: 0, at, nth };
  const amount = setsClocks(kind) && { byMs: prng.pick([1, -1]) * prng.pick(CLOCK_ERRORS_MS) };
  const fault = { kind, forMs, ...amount, ...when };
  if (!takesNodes(kind) || prng.chance(1, 2)) return fault;
  const minority = changesMembers(kind) ? 1 : Math.max(1, count >> 1);
  const struckMax = kind === "partition" || changesMembers(kind) ? minority : count;
  const nodes = prng.shuffled([...Array(count).keys()]).slice(0, prng.between(1, struckMax));
  return { ...fault, nodes: nodes.sort() };
}

/** `size` indexes DURATIONS_MS, so that a smaller size gives a shorter fault of any kind. */
function drawChosenFault(
  prng: Prng,
  size: number,
  { kinds = [], nodes = NODES }: AppChoices,
): AppFault {
  const kind = prng.pick(kinds);
  if (kind === "deploy") return drawDeployment(prng);
  if (kind.startsWith("clock")) return drawClockFault(prng, kind, size);
  if (kind === "stall") {
    const nth = prng.between(1, prng.pick([4, 16]));
    const forMs = Math.min(DURATIONS_MS[size] as number, STALL_MS);
    return { kind, forMs, atMs: 0, at: prng.pick(STALL_POINTS), nth };
  }
  const outageMs = OUTAGES_MS[
    Math.floor((size * OUTAGES_MS.length) / DURATIONS_MS.length)
  ] as number;
  if (strikesCluster({ kind })) return drawClusterFault(prng, kind, outageMs, nodes);
  const aims = AIMS.filter((aim) => aim.kind === kind);
  return drawFault(prng, DURATIONS_MS[size] as number, aims);
}

/** A plan of these choices, without faults. Throws BadPlan. */
export function emptyPlanOf(seed: string, { kinds = [], nodes, ...others }: AppChoices): AppPlan {
  const [other] = Object.keys(others);
  if (other !== undefined) throw new BadPlan(`${other}: the options are kinds and nodes`);
  validateKinds(kinds, Object.keys(FAULTS));
  const unfit = kinds.filter((kind) => !fits(kind, nodes));
  validatePeers(nodes, unfit);
  if (unfit.length > 0)
    throw new BadPlan(`kinds: ${nodes} nodes cannot have ${unfit.join(" or ")}; use 3 or 5`);
  return appPlanOf({ seed, ...(nodes !== undefined && { nodes }), faults: [] });
}

export function drawAppPlan(seed: string, choices: AppChoices = {}): AppPlan {
  const empty = { ...emptyPlanOf(seed, choices), mayMiss: true };
  const prng = new Prng(seed).fork("sim.app");
  if (choices.kinds !== undefined) {
    const length = choices.kinds.length === 0 ? 0 : prng.between(2, CHOSEN_FAULTS_MAX);
    const draw = () => drawChosenFault(prng, prng.below(DURATIONS_MS.length), choices);
    return { ...empty, faults: Array.from({ length }, draw) };
  }
  const length = prng.between(4, FAULTS_MAX);
  const faults = Array.from({ length }, () => drawFault(prng, prng.pick(DURATIONS_MS)));
  const deployments = Array.from({ length: prng.between(0, DEPLOYMENTS_MAX) }, () =>
    drawDeployment(prng),
  );
  const surrounding = prng
    .shuffled(SEEDED_KINDS.filter((kind) => fits(kind, choices.nodes)))
    .slice(0, prng.between(1, SURROUNDING_MAX))
    .map((kind) =>
      drawChosenFault(prng, prng.below(DURATIONS_MS.length), { ...choices, kinds: [kind] }),
    );
  return { ...empty, faults: [...fitted([...faults, ...deployments], choices), ...surrounding] };
}
