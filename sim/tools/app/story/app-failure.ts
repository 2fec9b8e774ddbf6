// The error of a failed run. Its message tells the story, and how to replay the run.

import { inspect } from "node:util";
import { type AppOptions, replayCallOf } from "../app-options.ts";
import { type AppPlan, isTimer, regressionPlanOf } from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";
import { historyPictureFile } from "./app-drawing.ts";

/** Of a long story, the message has this many lines from each end, and the faults in between. */
const END_LINES = 60;
const HEADLINES_MAX = 30;
const HOW_TO_DRAW = 'To draw it, replay it with the option { draw: "run.svg" }.';

interface Replay {
  readonly plan: AppPlan;
  readonly call: string;
  readonly lines: readonly string[];
  /** The file that has the picture. */
  readonly draw?: string | undefined;
  /** Which run of a search has failed first. */
  readonly run?: number | undefined;
}

/** `cause` is what the program has thrown. */
export class AppFailure extends Error {
  override readonly name = "AppFailure";
  readonly code:
    | "threw"
    | "never-ends"
    | "never-reached"
    | "violation"
    | "not-deterministic"
    | "machine"
    | "not-linearizable"
    | "unknown"
    | "proves-nothing";
  readonly story: readonly string[];
  /** Pass it to `simulateApp` to get the same run. Null if the error was made by other code. */
  readonly plan: AppPlan | null;

  constructor(
    seed: string,
    story: readonly string[],
    code: AppFailure["code"],
    cause: unknown,
    replay?: Replay,
  ) {
    const picture = replay?.draw === undefined ? HOW_TO_DRAW : `Its picture is in ${replay.draw}.`;
    const title =
      replay?.run === undefined ? `seed ${seed}:` : `seed ${seed}: found in run ${replay.run}`;
    const how = replay === undefined ? [] : [picture, `To replay it: ${replay.call}`];
    const what = cause instanceof Error || typeof cause === "string" ? `${cause}` : inspect(cause);
    super([title, ...(replay?.lines ?? story), what, ...how].join("\n"), { cause });
    this.code = code;
    this.story = story;
    this.plan = replay?.plan ?? null;
  }
}

/** `options` are those that the user gave to the run. */
export function failureOf(
  { plan: given, story, visits }: AppOutcome,
  { code, cause }: Pick<AppFailure, "code" | "cause">,
  options: AppOptions,
  run?: number,
): AppFailure {
  const plan = regressionPlanOf(given);
  const { lines, headlines } = story;
  const call = replayCallOf(plan, options);
  const timers = visits.flatMap(({ struck, point, site, process }) =>
    struck && isTimer(point) && site
      ? `The ${struck} of ${process} struck at the timer of ${site}.`
      : [],
  );
  const shown = [...shortened(lines, new Set(headlines)), ...timers];
  const { draw: file } = options;
  const draw =
    file && code === "not-linearizable" ? `${file} and ${historyPictureFile(file)}` : file;
  const replay = { plan, call, lines: shown, draw, run };
  return new AppFailure(plan.seed, lines, code, cause, replay);
}

function shortened(lines: readonly string[], headlines: ReadonlySet<string>): readonly string[] {
  if (lines.length <= 2 * END_LINES + HEADLINES_MAX) return lines;
  const middle = lines.slice(END_LINES, -END_LINES);
  const kept = middle.filter((line) => headlines.has(line)).slice(0, HEADLINES_MAX);
  const gap = `       …    ${middle.length - kept.length} more lines are in the error's \`story\``;
  return [...lines.slice(0, END_LINES), gap, ...kept, ...lines.slice(-END_LINES)];
}
