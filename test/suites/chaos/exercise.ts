// The course of a run: the start, one fault after another under load, and the last readings.

import { existsSync } from "node:fs";
import { loadavg } from "node:os";
import path from "node:path";
import { Prng } from "../../../src/core/base/prng.ts";
import type { Measured, Pause, Workload } from "./check/pauses.ts";
import { recordsIn } from "./check/view.ts";
import { finishLoad, startLoad } from "./clients/load.ts";
import { HANG_MS } from "./clients/pipeline.ts";
import { scan } from "./clients/scan.ts";
import { backUpAndRead } from "./faults/backup.ts";
import type { Span } from "./faults/fault.ts";
import { FILES_DAMAGED } from "./faults/files.ts";
import type { Fault } from "./faults/table.ts";
import { oldVersion } from "./faults/upgrade.ts";
import { say } from "./findings.ts";
import { scheduleOf, shuffle } from "./schedule.ts";
import { SECOND, secondsOf, sleep, within } from "./time.ts";
import type { World } from "./world.ts";

const RESUME_MS_MAX = HANG_MS + 90 * SECOND;
/** Compacted topics are read this often, because a later record can hide an error. */
const SCAN_INTERVAL_MS = 25 * SECOND;

/** What the report needs. It is filled as the run goes, because a run can get stuck. */
export interface Course {
  readonly faults: Measured[];
  /** The times in which nothing gave a reason for an election. */
  readonly calm: { readonly fromMs: number; readonly toMs: number }[];
}

export async function exercise(world: World, course: Course): Promise<void> {
  const { setup, agents, cluster } = world;
  const prng = new Prng(String(setup.seed));
  await agents.prepare();
  void world.usage.watch(agents);
  for (const node of cluster.members) {
    if (setup.released !== null) agents.versions.set(node, oldVersion(setup));
    agents.start(node);
  }
  await cluster.catchUp("the start");
  const load = await startLoad(world);
  await injectFaults(world, course, prng);
  say("the writers finish");
  await finishLoad(world, load);
  await readEveryCopy(world, prng);
}

async function injectFaults(world: World, course: Course, prng: Prng): Promise<void> {
  const { setup, findings, views } = world;
  const schedule = scheduleOf(setup);
  const script = [...schedule.script];
  const deck: Fault[] = [];
  const endMs = Date.now() + setup.minutes * 60 * SECOND;
  const isOver = () =>
    (script.length === 0 && Date.now() > endMs) ||
    findings.isWrong ||
    existsSync(path.join(setup.folder, "enough"));
  for (;;) {
    const fromMs = Date.now();
    await sleep(prng.between(2 * SECOND, 8 * SECOND) + prng.below(setup.roundMs));
    if (Date.now() - (views.at(-1)?.beganMs ?? 0) > SCAN_INTERVAL_MS) {
      await scan(world, `after ${course.faults.length} faults`, { topics: ["keyed", "ageing"] });
    }
    course.calm.push({ fromMs, toMs: Date.now() });
    if (isOver()) return;
    if (deck.length === 0) deck.push(...shuffle(schedule.pool, prng));
    const fault = (script.shift() ?? deck.shift()) as Fault;
    await inject(world, course, fault, prng.fork(`fault ${course.faults.length}`));
  }
}

async function inject(world: World, course: Course, fault: Fault, prng: Prng): Promise<void> {
  const { name, row, isHarmless, stalls } = fault;
  const node = prng.pick(world.cluster.members);
  const leader = await world.cluster.leader();
  const records = world.ledger.records.length;
  say(`${name} ${node} (leader ${leader}, ${records} records, load ${loadavg()[0]?.toFixed(1)})`);
  world.findings.count("faults");
  const fromMs = Date.now();
  const span: Span = { name, beganMs: fromMs, healedMs: null };
  await fault.inject({ ...world, prng, node, leader, span });
  const healedMs = span.healedMs ?? Date.now();
  await world.cluster.catchUp(name);
  const pauses = await awaitWorkloads(world, span, healedMs);
  const times = [...pauses].map(
    ([workload, { longestMs, resumedMs }]) =>
      `${workload} ${secondsOf(longestMs)}/${secondsOf(resumedMs)}`,
  );
  say(`   healed after ${secondsOf(healedMs - fromMs)} s; pause/resumed: ${times.join(", ")}`);
  if (stalls !== undefined) pauses.delete(stalls);
  course.faults.push({ row, pauses });
  if (isHarmless) course.calm.push({ fromMs, toMs: Date.now() });
}

async function awaitWorkloads(
  { pauses, findings }: World,
  { name, beganMs }: Span,
  healedMs: number,
): Promise<Map<Workload, Pause>> {
  const measure = () => pauses.measure(beganMs, healedMs);
  const late = () =>
    [...measure()].filter(([, pause]) => !pause.hasResumed).map(([which]) => which);
  if (!(await within(healedMs + RESUME_MS_MAX - Date.now(), () => late().length === 0))) {
    findings.wrong("does-not-resume", `${late().join(", ")} after ${name}`);
  }
  return measure();
}

/** Reads everything from each member and from a backup, and then verifies the files. */
async function readEveryCopy(world: World, prng: Prng): Promise<void> {
  const { agents, cluster, findings } = world;
  for (const node of cluster.members) {
    await cluster.makeLeader(node);
    const view = await scan(world, `${node} at the end`, { isFinal: true });
    say(`${node} has ${recordsIn(view).length} records`);
  }
  await backUpAndRead(world, prng.pick(cluster.members), true);
  for (const node of cluster.members) await agents.stop([node], "SIGTERM");
  for (const node of cluster.members) {
    const { isOk, output } = await cluster.offline("log", "verify", agents.dataOf(node));
    if (isOk) continue;
    // Only the daily scrub finds damage in records that nobody reads any more.
    if (findings.countOf(FILES_DAMAGED) > 0) say(`   the files of ${node}: ${output}`);
    else findings.wrong("verify-failed", `${node}: ${output}`);
  }
}
