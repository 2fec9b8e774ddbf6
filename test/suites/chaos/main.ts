// `npm run chaos`: prepares a run, and starts it in namespaces of its own.

import { spawn, spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { describeRun } from "../../../bench/pages.ts";
import {
  BadArgument,
  parseCount,
  parseWhole,
  printLine,
  runCommand,
} from "../../../sim/commands/command-line.ts";
import { repositoryRoot } from "../mutants/mutant.ts";
import { findMutant } from "./mutants.ts";
import { EXIT, type Options, type Setup } from "./options.ts";
import { copyBuild, installPython, plant, releasedCheckout } from "./prepare.ts";
import { currentNamespaces, UNSHARE } from "./rig/namespaces.ts";
import { scheduleOf } from "./schedule.ts";

function parseNodes(text: string): number {
  if (text === "1" || text === "3") return Number(text);
  throw new InvalidArgumentError("Expected 1 or 3.");
}

function parseList(text: string): string[] {
  return text.split(",");
}

const command = new Command("npm run chaos --")
  .description("Runs real agents and librdkafka's clients under faults, and checks every record.")
  .option("--seed <N>", "decides the faults and their order", parseWhole, randomInt(1e9))
  .option("--minutes <N>", "of faults; the last checks take one or two more", parseWhole, 10)
  .option("--nodes <N>", "1 or 3", parseNodes, 3)
  .option("--disks", "also faults of whole disks; needs root")
  .option("--upgrade-from <COMMIT>", "begin with this release, or with a built checkout")
  .option("--mutant <NAME>", "plant this bug, so that the run must fail")
  .option("--only <NAMES>", "draw only these faults or kinds of faults", parseList)
  .option("--first <NAMES>", "begin with these faults, whatever --minutes says", parseList)
  .option(
    "--fault-ms <N>",
    "how long a network, a disk or the store fails [10 to 25 s]",
    parseCount,
  )
  .option("--rate <N>", "records a second, besides transactions", parseCount, 250)
  .option("--round-ms <N>", "the archive's interval, in place of a minute", parseCount, 3000)
  .option("--segment-bytes <N>", "for the agents", parseCount, 262_144)
  .option("--election-ms <N>", "the agents' election timeout", parseCount, 1000)
  .addOption(
    new Option("--recovery <STRATEGY>", "librdkafka's metadata.recovery.strategy")
      .choices(["none", "rebootstrap"])
      .default("none"),
  )
  .option("--debug <PATTERN>", "trace these clients in clients.log, such as pipeline|rack")
  .option("--keep", "keep the data and the logs of a run that passes")
  .option("--write", "replace the table of pauses in the manual, if the run passes");

function checkOptions(options: Options): void {
  try {
    scheduleOf(options);
  } catch (error) {
    throw new BadArgument((error as Error).message);
  }
  if (options.mutant !== undefined && findMutant(options.mutant) === undefined) {
    throw new BadArgument(`there is no mutant "${options.mutant}"`);
  }
}

function checkMachine({ disks }: Options): void {
  const works = ([file = "", ...words]: readonly string[]) => spawnSync(file, words).status === 0;
  if (!works([...UNSHARE, "nft", "list", "tables"]) || !works(["ip", "-V"])) {
    throw new Error("it needs Linux, nftables, iproute2, and the right to run `unshare --net`");
  }
  const hasTools = () => ["mkfs.ext4", "fsfreeze", "xfs_io"].every((tool) => works([tool, "-V"]));
  if (disks && !(process.getuid?.() === 0 && hasTools())) {
    throw new Error("--disks needs root, e2fsprogs and xfsprogs");
  }
}

async function prepare(options: Options): Promise<Setup> {
  const { seed, roundMs, upgradeFrom } = options;
  const python = installPython();
  const release = upgradeFrom === undefined ? null : releasedCheckout(upgradeFrom);
  const folder = mkdtempSync(path.join(tmpdir(), `cairn-chaos-${seed}-`));
  const copy = path.join(folder, "current");
  const current = await copyBuild(repositoryRoot(), copy, roundMs);
  const mutant = findMutant(options.mutant ?? "");
  if (mutant !== undefined) await plant(mutant, copy);
  const released =
    release === null ? null : await copyBuild(release, path.join(folder, "released"), roundMs);
  const run = describeRun("chaos", "chaos", repositoryRoot());
  const outerNamespaces = currentNamespaces();
  return { ...options, folder, current, released, python, run, outerNamespaces };
}

async function runInNamespaces(setup: Setup): Promise<number> {
  const [unshare = "", ...flags] = UNSHARE;
  const run = [process.execPath, path.join(import.meta.dirname, "run.ts")];
  // In a group of its own, Ctrl-C does not reach the agents before the run has heard of it.
  const child = spawn(unshare, [...flags, ...run, JSON.stringify(setup)], {
    stdio: ["ignore", "inherit", "inherit"],
    detached: true,
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => child.kill(signal));
  }
  const [code] = await once(child, "exit");
  return code ?? EXIT.unproven;
}

process.exitCode = await runCommand(command, process.argv.slice(2), printLine, async () => {
  const options = command.opts<Options>();
  checkOptions(options);
  try {
    checkMachine(options);
    return await runInNamespaces(await prepare(options));
  } catch (error) {
    printLine(`UNPROVEN: ${(error as Error).message}`);
    return EXIT.unproven;
  }
});
