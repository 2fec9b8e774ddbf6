// `--page` and `--draw`: write a run as the simulator's page (sim/tools/page), and as a picture.
// The page runs a plan again itself. If a browser cannot do that, the page gets a recording.

import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { projectFile } from "../../src/adapters/project-files.ts";
import { drawingOf } from "../observe/drawing.ts";
import { DrawingRecorder } from "../observe/drawing-recorder.ts";
import { encodeBriefly } from "../plan/plan-draft.ts";
import type { VerdictName } from "../run.ts";
import { runPlanAsync } from "../run-async.ts";
import { describeOmitted } from "../tools/page/engine.ts";
import { describeEnding } from "../tools/page/story/ending.ts";
import type { RunTimeline } from "../tools/page/timeline.ts";
import { TimelineRecorder } from "../tools/page/timeline-recorder.ts";
import { BadArgument, SIM_COMMAND } from "./command-line.ts";
import type { NamedRun } from "./failure.ts";

const PAGE = fileURLToPath(projectFile("dist/sim/tools/page/page.html"));
/** Builds the page if one of its sources has changed. Exists only in a clone of the repository. */
const BUILDER = projectFile("scripts/page.mjs");

/** A page that is yet to be written. It carries its text, because a mutant's build has none. */
export interface PendingPage {
  readonly file: string;
  readonly html: string;
}

export interface ViewFiles {
  readonly draw?: string | undefined;
  readonly pageFile?: PendingPage | undefined;
}

/** Makes the folder of an output file. Throws UsageError if the file cannot be written. */
export function prepareOutput(flag: string, file: string): void {
  try {
    const folder = path.dirname(path.resolve(file));
    mkdirSync(folder, { recursive: true });
    const found = statSync(path.resolve(file), { throwIfNoEntry: false });
    if (found?.isDirectory() === true || file.endsWith("/")) throw new Error("it is a directory");
    accessSync(found === undefined ? folder : file, constants.W_OK);
  } catch (error) {
    throw new BadArgument(`${flag}: cannot write ${file}: ${(error as Error).message}`);
  }
}

/** Checks the file and loads the empty page. */
export async function preparePage(file: string): Promise<PendingPage> {
  prepareOutput("--page", file);
  if (existsSync(BUILDER)) {
    const { buildPage } = (await import(BUILDER.href)) as { buildPage: () => Promise<string> };
    await buildPage();
  }
  if (!existsSync(PAGE)) throw new BadArgument("--page: this copy was built without the page");
  return { file, html: readFileSync(PAGE, "utf8") };
}

/** Writes the files that were asked for. `verdict` is the command's, which also checks the plan. */
export async function writeViews(
  run: NamedRun,
  { draw, pageFile }: ViewFiles,
  verdict?: VerdictName,
): Promise<void> {
  const { plan, mutant } = run;
  const name = mutant === undefined ? run.name : `${run.name} with the bug ${mutant}`;
  if (draw !== undefined) {
    const sketch = new DrawingRecorder();
    const report = await runPlanAsync(plan, sketch.observers);
    writeFileSync(draw, drawingOf(sketch, { ...report, verdict: verdict ?? report.verdict }, name));
  }
  if (pageFile === undefined) return;
  if (mutant !== undefined || describeOmitted(plan) !== "") {
    const recorder = new TimelineRecorder();
    const report = await runPlanAsync(plan, recorder.observers);
    const saved = { text: encodeBriefly(plan), digest: report.digest, bug: mutant };
    writeTimeline(pageFile, { ...recorder.timeline(describeEnding(report)), saved });
    return;
  }
  const address = new URLSearchParams(
    run.drawn ?? { plan: JSON.stringify(JSON.parse(encodeBriefly(plan))) },
  );
  write(pageFile, "<body", ` data-address="${address}"`);
}

/** Writes a page that shows a run as it was. The page cannot run it again. */
export function writeTimeline(page: PendingPage, timeline: RunTimeline): void {
  const text = JSON.stringify({ ...timeline, logs: [...timeline.logs] });
  write(page, ' id="timeline">', text.replaceAll("<", "\\u003c"));
}

function write({ file, html }: PendingPage, after: string, text: string): void {
  const command = `<html data-command="${encodeURIComponent(SIM_COMMAND)}"`;
  writeFileSync(
    file,
    html.replace("<html", command).replace(after, () => after + text),
  );
  process.stderr.write(`page     open ${pathToFileURL(path.resolve(file))} in a browser\n`);
}
