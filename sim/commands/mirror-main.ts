// `npm run sim -- mirror`: runs seeds of the mirror between two clusters, or tells the story of one.

import { Command, Option } from "commander";
import { drawMirrorPlan, type MirrorScene, SCENE_NAMES } from "../mirror/mirror-plan.ts";
import { type MirrorReport, runMirrorPlan } from "../mirror/mirror-run.ts";
import { SITUATIONS } from "../mirror/situations.ts";
import { describeViolation } from "../observe/report.ts";
import { EXIT_CODES } from "../run.ts";
import { BatchProgress } from "./batch-progress.ts";
import {
  BadArgument,
  type Print,
  parseCount,
  parseSeed,
  parseWhole,
  runCommand,
  SIM_COMMAND,
} from "./command-line.ts";

interface Options {
  readonly seed?: string;
  readonly seeds?: number;
  readonly from?: number;
  readonly scene?: MirrorScene;
}

/** A batch of this size must reach every situation. */
const TELLING_SEEDS_MIN = 200;
const COMMAND = `${SIM_COMMAND} mirror`;

export function mirrorMain(args: readonly string[], print: Print): Promise<number> {
  const command = new Command(COMMAND)
    .description("Runs `cairn mirror` between two simulated clusters, and checks its copies.")
    .option("--seed <name>", "run this seed, and print its story", parseSeed)
    .option("--seeds <count>", "run this number of seeds, and count their faults", parseCount)
    .option("--from <seed>", "the first seed of --seeds (default: 1)", parseWhole)
    .addOption(
      new Option("--scene <name>", "draw only this scene, and writes").choices(SCENE_NAMES),
    );
  return runCommand(command, args, print, () => {
    const { seed, seeds, from, scene } = command.opts<Options>();
    if (seed === undefined && seeds !== undefined) return runSeeds(seeds, from ?? 1, scene, print);
    if (seed !== undefined && seeds === undefined && from === undefined)
      return tellSeed(seed, scene, print);
    throw new BadArgument("give either --seed, or --seeds and perhaps --from");
  });
}

async function tellSeed(
  seed: string,
  scene: MirrorScene | undefined,
  print: Print,
): Promise<number> {
  const plan = drawMirrorPlan(seed, scene);
  const { steps: _, ...setup } = plan;
  const report = await runMirrorPlan(plan);
  for (const line of [JSON.stringify(setup), ...report.story, ""]) print(line);
  if (report.violation !== null) for (const line of describeViolation(report)) print(line);
  print(`${report.violation === null ? "PASS" : "FAIL"} seed ${seed}, digest ${report.digest}`);
  return EXIT_CODES[report.verdict];
}

async function runSeeds(
  count: number,
  from: number,
  scene: MirrorScene | undefined,
  print: Print,
): Promise<number> {
  const progress = new BatchProgress(count, "seed");
  const counts: MirrorReport["reached"][] = [];
  const failed: { readonly seed: string; readonly code: number }[] = [];
  for (let nth = 0; nth < count; nth++) {
    const seed = `${from + nth}`;
    const { reached, verdict, violation } = await runMirrorPlan(drawMirrorPlan(seed, scene));
    progress.ended(seed);
    counts.push(reached);
    if (violation === null) continue;
    failed.push({ seed, code: EXIT_CODES[verdict] });
    progress.clear();
    print(`FAILED seed ${seed} (${violation.property}): ${violation.facts.slice(0, 2).join("; ")}`);
  }
  progress.stop();
  print("  runs   times");
  const missed = SITUATIONS.filter((situation) => {
    const times = counts.flatMap((reached) => reached.get(situation) ?? []);
    const total = times.reduce((sum, each) => sum + each, 0);
    print(`${`${times.length}`.padStart(6)}${`${total}`.padStart(8)}  ${situation}`);
    return total === 0;
  });
  if (failed[0] !== undefined) {
    print(`replay: ${COMMAND} --seed ${failed[0].seed}${scene ? ` --scene ${scene}` : ""}`);
    print(`FAIL ${failed.length} of ${count} seeds`);
    return failed[0].code;
  }
  const isWeak = scene === undefined && count >= TELLING_SEEDS_MIN && missed.length > 0;
  print(isWeak ? `UNKNOWN: no run reached: ${missed.join("; ")}` : "PASS, no failing seed");
  return isWeak ? EXIT_CODES.unknown : 0;
}
