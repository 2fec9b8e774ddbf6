// `npm run mutants:all`: runs every mechanical mutant of a folder of the core against its tests and
// against seeds, and demands a judgement for each one that survives both.

import { readFileSync } from "node:fs";
import path from "node:path";
import { Command, Option } from "commander";
import {
  BadArgument,
  parseCount,
  printLine,
  runCommand,
} from "../../../sim/commands/command-line.ts";
import { JUDGEMENTS_FILE, readJudgements } from "./mechanical/judgements.ts";
import { describeRow, isSettled, makeRow, summarizeRows } from "./mechanical/report.ts";
import { Results } from "./mechanical/results.ts";
import { SwitchedBuild } from "./mechanical/runner.ts";
import { drawSample, type Sampled } from "./mechanical/sample.ts";
import { Search } from "./mechanical/search.ts";
import { listStages, STAGE_NAMES, type Stage, type StageChoice } from "./mechanical/stages.ts";
import { nameUnit } from "./mechanical/units.ts";
import { repositoryRoot } from "./mutant.ts";

interface Options extends StageChoice {
  readonly stages: readonly string[];
  readonly jobs: number;
  readonly list?: true;
  readonly mutant?: string;
  readonly in?: string;
}

const RESULTS_FILE = ".mutants.jsonl";
const root = repositoryRoot();

async function main(given: Options): Promise<number> {
  const folder = given.folder.replace(/^src\/core\/?|\/$/g, "");
  const options = { ...given, folder };
  printLine(`listing the mutants of src/core/${folder}`);
  const choice = { seed: "", count: Infinity, folder };
  const { mutants } = await drawSample(path.join(root, "dist/src/core"), choice);
  if (folder === "" || mutants.length === 0)
    throw new BadArgument(`--folder ${given.folder}: no mutants; try raft or raft/leader`);
  const stages = listStages(root, options);
  const chosen = stages.filter(({ name }) => options.stages.includes(name));
  if (options.mutant !== undefined) return await replay(mutants, chosen, options);
  if (options.in !== undefined) throw new BadArgument("--in needs --mutant");

  const results = new Results(path.join(root, RESULTS_FILE));
  const alarms = await runStages(mutants, chosen, results, options.jobs);
  const text = readFileSync(path.join(root, JUDGEMENTS_FILE), "utf8");
  const judgements = readJudgements(text, folder, mutants);
  const rows = mutants.map((mutant) => makeRow(mutant, stages, results, judgements));
  const command = `npm run mutants:all -- --folder ${folder}`;
  for (const row of rows)
    if (options.list || row.verdict === "unjudged") printLine(describeRow(row, command));
  for (const line of [...alarms, ...judgements.stale, ...summarizeRows(rows)]) printLine(line);
  return alarms.length + judgements.stale.length === 0 && rows.every(isSettled) ? 0 : 1;
}

/** Runs what has no result yet. Returns a line for each unit that fails without a mutant. */
async function runStages(
  mutants: readonly Sampled[],
  stages: readonly Stage[],
  results: Results,
  jobs: number,
): Promise<string[]> {
  const alarms: string[] = [];
  for (const stage of stages) {
    const { name, version } = stage;
    const due = mutants
      .filter(({ key }) => results.isDue(key, stage))
      .map((mutant, id) => ({ ...mutant, id }));
    if (due.length === 0) continue;
    // Each switch slows the runs down, so the build has only those that are needed.
    using build = new SwitchedBuild(root, due, jobs);
    const search = new Search(due, build.runs, {
      progress: (line) => printLine(`${name}: ${line}`),
      killed: ({ key }, kill) => results.add({ key, stage: name, kill, version }),
    });
    for (const { mutant, killedBy } of await search.fates(await stage.listUnits(build)))
      if (killedBy === null) results.add({ key: mutant.key, stage: name, kill: null, version });
    alarms.push(...search.alarms.map((alarm) => `fails without a mutant: ${alarm}`));
  }
  return alarms;
}

/** Runs one mutant alone, and neither reads nor writes results. */
async function replay(
  mutants: readonly Sampled[],
  stages: readonly Stage[],
  options: Options,
): Promise<number> {
  const found = mutants.find(({ key }) => key === options.mutant);
  if (found === undefined)
    throw new BadArgument(
      `--mutant ${options.mutant}: no such mutant; its function may have changed`,
    );
  const mutant = { ...found, id: 0 };
  printLine(`${mutant.place}: ${mutant.label}`);
  using build = new SwitchedBuild(root, [mutant], options.jobs);
  let unitCount = 0;
  for (const stage of stages) {
    const units = (await stage.listUnits(build)).filter((unit) =>
      [undefined, unit.part === "test" ? unit.file : nameUnit(unit)].includes(options.in),
    );
    if (units.length === 0) continue;
    unitCount += units.length;
    const progress = (line: string): void => printLine(`${stage.name}: ${line}`);
    const search = new Search([mutant], build.runs, { progress });
    const [fate] = await search.fates(units);
    for (const alarm of search.alarms) printLine(`fails without a mutant: ${alarm}`);
    if (fate?.killedBy == null) continue;
    printLine(
      `killed by ${nameUnit(fate.killedBy.unit)}: ${fate.killedBy.failure.replace(/\s+/g, " ")}`,
    );
    return 0;
  }
  if (unitCount === 0) throw new BadArgument(`--in ${options.in}: no such seed or test file`);
  printLine("it survives");
  return 1;
}

const command = new Command("npm run mutants:all --")
  .description(
    `Runs all mechanical mutants of a folder. It continues from ${RESULTS_FILE}; delete that to begin anew.`,
  )
  .option("--folder <path>", "a folder of src/core", "raft")
  .option("--seeds <count>", "default seeds", parseCount, 20)
  .option("--fuzzer-seeds <count>", "seeds of the fuzzers", parseCount, 60)
  .addOption(
    new Option("--stages <names...>", "run only these").choices(STAGE_NAMES).default(STAGE_NAMES),
  )
  .option("--jobs <count>", "number of processes", parseCount, 1)
  .option("--list", "print the row of each mutant, not only of unjudged ones")
  .option("--mutant <key>", "run this mutant again, alone")
  .option("--in <unit>", "only in this part of a seed, or this test file")
  .addHelpText("after", "\nExit: 0 each mutant is killed or judged, 1 not so, 64 usage");
process.exitCode = await runCommand(command, process.argv.slice(2), printLine, () =>
  main(command.opts<Options>()),
);
