// `npm run sim -- shrink`: makes the plan of a failing seed as small as possible, and saves it.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Command } from "commander";
import { plural } from "../../src/core/base/encoding/counts.ts";
import { quoted } from "../../src/core/base/encoding/shell-word.ts";
import { addHelpAll } from "../../src/terminal/help.ts";
import { withSourceLines } from "../explain/stacks.ts";
import { describeViolation } from "../observe/report.ts";
import type { Plan } from "../plan/plan.ts";
import { encodeBriefly } from "../plan/plan-draft.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../plan/profiles.ts";
import { drawSeed } from "../plan/swarm.ts";
import { EXIT_CODES, EXIT_USAGE } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";
import { type Shrinking, shrinkWithinBudget } from "../shrink/shrink-budget.ts";
import { type RunPlan, sizeOf } from "../shrink/shrink-failure.ts";
import {
  BadArgument,
  PROGRESS_AFTER_MS,
  type Print,
  parseCount,
  parseProfile,
  parseSeed,
  readPlan,
  runCommand,
  SIM_COMMAND,
} from "./command-line.ts";
import { flagOf, unlessItHangs } from "./failure.ts";
import { importMutants } from "./mutants.ts";

interface Options {
  readonly seed?: string;
  readonly profile?: FaultProfile;
  readonly plan?: string;
  readonly mutant?: string;
  readonly out?: string;
  readonly seconds: number;
  readonly runs: number;
}

/** Runs the command. Returns 0 if a plan was shrunk and saved. */
export async function shrinkMain(args: readonly string[], print: Print): Promise<number> {
  const command = makeCommand();
  return runCommand(command, args, print, async () => {
    const options = command.opts<Options>();
    if (options.seed !== undefined && options.plan !== undefined)
      throw new BadArgument("choose one of --seed and --plan");
    if (options.profile !== undefined && options.seed === undefined)
      throw new BadArgument("--profile works only with --seed");
    if (options.mutant !== undefined) return shrinkMutant(options.mutant, options, print);
    const plan = originalOf(options);
    if (plan === null)
      throw new BadArgument("choose what to shrink with --seed, --plan or --mutant");
    return shrinkOne(plan, nameOf(options), runPlanAsync, options, print);
  });
}

/** The flags and the help. */
export function makeCommand(): Command {
  const command = new Command(`${SIM_COMMAND} shrink`)
    .description("Makes the plan of a failing run as small as possible.")
    .option("--seed <name>", "shrink the plan of this seed", parseSeed)
    .option("--profile <name>", "the profile of --seed", parseProfile)
    .option("--plan <file>", "shrink a plan file, such as scenarios/*/*.json")
    .option("--mutant <name>", "add this bug first; without a seed, shrink the first that fails")
    .option("--out <file>", "where to save the plan (default: .cairn/shrunk/NAME.json)")
    .option("--seconds <count>", "stop after runs that usually take this time", parseCount, 60)
    .option("--runs <count>", "stop after this number of runs", parseCount, 5000)
    .addHelpText(
      "after",
      `\nExample:\n  ${SIM_COMMAND} shrink --seed 42\n\nExit: 0 shrunk, 4 nothing failed or too few runs, 64 usage`,
    );
  return addHelpAll(command);
}

function originalOf({ seed, profile, plan, mutant }: Options): Plan | null {
  if (plan !== undefined) return readPlan(plan);
  // `npm run sim -- --mutant` names seeds of the profile "swarm".
  const usual = mutant === undefined ? DEFAULT_PROFILE : "swarm";
  return seed === undefined ? null : drawSeed(seed, profile ?? usual);
}

function nameOf({ seed, plan }: Options): string {
  return plan === undefined ? `seed ${seed}` : `plan ${plan}`;
}

// ---- one failure ----

async function shrinkMutant(wanted: string, options: Options, print: Print): Promise<number> {
  const { findMutant, loadBroken, seedsFor } = await importMutants();
  const mutant = findMutant(wanted, print);
  if (mutant === null) return EXIT_USAGE;
  print(`mutant   ${mutant.name}: ${mutant.breaks}`);
  const original = originalOf(options);
  const broken = await loadBroken(mutant);
  try {
    const plan = original ?? (await huntPlan(seedsFor(mutant), broken.runPlanAsync));
    if (plan !== null) {
      const name = original === null ? `seed ${plan.seed}` : nameOf(options);
      return await shrinkOne(plan, name, broken.runPlanAsync, options, print);
    }
    print(`SURVIVED ${mutant.name}: no seed fails, so there is nothing to shrink`);
    return EXIT_CODES.unknown;
  } finally {
    broken.remove();
  }
}

/** The plan of the first seed that fails. */
async function huntPlan(seeds: readonly string[], run: RunPlan): Promise<Plan | null> {
  const { planFor } = await importMutants();
  for (const seed of seeds) {
    const plan = planFor(seed, "swarm");
    if ((await run(plan)).violation !== null) return plan;
  }
  return null;
}

async function shrinkOne(
  plan: Plan,
  name: string,
  run: RunPlan,
  options: Options,
  print: Print,
): Promise<number> {
  const flags =
    options.plan === undefined
      ? `--seed ${plan.seed}${options.profile === undefined ? "" : flagOf(options.profile)}`
      : `--plan ${quoted(options.plan)}`;
  const shrinking = await unlessItHangs({ plan, name, flags, mutant: options.mutant }, print, () =>
    shrinkWithinBudget(plan, run, options, makeProgress(name)),
  );
  clearProgress();
  if (shrinking === null) {
    print(`PASS ${name}: it does not fail, so there is nothing to shrink`);
    return EXIT_CODES.unknown;
  }
  const { shrunk } = shrinking;
  const limit = shrunk.runs >= options.runs ? "--runs" : "--seconds";
  const end = shrunk.isMinimal ? "" : `; it ran out of runs (${limit})`;
  const { violation } = shrunk.report;
  const shown = violation && { ...violation, facts: withSourceLines(violation.facts) };
  const failure = describeViolation({ ...shrunk.report, violation: shown });
  if (!shrunk.isSmaller && !shrunk.isMinimal) {
    for (const line of failure) print(line);
    print(`UNCHANGED ${name}: ${describeSteps(shrinking)}${end}`);
    return EXIT_CODES.unknown;
  }
  const file = options.out ?? defaultFile(plan, options);
  mkdirSync(path.dirname(file), { recursive: true });
  writeFileSync(file, encodeBriefly(shrunk.plan));
  for (const line of describeSizes(shrinking)) print(line);
  if (options.mutant !== undefined)
    print(
      `unbroken ${(await runPlanAsync(shrunk.plan)).verdict}: the same plan without the mutant`,
    );
  for (const line of ["", ...failure]) print(line);
  const mutant = options.mutant === undefined ? "" : ` --mutant ${options.mutant}`;
  if (!shrunk.isMinimal)
    print(`go on:  ${SIM_COMMAND} shrink --plan ${quoted(file)}${mutant} --out ${quoted(file)}`);
  print(`replay: ${SIM_COMMAND} --plan ${quoted(file)}${mutant}`);
  print(`${shrunk.isSmaller ? "SHRUNK" : "MINIMAL"} ${name}: ${describeSteps(shrinking)}${end}`);
  return 0;
}

function describeSizes({ original, shrunk }: Shrinking): string[] {
  const { plan, before, report, cutOff, isMinimal } = shrunk;
  const end = isMinimal ? "nothing more can be removed" : "more may be removable";
  return [
    `plan     ${original.operations.length} -> ${plural(plan.operations.length, "operation")}, ` +
      (original.programs === undefined
        ? ""
        : `${original.programs.length} -> ${plural(plan.programs?.length ?? 0, "program")}, `) +
      `${original.mishaps.length} -> ${plural(plan.mishaps.length, "mishap")}, ` +
      `${original.nodes} -> ${plural(plan.nodes, "node")}, ` +
      `healed at ${original.healAtMs} -> ${plan.healAtMs} ms`,
    `run      ${before.events} -> ${report.events} events; ${end}` +
      (cutOff === 0
        ? ""
        : `; ${plural(cutOff, "run")} ended early, because they took much longer than the failure`),
  ];
}

function describeSteps({ original, shrunk, wallMs }: Shrinking): string {
  const sizes = `${sizeOf(original)} -> ${plural(sizeOf(shrunk.plan), "plan event")}`;
  return `${sizes} in ${plural(shrunk.runs, "run")} and ${(wallMs / 1000).toFixed(1)} s`;
}

function defaultFile(plan: Plan, { mutant, plan: file }: Options): string {
  const origin = file === undefined ? `seed-${plan.seed}` : path.basename(file, ".json");
  const name = mutant === undefined ? origin : `${mutant}-${origin}`;
  return path.join(".cairn", "shrunk", `${name}.json`);
}

// ---- on a terminal ----

function makeProgress(name: string): (best: Plan, runs: number) => void {
  if (!process.stderr.isTTY) return () => undefined;
  const began = performance.now();
  return (best, runs) => {
    if (performance.now() - began < PROGRESS_AFTER_MS) return;
    const size = plural(sizeOf(best), "plan event");
    process.stderr.write(`\r\u001b[K${name}: ${size} after ${plural(runs, "run")}`);
  };
}

function clearProgress(): void {
  if (process.stderr.isTTY) process.stderr.write("\r\u001b[K");
}
