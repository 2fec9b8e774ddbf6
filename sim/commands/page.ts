// Writes the simulator's page (sim/tools/page) to a file, set to one run. The page runs it again itself,
// unless it has programs or old data: a browser cannot run these, so it gets a recording.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { encodePlan, type Plan } from "../plan/plan.ts";
import type { Profile } from "../plan/profiles.ts";
import { hasPrograms } from "../plan/programs.ts";
import { drawSeed } from "../plan/swarm.ts";
import { runPlanAsync } from "../run-async.ts";
import { endingOf } from "../tools/page/engine.ts";
import type { Timeline } from "../tools/page/timeline.ts";
import { TimelineRecorder } from "../tools/page/timeline-recorder.ts";
import { UsageError } from "./command-line.ts";

const PAGE = fileURLToPath(new URL("../tools/page/page.html", import.meta.url));
/** Builds the page if one of its sources has changed. Exists only in a clone of the repository. */
const BUILDER = new URL("../../../scripts/page.mjs", import.meta.url);

/** A run by its seed, or a plan. */
export type Shown = { readonly seed: string; readonly profile: Profile } | { readonly plan: Plan };

export async function writePage(file: string, shown: Shown): Promise<void> {
  const plan = "plan" in shown ? shown.plan : drawSeed(shown.seed, shown.profile);
  if (hasPrograms(plan) || plan.oldData !== undefined) {
    const recorder = new TimelineRecorder();
    const report = await runPlanAsync(plan, [recorder]);
    return writeTimeline(file, recorder.timeline(endingOf(report, "recorded in Node.js")));
  }
  const address = new URLSearchParams(
    "plan" in shown ? { plan: JSON.stringify(JSON.parse(encodePlan(shown.plan))) } : shown,
  );
  await write(file, (page) => page.replace("<body>", `<body data-address="${address}">`));
}

/** Writes a page that shows a run as it was. The page cannot run it again. */
export async function writeTimeline(file: string, timeline: Timeline): Promise<void> {
  const text = JSON.stringify({ ...timeline, logs: [...timeline.logs] });
  const data = text.replaceAll("<", "\\u003c");
  await write(file, (page) => page.replace(' id="timeline">', (start) => start + data));
}

async function write(file: string, fill: (page: string) => string): Promise<void> {
  if (existsSync(BUILDER)) {
    const { buildPage } = (await import(BUILDER.href)) as { buildPage: () => Promise<string> };
    await buildPage();
  }
  if (!existsSync(PAGE)) throw new UsageError("--page: this copy was built without the page");
  mkdirSync(path.dirname(path.resolve(file)), { recursive: true });
  writeFileSync(file, fill(readFileSync(PAGE, "utf8")));
  process.stderr.write(`page     open ${pathToFileURL(path.resolve(file))} in a browser\n`);
}
