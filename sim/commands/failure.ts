// Prints a failure: shrinks its plan for a few seconds, saves that plan, and explains its run.

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { moduleFile } from "../../src/adapters/project-files.ts";
import { plural } from "../../src/core/base/encoding/counts.ts";
import { quoted } from "../../src/core/base/encoding/shell-word.ts";
import { Explanation } from "../explain/explanation.ts";
import { type Hang, watchForHangs } from "../explain/hang-watch.ts";
import { isFrame, listOf } from "../observe/format.ts";
import type { Violation } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import { type Plan, planOf } from "../plan/plan.ts";
import { encodeBriefly } from "../plan/plan-draft.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../plan/profiles.ts";
import { drawSeed } from "../plan/swarm.ts";
import type { RunReport } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";
import { shrinkWithinBudget } from "../shrink/shrink-budget.ts";
import { fingerprintOf, type RunPlan, sizeOf } from "../shrink/shrink-failure.ts";
import { type Print, printLine, SIM_COMMAND } from "./command-line.ts";

/** The default of `--shrink`. */
export const SHRINK_SECONDS = 10;
const SHRINK_RUNS_MAX = 5000;
/** These usually suffice to leave out the needless workloads. Long runs get no such promise. */
const SHRINK_RUNS_MIN = 20;
const LONG_RUN_EVENTS = 50_000;
/** A longer plan is only saved. */
const PLAN_LINES_MAX = 14;
/** Only a clone has this file. */
const UNBUNDLED_RUN = moduleFile("sim/run-async.ts");

/** A run, as the command line names it. */
export interface NamedRun {
  readonly plan: Plan;
  /** For example "seed 17". */
  readonly name: string;
  /** The flags that repeat it, without `--mutant`. */
  readonly flags: string;
  /** The bug that this build has. */
  readonly mutant?: string | undefined;
  /** What its plan was drawn from, unless the plan was written or shrunk. */
  readonly drawn?: { readonly seed: string; readonly profile: FaultProfile } | undefined;
}

export function seedRun(seed: string, profile: FaultProfile): NamedRun {
  return {
    plan: drawSeed(seed, profile),
    name: `seed ${seed}`,
    flags: `--seed ${seed}${flagOf(profile)}`,
    drawn: { seed, profile },
  };
}

/** The flag that repeats a profile. */
export function flagOf(profile: FaultProfile): string {
  return profile === DEFAULT_PROFILE ? "" : ` --profile ${profile}`;
}

/** The command that repeats the run. */
export function commandOf({ flags, mutant }: Pick<NamedRun, "flags" | "mutant">): string {
  return [SIM_COMMAND, flags, mutant && `--mutant ${mutant}`].filter(Boolean).join(" ");
}

/** The run that the output of a failure describes, which is often smaller than the one that failed first. */
export interface ShownRun {
  readonly run: NamedRun;
  readonly report: RunReport;
}

/**
 * Prints everything but the last two lines, which are the command and the verdict. Returns the run
 * that it has explained.
 */
export async function printFailure(
  run: NamedRun,
  report: RunReport,
  shrinkSeconds: number,
  print: Print,
): Promise<ShownRun> {
  const { violation } = report;
  if (violation === null) return { run, report };
  if (shrinkSeconds > 0 && violation.fuzzer === undefined)
    print(`${run.name} fails (${labelOf(violation)}); shrinking for about ${shrinkSeconds} s`);
  const small = shrinkSeconds > 0 ? await shrinkBriefly(run.plan, report, shrinkSeconds) : null;
  const { plan } = small ?? run;
  const saved = small === null ? [] : [save({ ...run, plan }, "shrunk", small.isMinimal)];
  if (small === null && shrinkSeconds > 0)
    saved.push(
      `shrink: no smaller plan was found; to go on: ${commandOf({ ...run, flags: `shrink ${run.flags}` })}`,
    );
  if (small !== null && violation.fuzzer === undefined)
    for (const line of ["", ...describeShrunk(run.plan, plan)]) print(line);
  const explained = await explain(plan, violation);
  for (const line of ["", ...explained.lines, "", ...saved]) print(line);
  const shrunk = { ...run, plan, name: `${run.name} (shrunk)`, drawn: undefined };
  return { run: small === null ? run : shrunk, report: explained.report };
}

/** The property, or the name of the fuzzer. */
export function labelOf({ property, fuzzer }: Violation): string {
  return fuzzer === undefined ? property : `fuzzer ${fuzzer.name}`;
}

/** While `work` runs, an endless loop ends the process with a failure of this run. */
export async function unlessItHangs<Result>(
  run: NamedRun,
  print: Print,
  work: () => Promise<Result>,
): Promise<Result> {
  // A caller that collects the output does not expect the process to end.
  if (print !== printLine) return work();
  const stop = watchForHangs((hang) => describeHang(run, hang));
  return work().finally(stop);
}

function describeHang(run: NamedRun, { plan, violation }: Hang): string[] {
  const isBundled = violation.facts.some((fact) => fact.includes("bundle/library/"));
  const isOriginal = JSON.stringify(plan) === JSON.stringify(run.plan);
  return [
    "",
    ...describeViolation({ verdict: "crash", violation }),
    "",
    ...(isOriginal ? [] : [save({ ...run, plan }, "hangs", true)]),
    ...(isBundled && existsSync(UNBUNDLED_RUN)
      ? ["more:   --verbose for the stack by source file"]
      : []),
    `replay: ${commandOf(run)}`,
    `FAIL ${run.name}: ${isOriginal ? "it" : "a variant of its plan"} does not end`,
  ];
}

/** Null if nothing could be removed. */
async function shrinkBriefly(
  plan: Plan,
  report: RunReport,
  seconds: number,
): Promise<{ readonly plan: Plan; readonly isMinimal: boolean } | null> {
  const fuzzer = report.violation?.fuzzer;
  if (fuzzer !== undefined) {
    const alone = withFuzzerAlone(plan, fuzzer.name);
    const isSame = fingerprintOf(await runPlanAsync(alone)) === fingerprintOf(report);
    return isSame ? { plan: alone, isMinimal: true } : null;
  }
  const runsMin = report.events < LONG_RUN_EVENTS ? SHRINK_RUNS_MIN : 0;
  const limits = { seconds, runs: SHRINK_RUNS_MAX, runsMin };
  const shrinking = await shrinkWithinBudget(plan, runPlanAsync, limits, undefined, report);
  return shrinking?.shrunk.isSmaller === true ? shrinking.shrunk : null;
}

/** A fuzzer depends only on the seed, so its plan needs no more than an idle node. */
function withFuzzerAlone({ seed, soloSteps }: Plan, name: string): Plan {
  return planOf({
    format: 1,
    seed,
    why: [`The fuzzer "${name}" fails with this seed. It runs after the cluster.`],
    nodes: 1,
    operations: [{ kind: "append", client: 0, atMs: 0 }],
    mishaps: [],
    healAtMs: 500,
    fuzzers: [name],
    ...(soloSteps !== undefined && { soloSteps }),
  });
}

function describeShrunk(original: Plan, plan: Plan): string[] {
  const parts = [
    plural(plan.nodes, "node"),
    plural(plan.operations.length + (plan.programs?.length ?? 0), "workload"),
    plural(plan.mishaps.length + plan.outside.length, "fault"),
  ];
  const { format, seed, why, ...fields } = JSON.parse(encodeBriefly(plan));
  const lines = Object.entries(fields).flatMap(([field, value]) => {
    const rows = Array.isArray(value) && typeof value[0] === "object" ? value : [value];
    return rows
      .map((row) => `  ${field}: ${JSON.stringify(row)}`)
      .filter((row) => !row.endsWith("[]"));
  });
  return [
    `The smaller plan has ${listOf(parts)}${sizeOf(plan) < sizeOf(original) ? ` (${sizeOf(plan)} of ${sizeOf(original)} events)` : ""}. What follows is its run.`,
    ...(lines.length > PLAN_LINES_MAX ? [] : lines),
  ];
}

async function explain(
  plan: Plan,
  { facts }: Violation,
): Promise<{ readonly report: RunReport; readonly lines: string[] }> {
  const explanation = new Explanation();
  const run = facts.some(isFrame) ? await unbundledRun() : runPlanAsync;
  const report = await run(plan, explanation.observers);
  return { report, lines: explanation.lines(report) };
}

/** A single run uses a bundle, whose stacks name no source files. A clone also has the modules. */
async function unbundledRun(): Promise<RunPlan> {
  return import(UNBUNDLED_RUN.href).then(
    (module: typeof import("../run-async.ts")) => module.runPlanAsync,
    () => runPlanAsync,
  );
}

/** Returns the line with the command that runs the saved plan. */
function save({ plan, name, mutant }: NamedRun, label: string, isMinimal: boolean): string {
  const words = [mutant, path.basename(name, ".json"), label].join(" ").trim();
  const file = path.join(".cairn", "failures", `${words.replace(/[^\w.]+/g, "-")}.json`);
  try {
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, encodeBriefly(plan));
  } catch (error) {
    return `${label}: the plan could not be saved: ${(error as Error).message}`;
  }
  const flags = `--plan ${quoted(file)}`;
  const more = `\n        its runs were used up; to shrink it further: ${commandOf({ flags: `shrink ${flags}`, mutant })}`;
  return `${`${label}:`.padEnd(7)} ${commandOf({ flags, mutant })}${isMinimal ? "" : more}`;
}
