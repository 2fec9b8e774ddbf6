// One run of a user's program against a simulated cluster, in virtual time.

import { syncBuiltinESMExports } from "node:module";
import { assert } from "../../../src/core/base/assert.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { IS_SIMULATED } from "../../../src/embedded/real-time.ts";
import { safetyCheckersFor } from "../../checks/checkers.ts";
import { GroundTruth } from "../../checks/ground-truth.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer, Observer } from "../../observe/observer.ts";
import { describeViolation } from "../../observe/report.ts";
import { type ProgramEnvironment, ProgramHost, sleep } from "../../programs/program-host.ts";
import { prepareRun, type RunReport } from "../../run.ts";
import { AppMachines, MACHINE_PROPERTY } from "./app-machines.ts";
import { type RunSettings, replayCallOf } from "./app-options.ts";
import { type AppFault, type AppPlan, START_MS } from "./app-plan.ts";
import type { App } from "./app-tools.ts";
import { clusterPlanOf } from "./faults/cluster-plan.ts";
import { watchHandlerErrors } from "./handler-errors.ts";
import { CURRENT, type ProcessPhase } from "./process.ts";
import { provideConsole } from "./runtime/app-console.ts";
import { provideCrypto } from "./runtime/app-crypto.ts";
import { provideFetch } from "./runtime/app-fetch.ts";
import { provideTimers } from "./runtime/app-timers.ts";
import { provideProcess } from "./runtime/process-object.ts";
import { watchRealResources } from "./runtime/real-resources.ts";
import { prepareSpinWatch, watchSpins } from "./runtime/spin-watch.ts";
import { provideVitestTimers } from "./runtime/vitest-timers.ts";
import { AppStory } from "./story/story.ts";
import { Traffic } from "./story/traffic.ts";
import { type AppBreakage, AppSupervisor } from "./supervisor.ts";
import type { SweptFault, Visit } from "./visits.ts";

export interface AppOutcome
  extends Readonly<
    Pick<
      AppSupervisor,
      | "services"
      | "usesCluster"
      | "endsInFault"
      | "hasScriptedFaults"
      | "handlerErrors"
      | "awaitedHealingMs"
    >
  > {
  readonly plan: AppPlan;
  readonly story: AppStory;
  readonly report: RunReport;
  readonly struck: readonly AppFault[];
  readonly visits: readonly Visit[];
  readonly phases: ReadonlyMap<string, readonly ProcessPhase[]>;
  /** How long the program has run. */
  readonly endMs: number;
  /** When the last fault ended; null if the program ended first. */
  readonly healedAtMs: number | null;
  /** The run has a state machine, which got no record. */
  readonly isMachineIdle: boolean;
  /** What may be wrong with its state machine, but could not be checked. */
  readonly machineDoubts: readonly string[];
  readonly failure: AppBreakage | null;
}

interface RuntimeParts {
  readonly plan: AppPlan;
  readonly story: AppStory;
  readonly machines: AppMachines | null;
  readonly settings: RunSettings;
  readonly fetchBefore: typeof fetch;
}

/** Lets the nodes' services work in the context of the process that has asked. */
class AppHost extends ProgramHost {
  traffic: Traffic | null = null;

  offered(node: Computer, request: ShortRequest): void {
    this.traffic?.offered(CURRENT.getStore(), node, request);
  }

  afterTurn(): void {
    this.traffic?.tellLostAnswers();
  }

  override answered(node: Computer, answer: ShortAnswer): void {
    CURRENT.run(this.traffic?.answered(answer), () => super.answered(node, answer));
  }
}

export async function runApp(
  plan: AppPlan,
  app: App,
  settings: RunSettings,
  observers: readonly Observer[] = [],
): Promise<AppOutcome> {
  let failure: AppBreakage | null = null;
  // It stays undefined if a state machine throws before the program begins.
  let started: AppSupervisor | undefined;
  const clusterPlan = clusterPlanOf(plan);
  const founders = clusterPlan.founders ?? clusterPlan.nodes;
  const machines =
    settings.own.machine === undefined ? null : new AppMachines(settings.own, founders);
  const fetchBefore = globalThis.fetch;
  const program = async (environment: ProgramEnvironment): Promise<void> => {
    const { loop } = environment;
    const supervisor = new AppSupervisor(world, environment, story, machines);
    const { strikes } = supervisor;
    started = supervisor;
    strikes.sawTimeout(settings.longestTimeoutMs);
    host.traffic = new Traffic(story, loop, committed, (ms) => strikes.sawTimeout(ms));
    loop.bind = (task) => {
      const process = CURRENT.getStore();
      return () => CURRENT.run(process, task);
    };
    provideRuntime(environment, supervisor, { plan, story, machines, settings, fetchBefore });
    const describeRealResources = watchRealResources(loop);
    const replay = replayCallOf(plan, settings.own);
    const order = { limitMs: settings.busyLimitMs, seed: plan.seed, replay };
    const endSpinWatch = watchSpins(
      loop,
      order,
      () => world.now,
      supervisor.spins.bind(supervisor),
    );
    await sleep(START_MS);
    failure = await supervisor.run(app, plan.faults, settings.limitMs, describeRealResources);
    // The checks take real time, and no virtual time.
    endSpinWatch();
    failure ??= supervisor.histories.check(strikes.struck.size > 0 || supervisor.hasScriptedFaults);
    if (machines !== null && failure === null) {
      // The machines of followers get the last records with the next heartbeat.
      await sleep(2 * clusterPlan.options.heartbeatIntervalMs);
      const cause = machines.check();
      if (cause !== null) failure = { code: "machine", cause };
    } else if (failure?.code === "threw") {
      // The program may have noticed lost state before the simulator did.
      const lost = machines?.findLostState();
      if (lost) story.printed(lost);
    }
    world.observers.notify("atEnd");
    world.finish();
  };
  const noticed = ({ name }: Computer, { what }: Notice): void => {
    if (what === "became-leader" && world.now > START_MS * 1000)
      story.event(`${name} becomes the leader`);
  };
  const host = new AppHost(new Map([["the program", program]]));
  const fates: Observer = {
    nodeCrashed: (node) => started?.embedded.ended(node),
    nodeStopped: (node, how) => started?.embedded.ended(node, how),
    nodePaused: (node) => started?.embedded.paused(node),
  };
  const all = [host, { noticed }, fates, ...observers];
  const checkers = settings.checksCluster ? safetyCheckersFor(clusterPlan) : [];
  const committed = checkers.find((checker) => checker instanceof GroundTruth)?.committed ?? null;
  const { world, reportOf } = prepareRun(clusterPlan, all, machines, null, () => checkers);
  const story = new AppStory(world);
  for (const spare of world.datacenter.computers.slice(founders)) spare.isHeld = true;
  world.workload.context.path.weather = world.datacenter.network;
  prepareSpinWatch();
  const verdict = await host.run(world).finally(() => CURRENT.disable());
  assert(verdict !== null, "a run ends with a verdict");
  return outcomeOf({ plan, story, report: reportOf(verdict), failure }, started, machines);
}

function outcomeOf(
  { plan, story, report, failure }: Pick<AppOutcome, "plan" | "story" | "report" | "failure">,
  started: AppSupervisor | undefined,
  machines: AppMachines | null,
): AppOutcome {
  const struck = started?.strikes.struck ?? new Map<SweptFault, AppFault>();
  // A fault of a sweep that has missed only delays `healed`. So does one that waits for too many visits.
  const plain = ({ only, ...fault }: SweptFault): AppFault =>
    only === undefined ? fault : { ...fault, nth: (started?.strikes.visits.length ?? 0) + 1 };
  return {
    plan: { ...plan, faults: plan.faults.map((fault) => struck.get(fault) ?? plain(fault)) },
    story,
    report,
    failure: failureOfCluster(report) ?? failure,
    struck: plan.faults.flatMap((fault) => struck.get(fault) ?? []),
    visits: started?.strikes.visits ?? [],
    services: started?.services ?? [],
    phases: started?.phases ?? new Map(),
    endMs: started?.endMs ?? story.nowMs,
    usesCluster: started?.usesCluster ?? false,
    endsInFault: started?.endsInFault ?? false,
    isMachineIdle: machines?.hasApplied === false,
    machineDoubts: machines?.doubts ?? [],
    hasScriptedFaults: started?.hasScriptedFaults ?? false,
    healedAtMs: started?.strikes.healedAtMs ?? null,
    handlerErrors: started?.handlerErrors ?? [],
    awaitedHealingMs: started?.awaitedHealingMs ?? null,
  };
}

/** Replaces what a program uses of Node.js, until the run ends. */
function provideRuntime(
  { loop, prng }: ProgramEnvironment,
  supervisor: AppSupervisor,
  { plan, story, machines, settings, fetchBefore }: RuntimeParts,
): void {
  provideTimers(loop, {
    aheadMs: () => machines?.clock.readAheadMs() ?? 0,
    namesSites: settings.namesSites === true,
    notesReadings: settings.namesSites === true || plan.faults.some(({ at }) => at === "clock"),
  });
  watchHandlerErrors(loop, (error) => supervisor.handlerFailed(CURRENT.getStore(), error));
  provideConsole(loop, settings.isEchoed === true, (text) => {
    const name = CURRENT.getStore()?.name ?? "a hook or state machine";
    story.printed(`${name} prints: ${text}`);
  });
  provideVitestTimers(loop, (text) => supervisor.warn(CURRENT.getStore(), text));
  provideFetch(loop, fetchBefore);
  loop.replace(globalThis, IS_SIMULATED, true);
  provideCrypto(loop, prng);
  provideProcess(loop, supervisor);
  syncBuiltinESMExports();
}

function failureOfCluster(report: RunReport): AppBreakage | null {
  if (report.violation === null) return null;
  // A node has thrown, or a timer that belongs to no process.
  if (report.verdict === "crash")
    return { code: "threw", cause: report.violation.facts.join("\n") };
  if (report.violation.property === MACHINE_PROPERTY)
    return { code: "machine", cause: `${report.violation.facts[0]}` };
  const blame =
    "This is a bug in Cairn or in its simulator, not in your program. Please report it.";
  return { code: "violation", cause: [...describeViolation(report), blame].join("\n") };
}
