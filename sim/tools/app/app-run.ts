// One run of a user's program against a simulated cluster, in virtual time.

import { syncBuiltinESMExports } from "node:module";
import { assert } from "../../../src/base/assert.ts";
import type { Notice } from "../../../src/base/notice.ts";
import { safetyCheckersFor } from "../../checks/checkers.ts";
import type { Answer, ClientRequest } from "../../cluster/requests.ts";
import type { Computer, Observer } from "../../observe/observer.ts";
import { describeViolation } from "../../observe/report.ts";
import { type Environment, ProgramHost, sleep } from "../../programs/program-host.ts";
import { prepareRun, type RunReport } from "../../run.ts";
import { type AppFault, type AppPlan, clusterPlanOf, START_MS } from "./app-plan.ts";
import { CURRENT } from "./process.ts";
import { provideCrypto } from "./runtime/app-crypto.ts";
import { provideFetch } from "./runtime/app-fetch.ts";
import { provideTimers } from "./runtime/app-timers.ts";
import { provideProcess } from "./runtime/process-object.ts";
import { watchRealResources } from "./runtime/real-resources.ts";
import { provideVitestTimers } from "./runtime/vitest-timers.ts";
import { Story } from "./story.ts";
import { type App, type Failure, Supervisor } from "./supervisor.ts";
import { Traffic } from "./traffic.ts";

export interface RunLimits {
  readonly limitMs: number;
  readonly longestTimeoutMs: number;
  readonly checksCluster: boolean;
}

export interface Outcome {
  readonly plan: AppPlan;
  readonly story: Story;
  readonly report: RunReport;
  readonly struck: readonly AppFault[];
  /** How many the program has spawned. */
  readonly processes: number;
  readonly failure: Failure | null;
}

/** Lets the nodes' services work in the context of the process that has asked. */
class AppHost extends ProgramHost {
  traffic: Traffic | null = null;

  offered(_: Computer, request: ClientRequest): void {
    this.traffic?.offered(CURRENT.getStore(), request);
  }

  override answered(node: Computer, answer: Answer): void {
    CURRENT.run(this.traffic?.answered(answer), () => super.answered(node, answer));
  }
}

export async function runApp(
  plan: AppPlan,
  app: App,
  limits: RunLimits,
  observers: readonly Observer[] = [],
): Promise<Outcome> {
  let failure: Failure | null = null;
  let struck: ReadonlySet<AppFault> = new Set();
  let processes = 0;
  const fetchBefore = globalThis.fetch;
  const program = async (environment: Environment): Promise<void> => {
    const { loop, prng } = environment;
    const supervisor = new Supervisor(world, environment, story);
    const { strikes } = supervisor;
    struck = strikes.struck;
    strikes.sawTimeout(limits.longestTimeoutMs);
    host.traffic = new Traffic(story, loop, (ms) => strikes.sawTimeout(ms));
    loop.bind = (task) => {
      const process = CURRENT.getStore();
      return () => CURRENT.run(process, task);
    };
    provideTimers(loop);
    provideVitestTimers(loop, (text) => supervisor.warn(CURRENT.getStore(), text));
    provideFetch(loop, fetchBefore);
    provideCrypto(loop, prng);
    provideProcess(loop, supervisor);
    syncBuiltinESMExports();
    const describeRealResources = watchRealResources(loop);
    await sleep(START_MS);
    failure = await supervisor.run(app, plan.faults, limits.limitMs, describeRealResources);
    processes = supervisor.spawned;
    world.observers.notify("atEnd");
    world.finish();
  };
  const noticed = ({ name }: Computer, { what }: Notice): void => {
    if (what === "became-leader" && world.now > START_MS * 1000)
      story.event(`${name} becomes the leader`);
  };
  const host = new AppHost(new Map([["the program", program]]));
  const all = [host, { noticed }, ...observers];
  const checkersOf = limits.checksCluster ? safetyCheckersFor : () => [];
  const { world, reportOf } = prepareRun(clusterPlanOf(plan), all, null, null, checkersOf);
  const story = new Story(world);
  const verdict = await host.run(world).finally(() => CURRENT.disable());
  assert(verdict !== null, "a run ends with a verdict");
  const report = reportOf(verdict);
  return {
    plan,
    story,
    report,
    failure: failureOfCluster(report) ?? failure,
    processes,
    struck: plan.faults.filter((one) => struck.has(one)),
  };
}

function failureOfCluster(report: RunReport): Failure | null {
  if (report.violation === null) return null;
  // A node has thrown, or a timer that belongs to no process.
  if (report.verdict === "crash")
    return { code: "threw", cause: report.violation.facts.join("\n") };
  const blame =
    "This is a bug in Cairn or in its simulator, not in your program. Please report it.";
  return { code: "violation", cause: [...describeViolation(report), blame].join("\n") };
}
