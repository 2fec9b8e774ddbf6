// The program of a process that runs seeds on a build, broken or not (seed-runner-process.ts). It
// returns the result of each seed, and how near the run came to the places that mutants edit.
//
// Usage: `node seed-runner.js [PLACES]`, with the places as JSON. Measuring them takes half as much
// time again.

import type { Profile } from "../../sim/plan/profiles.ts";
import type { Place } from "./build.ts";
import { Coverage } from "./coverage.ts";
import { LiveEdit } from "./live-edit.ts";
import type { CoreSetting, Hunt, Kill } from "./mutant.ts";

/** The requests of the parent process. */
export type Question =
  | {
      readonly kind: "run";
      readonly hunt: SeedHunt;
      readonly seed: string;
      /** The edits to switch on, in a build with switches (switches.ts). */
      readonly on: readonly string[];
    }
  /** Replaces the text of a loaded file. */
  | ({ readonly kind: "edit" } & Change)
  | {
      readonly kind: "shrink";
      readonly profile: Profile;
      readonly seed: string;
      readonly limits: { readonly seconds: number; readonly runs: number };
    };
export interface Change {
  /** The name of a compiled file. The text is compiled, too. */
  readonly file: string;
  readonly text: string;
}
export type SeedHunt = Exclude<Hunt, { by: "tests" }>;

/** The result of one seed. */
export interface Sighting {
  readonly kind: "seen";
  readonly kill: Kill | null;
  /** Equal for runs that did the same: a digest of all events, or counts. */
  readonly behaviour: string;
  /** Number of simulated events; 0 for the core. */
  readonly events: number;
  /** How near the run came to each place (coverage.ts). */
  readonly nearness: string;
  readonly wallMs: number;
  readonly cpuMs: number;
}

/** The smallest failing plan. */
export interface Shrinkage {
  readonly kind: "shrunk";
  readonly before: number;
  readonly after: number;
  readonly property: string;
  readonly runs: number;
  readonly isMinimal: boolean;
  readonly wallMs: number;
  readonly cpuMs: number;
}

export type Reply =
  | Sighting
  | Shrinkage
  | { readonly kind: "sound" }
  | { readonly kind: "edited"; readonly isDone: boolean };

interface Simulator {
  readonly runPlan: typeof import("../../sim/run.ts").runPlan;
  readonly drawPlan: typeof import("../../sim/plan/swarm.ts").drawPlan;
}
type Play = (setting: CoreSetting, moves: readonly number[]) => unknown;
interface CorePlans {
  readonly play: Play;
  readonly planOf: (seed: number) => number[];
}

// ---- runs ----

async function loadSimulator(): Promise<Simulator> {
  const [{ runPlan }, { drawPlan }] = await Promise.all([
    import("../../sim/run.ts"),
    import("../../sim/plan/swarm.ts"),
  ]);
  return { runPlan, drawPlan };
}

function loadCorePlans(): Promise<CorePlans> {
  return import("../../sim/solo/raft/plans.ts");
}

type Seen = Pick<Sighting, "kill" | "behaviour" | "events">;

function runSimulator({ runPlan, drawPlan }: Simulator, seed: string, profile: Profile): Seen {
  const report = runPlan(drawPlan(seed, profile));
  const { verdict, violation, digest, events } = report;
  if (violation === null) return { kill: null, behaviour: digest, events };
  const { property, facts, at } = violation;
  return { kill: { seed, verdict, property, facts, at }, behaviour: digest, events };
}

/** Turns the errors of the checker into properties: unsafe, stuck, or stopped by an assertion. */
function runCore({ play, planOf }: CorePlans, setting: CoreSetting, seed: string): Seen {
  try {
    return {
      kill: null,
      behaviour: JSON.stringify(play(setting, planOf(Number(seed)))),
      events: 0,
    };
  } catch (error) {
    const { message } = error as Error;
    const facts = message.split("\n", 2);
    const told = (verdict: Kill["verdict"], property: string): Seen => {
      return { kill: { seed, verdict, property, facts, at: 0 }, behaviour: message, events: 0 };
    };
    if (nameOfClass(error) === "SafetyViolation") return told("safety", "core-safety");
    if (/^(it does not settle|nothing is committed)/.test(message))
      return told("liveness", "core-recovers");
    return told("crash", "core-keeps-running");
  }
}

function nameOfClass(error: unknown): string {
  return (error as object).constructor.name;
}

function switchOn(names: readonly string[]): void {
  Object.assign(globalThis, { mutantsOn: new Set(names) });
}

async function serve(reach: Coverage | null): Promise<void> {
  switchOn([]);
  const simulator = await loadSimulator();
  reach?.loaded();
  let liveEdit: LiveEdit | null = null;
  const answer = async (question: Question): Promise<Reply> => {
    if (question.kind === "shrink") return shrink(question, simulator);
    if (question.kind === "edit") {
      liveEdit ??= new LiveEdit();
      return { kind: "edited", isDone: liveEdit.replace(question.file, question.text) };
    }
    const { hunt, seed } = question;
    switchOn(question.on);
    const run =
      hunt.by === "core"
        ? await loadCorePlans().then((core) => () => runCore(core, hunt.setting, seed))
        : () => runSimulator(simulator, seed, hunt.profile);
    const began = performance.now();
    const cpu = process.cpuUsage();
    const seen = run();
    const wallMs = performance.now() - began;
    const cpuMs = msOf(process.cpuUsage(cpu));
    return { kind: "seen", ...seen, nearness: reach?.take() ?? "", wallMs, cpuMs };
  };
  process.on("message", (question: Question) => {
    void answer(question).then((reply) => process.send?.(reply));
  });
  process.on("disconnect", () => process.exit());
  process.send?.({ kind: "sound" } satisfies Reply);
}

async function shrink(
  { seed, profile, limits }: Extract<Question, { kind: "shrink" }>,
  { runPlan, drawPlan }: Simulator,
): Promise<Reply> {
  const { shrinkInTime } = await import("../../sim/shrink/shrink-time.ts");
  const { sizeOf: eventsOf } = await import("../../sim/shrink/shrink-failure.ts");
  const plan = drawPlan(seed, profile);
  const shrinking = shrinkInTime(plan, runPlan, limits);
  if (shrinking === null) return { kind: "sound" };
  const { shrunk, wallMs, cpuMs } = shrinking;
  return {
    kind: "shrunk",
    before: eventsOf(plan),
    after: eventsOf(shrunk.plan),
    property: shrunk.report.violation?.property ?? "",
    runs: shrunk.runs,
    isMinimal: shrunk.isMinimal,
    wallMs,
    cpuMs,
  };
}

function msOf({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1000;
}

const places = process.argv[2];
await serve(places === undefined ? null : new Coverage(JSON.parse(places) as Place[]));
