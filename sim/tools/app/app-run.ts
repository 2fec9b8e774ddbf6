// One run of a user's program against a simulated cluster, in virtual time.

import { createHook } from "node:async_hooks";
import { syncBuiltinESMExports } from "node:module";
import type { Answer, ClientRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { type Environment, ProgramHost, sleep } from "../../programs/program-host.ts";
import { World } from "../../world.ts";
import { provideCrypto } from "./app-crypto.ts";
import { type AppFault, type AppPlan, clusterPlanOf, START_MS } from "./app-plan.ts";
import { provideTimers } from "./app-timers.ts";
import { CURRENT } from "./process.ts";
import { provideProcess } from "./process-object.ts";
import { Story } from "./story.ts";
import { type App, type Failure, Supervisor } from "./supervisor.ts";
import { Traffic } from "./traffic.ts";

export interface RunLimits {
  readonly limitMs: number;
  readonly longestTimeoutMs: number;
}

export interface Outcome {
  readonly plan: AppPlan;
  readonly story: Story;
  readonly digest: string;
  readonly struck: readonly AppFault[];
  /** How many the program has spawned. */
  readonly processes: number;
  readonly failure: Failure | null;
}

/** The resources of async_hooks that wait for the system or for another thread. */
const REAL_IO = /^(FS|FILEHANDLE|TCP|UDP|GETADDRINFO|ZLIB|PROCESS|WORKER|PBKDF2|SCRYPT)/;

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

export async function runApp(plan: AppPlan, app: App, limits: RunLimits): Promise<Outcome> {
  let failure: Failure | null = null;
  let struck: ReadonlySet<AppFault> = new Set();
  let processes = 0;
  const realIo = new Set<string>();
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
    provideCrypto(loop, prng);
    provideProcess(loop, supervisor);
    syncBuiltinESMExports();
    const init = (_: number, type: string) => {
      if (type !== "PROMISE" && REAL_IO.test(type)) realIo.add(type);
    };
    const hook = createHook({ init }).enable();
    loop.atEnd(() => hook.disable());
    await sleep(START_MS);
    failure = await supervisor.run(app, plan.faults, limits.limitMs);
    processes = supervisor.spawned;
    if (failure?.code === "never-ends" && realIo.size > 0) {
      const why = `Real files, sockets and threads never answer, and it has used ${[...realIo].join(", ")}.`;
      failure = { ...failure, cause: `${failure.cause} ${why}` };
    }
    world.finish();
  };
  const host = new AppHost(new Map([["the program", program]]));
  const world: World = new World(clusterPlanOf(plan.seed), [host]);
  const story = new Story(world);
  try {
    const verdict = await host.run(world);
    // A node has thrown, or a timer that belongs to no process.
    if (verdict !== null && verdict.kind !== "pass")
      failure = { code: "threw", cause: verdict.violation.facts.join("\n") };
  } finally {
    CURRENT.disable();
  }
  const { digest } = world;
  return {
    plan,
    story,
    digest,
    failure,
    processes,
    struck: plan.faults.filter((one) => struck.has(one)),
  };
}
