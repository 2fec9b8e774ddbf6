// One run of `cairn test`: a new cluster and folder, the setup, the program under the faults of one
// plan, and the check.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { startCluster } from "../test-cluster.ts";
import type { Point, ProgramFaultPlan } from "./faults.ts";
import type { Habits } from "./habits.ts";
import { type Judgement, judge } from "./judge.ts";
import { checkBackendsAreUp, checkScript, warningsAboutAcks } from "./mistakes.ts";
import { InvalidTest } from "./options.ts";
import { awaitWork, learnHabits, timeWork } from "./recording.ts";
import { type RunInput, TestStage } from "./stage.ts";
import { Strikes } from "./strikes.ts";
import { type Instance, Supervisor } from "./supervisor.ts";

export interface RunResult {
  readonly number: number;
  readonly plan: ProgramFaultPlan;
  /**
   * The check has passed unless it is "failed". "missed": a fault has not struck. "unsettled": the
   * program has not caught up.
   */
  readonly verdict: "ok" | "missed" | "unsettled" | "failed";
  /** The number of the plan's faults that have struck. */
  readonly struck: number;
  readonly ms: number;
  readonly points: readonly Point[];
  readonly story: readonly string[];
  /** The last lines of the check, if it has failed. */
  readonly check: readonly string[];
  readonly output: readonly { readonly process: string; readonly lines: readonly string[] }[];
  readonly hints: readonly string[];
  readonly warnings: readonly string[];
  /** $CAIRN_RUN_DIR. It is kept only after a failure. */
  readonly folder: string;
  /** Set by a first run that has passed. */
  readonly habits: Habits | null;
}

const ENDINGS: Readonly<Record<Judgement["program"], string>> = {
  done: "",
  behind: "the program has not caught up, and ",
  restless: "the program is still busy, and ",
  exits: "the program does not stay up, and ",
};

/** Rejects with an InvalidTest, or with the reason of the signal. No process is left either way. */
export async function run(
  input: RunInput,
  plan: ProgramFaultPlan,
  signal: AbortSignal,
): Promise<RunResult> {
  const { nodes, topics } = input.options;
  const folder = await mkdtemp(path.join(tmpdir(), "cairn-test-"));
  let result: RunResult | undefined;
  try {
    const stage = new TestStage(input, await startCluster({ nodes, topics }), folder);
    const abort = (): void => stage.abort(signal.reason);
    signal.addEventListener("abort", abort);
    try {
      signal.throwIfAborted();
      const firstComplaint = await prepare(stage, input.number);
      const performed = await perform(stage, plan);
      if (input.number === 0) checkScript(firstComplaint, performed.check);
      result = { ...performed, number: input.number, folder };
      return result;
    } catch (error) {
      throw stage.signal.aborted ? stage.signal.reason : error;
    } finally {
      signal.removeEventListener("abort", abort);
      await stage.close();
    }
  } finally {
    if (result?.verdict !== "failed") await removeFolder(folder);
  }
}

export function removeFolder(folder: string): Promise<void> {
  return rm(folder, { recursive: true, force: true, maxRetries: 3 });
}

/**
 * Runs the setup, and in the first two runs the check, whose complaint it returns. A check that
 * passes already would pass whatever the program does.
 */
async function prepare(stage: TestStage, number: number): Promise<string[]> {
  await stage.setUp();
  const complaint = number > 1 ? [] : await stage.check();
  if (complaint !== null) return complaint;
  if (number === 0) {
    throw new InvalidTest("proves-nothing", [
      "--check passes before the program has run",
      "It must fail until the work is complete, and --setup must remove the results of earlier tests.",
    ]);
  }
  throw new InvalidTest("state-left", [
    "--check passes on the state of an earlier run",
    "Keep the program's state in $CAIRN_RUN_DIR, or reset it in --setup.",
  ]);
}

async function perform(
  stage: TestStage,
  plan: ProgramFaultPlan,
): Promise<Omit<RunResult, "number" | "folder">> {
  const { story } = stage;
  const supervisor = new Supervisor(stage, (self) => new Strikes(stage, self, plan));
  const first = await supervisor.start(1);
  const isRecording = stage.habits === null;
  if (isRecording) await awaitWork(stage, supervisor, first);
  const workEnd = isRecording ? await timeWork(stage, first) : null;
  supervisor.visits.isWorkDone = isRecording;
  const judgement = await judge(stage, supervisor);
  const { program, complaint } = judgement;
  story.add(`${ENDINGS[program]}the check ${complaint === null ? "passes" : "fails"}`);
  const { instances, faults, visits } = supervisor;
  const verdict = verdictOf(judgement, faults.struck < plan.length);
  const hasFailed = verdict === "failed";
  if (isRecording) checkBackendsAreUp(first);
  if (hasFailed) {
    for (const [nth, { number, command }] of instances.entries())
      await stage.write("output", `${nth + 1}-instance-${number}.log`, command.output);
  }
  const likelyCause = complaint === null ? null : faults.earlyCommits.hint;
  const result = {
    plan,
    verdict,
    struck: faults.struck,
    ms: Math.round(performance.now() - story.begunAt),
    points: visits.points,
    story: story.lines(),
    check: complaint ?? [],
    output: lastOutputOf(instances, story.begunAt),
    hints: [...(likelyCause === null ? [] : [likelyCause]), ...hintsFor(judgement, supervisor)],
    warnings: warningsAboutAcks(supervisor),
  };
  if (workEnd === null || hasFailed) return { ...result, habits: null };
  const { habits, warnings } = await learnHabits(stage, supervisor, judgement, workEnd);
  return { ...result, habits, warnings: [...result.warnings, ...warnings] };
}

function verdictOf({ program, complaint }: Judgement, hasMissed: boolean): RunResult["verdict"] {
  if (complaint !== null || program === "exits") return "failed";
  if (hasMissed) return "missed";
  return program === "done" ? "ok" : "unsettled";
}

/** Takes the first instance, which the fault has struck, and the last two. */
function lastOutputOf(instances: readonly Instance[], begunAt: number): RunResult["output"] {
  return instances
    .filter((_, nth) => nth === 0 || nth >= instances.length - 2)
    .map(({ name, startedAt, command }) => ({
      process: `${name}, started at ${((startedAt - begunAt) / 1000).toFixed(1)} s`,
      lines: command.lastLines(),
    }))
    .filter(({ lines }) => lines.length > 0);
}

function hintsFor({ program }: Judgement, { instances, live, faults }: Supervisor): string[] {
  const mayBeSlow = program !== "done" || (faults.struck === 0 && live.length > 0);
  if (program === "exits" || !mayBeSlow) return [];
  const hints = ["If the program is only slow, or waits for a timeout, raise --patience."];
  const mayHang = instances.some(
    ({ proxy: { view } }) =>
      /rdkafka|confluent/i.test(view.software) && view.transactionalIds.size > 0,
  );
  if (mayHang) {
    hints.unshift(
      "librdkafka's transactional producer can hang after it has lost its connections. Set metadata.recovery.strategy=none.",
    );
  }
  return hints;
}
