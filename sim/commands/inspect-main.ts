// The command line for a closer look at one run: stopped at an instant, compared with itself
// without a fault, or written to a trace file.

import { closeSync, mkdirSync, openSync, writeSync } from "node:fs";
import path from "node:path";
import { withSourceLines } from "../explain/stacks.ts";
import { describeDivergence, diffRuns, NoSuchFault, withoutFault } from "../observe/diff.ts";
import { describeInspection, inspectRun } from "../observe/inspect.ts";
import type { Observer } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import { formOf, traceInto } from "../observe/trace-file.ts";
import type { Plan } from "../plan/plan.ts";
import { EXIT_CODES } from "../run.ts";
import { BadArgument, type Print } from "./command-line.ts";

/** The size of each write. */
const PIECE_CHARS = 65_536;

/** Stops the run at this time and prints it. Returns the exit code. */
export async function runInspection(
  plan: Plan,
  untilMs: number,
  observers: readonly Observer[],
  print: Print,
): Promise<number> {
  const picture = await inspectRun(plan, untilMs, observers);
  for (const line of describeInspection(picture)) print(line);
  const { verdict } = picture;
  if (verdict === null || verdict.kind === "pass") return 0;
  const violation = { ...verdict.violation, facts: withSourceLines(verdict.violation.facts) };
  for (const line of ["", ...describeViolation({ verdict: verdict.kind, violation })]) print(line);
  return EXIT_CODES[verdict.kind];
}

/** Prints where the run differs from itself without the fault. Returns the exit code. */
export async function diffWithout(plan: Plan, which: string, print: Print): Promise<number> {
  let without: ReturnType<typeof withoutFault>;
  try {
    without = withoutFault(plan, which);
  } catch (error) {
    if (error instanceof NoSuchFault) throw new BadArgument(error.message);
    throw error;
  }
  print(`without  ${JSON.stringify(without.left)}`);
  for (const line of describeDivergence(await diffRuns(plan, without.plan))) print(line);
  return 0;
}

/** Passes an observer to `run` that writes the trace. The file is complete when this returns. */
export async function withTraceFile<T>(
  file: string,
  run: (observer: Observer) => Promise<T>,
): Promise<T> {
  mkdirSync(path.dirname(path.resolve(file)), { recursive: true });
  const descriptor = openSync(file, "w");
  let piece = "";
  const flush = () => {
    writeSync(descriptor, piece);
    piece = "";
  };
  try {
    const observer = traceInto(formOf(file), (text) => {
      piece += text;
      if (piece.length >= PIECE_CHARS) flush();
    });
    return await run(observer);
  } finally {
    flush();
    closeSync(descriptor);
  }
}
