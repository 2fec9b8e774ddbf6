// `npm run mutants`: checks that every canary still applies, and that a seed kills it.

import { writeFileSync } from "node:fs";
import { Command } from "commander";
import { parseCount, printLine, runCommand } from "../../../sim/commands/command-line.ts";
import { rowsOf } from "../../../sim/commands/row-shares.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../../../sim/plan/profiles.ts";
import { drawSeed } from "../../../sim/plan/swarm.ts";
import { AIMED_SEEDS, CANARIES_FILE, MUTANTS, mutantNamed, SEEDS_MAX } from "./catalogue.ts";
import { testedGuarantees } from "./guarantees.ts";
import { type Attempt, type HuntResult, hunt, select, sweep } from "./hunt.ts";
import { isStale, type Mutant } from "./mutant.ts";

interface Options {
  readonly only?: readonly string[];
  readonly seeds: number;
  readonly record?: true;
  readonly guarantees?: true;
}

/** A row with a weight of 2 is drawn that often within so many seeds. */
const DRAWN_SEEDS_MAX = 2000;

async function checkCanaries({ only, seeds, record }: Options): Promise<number> {
  const canaries = select(MUTANTS, only);
  const known = canaries.flatMap(({ name, knownSeed, scenario }) =>
    [knownSeed ?? [], scenario ?? []].flat().map((seed) => ({ seed, names: [name] })),
  );
  const attempts = [
    ...known,
    ...scenarioAttempts(canaries),
    ...rowAttempts(canaries, "swarm"),
    ...sweep(canaries, 1, seeds),
  ].map(withoutPageBugs);
  const { kills, hasAlarm } = await hunt(canaries, attempts, "swarm", printLine);
  if (record) recordKills("knownSeed", kills);
  const stale = canaries.filter(isStale).length;
  const survived = canaries.length - kills.size - stale;
  printLine(`canaries: ${kills.size} killed, ${survived} survived, ${stale} stale`);
  return survived + stale > 0 || hasAlarm ? 1 : 0;
}

function recordKills(key: "knownSeed" | "knownDefaultSeed", kills: HuntResult["kills"]): void {
  const updated = MUTANTS.map((old) =>
    kills.has(old.name) ? { ...old, [key]: Number(kills.get(old.name)) || undefined } : old,
  );
  writeFileSync(CANARIES_FILE, `${JSON.stringify(updated, null, 2)}\n`);
}

function namesBy(canaries: readonly Mutant[], key: "scenario" | "row"): Map<string, string[]> {
  const names = new Map<string, string[]>();
  for (const { name, [key]: value } of canaries)
    if (value !== undefined) names.set(value, [...(names.get(value) ?? []), name]);
  return names;
}

/** A known seed stops working when the timing changes. Scenarios and rows do not depend on one. */
function scenarioAttempts(canaries: readonly Mutant[]): Attempt[] {
  const attempts: Attempt[] = [];
  for (const [file, names] of namesBy(canaries, "scenario"))
    for (let nth = 2; nth <= AIMED_SEEDS; nth++) attempts.push({ seed: `${file}#${nth}`, names });
  return attempts;
}

function rowAttempts(canaries: readonly Mutant[], profile: FaultProfile): Attempt[] {
  const attempts: Attempt[] = [];
  for (const [row, names] of namesBy(canaries, "row")) {
    let left = AIMED_SEEDS;
    for (let seed = 1; seed <= DRAWN_SEEDS_MAX; seed++) {
      const isPromising = (): boolean => {
        const hasRow = left > 0 && rowsOf(drawSeed(String(seed), profile)).includes(row);
        if (hasRow) left--;
        return hasRow;
      };
      attempts.push({ seed, names, isPromising });
    }
  }
  return attempts;
}

/** Without scenarios and fuzzers: the default plans themselves must find these. */
async function checkGuarantees({ only, seeds, record }: Options): Promise<number> {
  const canaries = select(MUTANTS, only ?? testedGuarantees().flatMap(({ mutants }) => mutants));
  const known = canaries.flatMap(({ name, knownDefaultSeed: seed }) =>
    seed === undefined ? [] : { seed, names: [name] },
  );
  const attempts = [
    ...known,
    ...rowAttempts(canaries, DEFAULT_PROFILE),
    ...sweep(canaries, 1, seeds),
  ];
  const { kills, hasAlarm } = await hunt(canaries, attempts, DEFAULT_PROFILE, printLine);
  if (record) recordKills("knownDefaultSeed", kills);
  printLine(`default seeds have killed ${kills.size} of ${canaries.length} canaries`);
  return kills.size < canaries.length || hasAlarm ? 1 : 0;
}

/** Leaves out the bugs of the page if a browser cannot run the seed. */
function withoutPageBugs(attempt: Attempt): Attempt {
  const { seed, names } = attempt;
  if (!names.some((name) => mutantNamed(name).isOnPage)) return attempt;
  const { programs = [] } = drawSeed(String(seed), "swarm");
  return {
    ...attempt,
    names: names.filter((name) => !(programs.length && mutantNamed(name).isOnPage)),
  };
}

const command = new Command("npm run mutants --")
  .description("Puts known bugs into the code, and checks that the simulator finds each.")
  .option("--only <names...>", "these canaries")
  .option("--seeds <count>", "at most this many `swarm` seeds", parseCount, SEEDS_MAX)
  .option("--record", "save the seed that killed each canary, to be tried first next time")
  .option("--guarantees", "the canaries of the guarantees, with default seeds")
  .addHelpText("after", "\nExit: 0 all killed, 1 a canary survived or is stale, 64 usage");
process.exitCode = await runCommand(command, process.argv.slice(2), printLine, () =>
  (command.opts<Options>().guarantees ? checkGuarantees : checkCanaries)(command.opts<Options>()),
);
