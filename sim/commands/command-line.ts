// Shared by the commands of the simulator: parsing of arguments and plan files, and handling of
// wrong usage.

import { type Command, CommanderError, InvalidArgumentError } from "commander";
import { watchRepeatedFlags } from "../../src/terminal/repeated-flags.ts";
import { readText } from "../../src/terminal/text-file.ts";

import { BadPlan, decodePlan, type Plan } from "../plan/plan.ts";
import { type FaultProfile, PROFILES } from "../plan/profiles.ts";
import { EXIT_USAGE } from "../run.ts";
import { planFileOf } from "./scenarios.ts";

/** Prints a line. Tests pass their own function. */
export type Print = (line: string) => void;

/** How the user starts the simulator, for the commands that it prints. `cairn sim` names itself. */
export const SIM_COMMAND: string = process.env["CAIRN_SIM_COMMAND"] ?? "npm run sim --";

let hasErrorListener = false;

/** Prints a line to standard output. Ends the program if the reader has closed the pipe. */
export function printLine(line: string): void {
  if (!hasErrorListener) process.stdout.on("error", endAtClosedPipe);
  hasErrorListener = true;
  process.stdout.write(`${line}\n`);
}

/** Where errors go: to standard error, unless the caller collects the output itself. */
export function errorsOf(print: Print): Print {
  return print === printLine ? (line) => process.stderr.write(`${line}\n`) : print;
}

function endAtClosedPipe(error: NodeJS.ErrnoException): void {
  if (error.code !== "EPIPE") throw error;
  process.exit();
}

/** An argument, or a file that it names, cannot be used. */
export class BadArgument extends Error {}

/** Progress is shown only after this time. */
export const PROGRESS_AFTER_MS = 2000;

/** Parses the arguments and runs the command. Wrong usage ends with a message and an exit code. */
export async function runCommand(
  command: Command,
  args: readonly string[],
  print: Print,
  run: () => Promise<number>,
): Promise<number> {
  const complain = errorsOf(print);
  command.allowExcessArguments(false).exitOverride();
  command.configureOutput({
    writeOut: (text) => print(text.trimEnd()),
    writeErr: (text) => complain(text.trimEnd()),
  });
  try {
    refuseFlagsOfNpm();
    const repeatedFlags = watchRepeatedFlags(command);
    command.parse([...args], { from: "user" });
    const [repeated] = repeatedFlags();
    if (repeated !== undefined) throw new BadArgument(`${repeated}: can be given only once`);
    return await run();
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : EXIT_USAGE;
    if (!(error instanceof BadArgument)) throw error;
    complain(`error: ${error.message}`);
    return EXIT_USAGE;
  }
}

/** Without `--`, npm keeps a flag for itself, and a random seed would run and pass instead. */
function refuseFlagsOfNpm(): void {
  const script = process.env["npm_lifecycle_event"];
  if (script !== "sim" && script !== "sim:coverage") return;
  for (const flag of ["seed", "seeds", "plan", "profile", "mutant", "replay"])
    if (process.env[`npm_config_${flag}`] !== undefined)
      throw new BadArgument(
        `npm has taken --${flag} for itself. Put -- before it: npm run ${script} -- --${flag} ...`,
      );
}

export function readPlan(file: string): Plan {
  let text: string;
  try {
    text = readText(planFileOf(file), "--plan");
  } catch (error) {
    throw new BadArgument((error as Error).message);
  }
  try {
    return decodePlan(text);
  } catch (error) {
    if (error instanceof BadPlan) throw new BadArgument(`--plan ${file}:\n${error.message}`);
    throw error;
  }
}

export function parseSeed(text: string): string {
  if (/^[0-9A-Za-z._-]+$/.test(text)) return text;
  throw new InvalidArgumentError("A seed is a word of letters and digits.");
}

export function parseProfile(text: string): FaultProfile {
  const found = PROFILES.find((profile) => profile === text);
  if (found !== undefined) return found;
  throw new InvalidArgumentError(`Expected one of ${PROFILES.join(", ")}.`);
}

export function parseWhole(text: string): number {
  const value = Number(text);
  if (/^[0-9]+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new InvalidArgumentError("Expected a whole number.");
}

export function parseCount(text: string): number {
  const value = parseWhole(text);
  if (value >= 1) return value;
  throw new InvalidArgumentError("Expected at least 1.");
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** Parses `900ms`, `1.5s`, `10m` or `2h` into milliseconds. */
export function parseSpanMs(text: string): number {
  const [, number, unit] = /^([0-9]+(?:\.[0-9]+)?)(ms|s|m|h)$/.exec(text) ?? [];
  const ms = Number(number) * (UNIT_MS[unit ?? ""] ?? 0);
  if (Number.isSafeInteger(Math.round(ms)) && ms > 0) return Math.round(ms);
  throw new InvalidArgumentError("Expected a time with its unit, as 900ms, 1.5s, 10m or 2h.");
}
