// The command line of a protocol: `simulate(protocol)` in a file of yours makes it a program that
// searches for seeds that break the protocol, shrinks the first, and replays it.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { Command } from "commander";
import { plural } from "../../src/core/base/encoding/counts.ts";
import { type DescribeHang, watchForHangs } from "../explain/hang-watch.ts";
import { describeViolation } from "../observe/report.ts";
import type { Plan } from "../plan/plan.ts";
import { encodeBriefly } from "../plan/plan-draft.ts";
import { shrink } from "../shrink/shrink.ts";
import { drawProtocolPlan } from "../tools/protocol/protocol-plan.ts";
import {
  type AnyProtocol,
  type ProtocolObserver,
  type ProtocolReport,
  runProtocol,
  runSilently,
} from "../tools/protocol/protocol-run.ts";
import { ProtocolTimeline } from "../tools/protocol/protocol-timeline.ts";
import { ProtocolTrace } from "../tools/protocol/protocol-trace.ts";
import {
  PROGRESS_AFTER_MS,
  type Print,
  parseCount,
  parseSeed,
  parseWhole,
  printLine,
  readPlan,
  runCommand,
} from "./command-line.ts";
import { prepareOutput, preparePage, writeTimeline } from "./page.ts";

interface Options {
  readonly seed?: string;
  readonly seeds: number;
  readonly from: number;
  readonly plan?: string;
  readonly out: string;
  readonly page?: string;
  readonly verbose?: boolean;
}

const EXITS = { pass: 0, safety: 1, liveness: 2, crash: 3, unknown: 4 } as const;
const FIRST_ROWS = 20;
const LAST_ROWS = 30;
const SHRINK_RUNS_MAX = 2000;

/** Runs the command line of a protocol. Returns the exit code. */
export async function simulate(
  protocol: AnyProtocol,
  args: readonly string[] = process.argv.slice(2),
  print: Print = printLine,
): Promise<number> {
  const program = `node ${path.relative("", process.argv[1] ?? "protocol.js")}`;
  const command = new Command(program)
    .description("Runs a protocol in simulated clusters with random faults, and checks it.")
    .option("--seeds <count>", "search this number of seeds", parseCount, 1000)
    .option("--from <seed>", "the first of them", parseWhole, 1)
    .option("--seed <name>", "run this seed only, as it is", parseSeed)
    .option("--plan <file>", "run a plan file only, such as a shrunk one")
    .option("--out <file>", "where the shrunk plan of a failure goes", "shrunk.json")
    .option("--page <file>", "write an HTML page that plays the run; with --seed or --plan")
    .option("--verbose", "print all rows")
    .addHelpText(
      "after",
      "\nExit: 0 pass, 1 safety, 2 liveness, 3 crash, 4 nothing proved, 64 usage",
    );
  return runCommand(command, args, print, async () => {
    const options = command.opts<Options>();
    if (options.page !== undefined) prepareOutput("--page", options.page);
    const plan =
      options.plan !== undefined
        ? readPlan(options.plan)
        : options.seed === undefined
          ? null
          : drawProtocolPlan(options.seed, protocol.processes);
    const describeHang: DescribeHang = ({ plan: hung, violation }) => {
      writeFileSync(options.out, encodeBriefly(hung));
      return [
        ...describeViolation({ verdict: "crash", violation }),
        `replay: ${program} --plan ${options.out}`,
        `FAIL seed ${hung.seed}: it does not end`,
      ];
    };
    // A caller that collects the output does not expect the process to end.
    const stop = print === printLine ? watchForHangs(describeHang) : undefined;
    const work =
      plan === null
        ? search(protocol, program, options, print)
        : show(protocol, plan, options, print);
    return work.finally(stop);
  });
}

/** Runs one plan, and prints its rows. */
async function show(
  protocol: AnyProtocol,
  plan: Plan,
  options: Options,
  print: Print,
): Promise<number> {
  const [trace, timeline] = [new ProtocolTrace(), new ProtocolTimeline()];
  const report = runProtocol(protocol, plan, [trace, timeline]);
  if (options.page !== undefined)
    writeTimeline(await preparePage(options.page), timeline.timeline(report));
  const { lines } = trace;
  const hidden = options.verbose === true ? 0 : Math.max(0, lines.length - FIRST_ROWS - LAST_ROWS);
  for (const line of lines.slice(0, FIRST_ROWS)) print(line);
  if (hidden > 0) print(`           (${hidden} rows left out; --verbose shows them)`);
  for (const line of lines.slice(FIRST_ROWS + hidden)) print(line);
  print("");
  print(`digest ${report.digest}, ${plural(report.steps, "step")}`);
  print(summaryOf(report));
  return EXITS[report.verdict];
}

function summaryOf({ seed, verdict, violation, doubt }: ProtocolReport): string {
  if (verdict === "unknown") return `UNKNOWN seed ${seed}: ${doubt}`;
  if (violation === null) return `PASS seed ${seed}`;
  const at = (violation.atMs / 1000).toFixed(3);
  return `FAIL seed ${seed}: ${verdict}, after ${at} s: ${violation.what}`;
}

/** Runs seeds until one fails, and shrinks its plan. */
async function search(
  protocol: AnyProtocol,
  program: string,
  options: Options,
  print: Print,
): Promise<number> {
  const progress = new Progress();
  const end = options.from + options.seeds;
  const seen = { faults: 0, events: 0, answers: 0 };
  const undecided: ProtocolReport[] = [];
  const stepped: ProtocolObserver["stepped"] = (_, { kind }) => {
    if (kind !== "start") seen.events++;
  };
  for (let seed = options.from; seed < end; seed++) {
    progress.show(`seed ${seed} of ${end - 1}`);
    const plan = drawProtocolPlan(String(seed), protocol.processes);
    const report = runProtocol(protocol, plan, [{ stepped }]);
    seen.faults += plan.mishaps.length - report.missed.length;
    seen.answers += report.calls.filter(({ answeredAt }) => answeredAt !== null).length;
    if (report.verdict === "unknown") undecided.push(report);
    if (report.violation === null) continue;
    progress.end();
    print(summaryOf(report).split("\n")[0] as string);
    const small = shrinkProtocolPlan(protocol, plan);
    writeFileSync(options.out, encodeBriefly(small));
    const counts = `${plural(small.mishaps.length, "fault")}, ${plural(small.operations.length, "client")}`;
    print(`\nThe smallest plan that fails like this (${counts}):\n`);
    const exit = await show(protocol, small, options, print);
    print(`\nreplay: ${program} --seed ${seed}`);
    print(`        ${program} --plan ${options.out}`);
    return exit;
  }
  progress.end();
  if (seen.faults === 0 || seen.events === 0) {
    const why =
      seen.faults === 0 ? "no fault has struck" : "the processes got no event but `start`";
    print(`UNKNOWN ${plural(options.seeds, "seed")}: ${why}, so the search proves nothing`);
    return EXITS.unknown;
  }
  if (undecided[0] !== undefined) {
    print(summaryOf(undecided[0]));
    print(`UNKNOWN ${undecided.length} of ${plural(options.seeds, "seed")}; the others pass`);
    return EXITS.unknown;
  }
  if (protocol.model !== undefined && seen.answers === 0) {
    print(
      `UNKNOWN ${plural(options.seeds, "seed")}: no request was answered, so the model has checked nothing`,
    );
    return EXITS.unknown;
  }
  // Some protocols take requests only as prompts, and never answer.
  const checksAnswers = `${protocol.invariant} ${protocol.atEnd}`.includes("answer");
  if (checksAnswers && seen.answers === 0)
    print("warning: no request was answered, so an invariant about answers has checked nothing");
  print(`PASS ${plural(options.seeds, "seed")}: from ${options.from} to ${end - 1}`);
  return 0;
}

/** The smallest plan that fails with the same verdict. A plan that passes stays as it is. */
export function shrinkProtocolPlan(protocol: AnyProtocol, plan: Plan): Plan {
  const { verdict } = runSilently(protocol, plan);
  if (verdict === "pass") return plan;
  const budget = { runsMax: SHRINK_RUNS_MAX, isOver: () => false };
  const stillFails = (smaller: Plan): number | null => {
    // The protocol decides how many processes it needs.
    if (smaller.nodes !== plan.nodes) return null;
    const report = runSilently(protocol, smaller);
    return report.verdict === verdict ? (report.violation?.atMs ?? 0) : null;
  };
  return shrink(plan, stillFails, budget).plan;
}

/** A line that is written anew, on a terminal and after two seconds only. */
class Progress {
  readonly #began = performance.now();
  #isShown = false;

  show(text: string): void {
    if (!process.stderr.isTTY || performance.now() - this.#began < PROGRESS_AFTER_MS) return;
    process.stderr.write(`\r${text}`);
    this.#isShown = true;
  }

  end(): void {
    if (this.#isShown) process.stderr.write("\r\u001b[K");
    this.#isShown = false;
  }
}
