// Runs a user's own program against a simulated cluster, in virtual time.

import type { Instant } from "../../src/base/ids.ts";
import { type Program, ProgramHost, sleep } from "../programs/program-host.ts";
import { World } from "../world.ts";
import { provideGlobals } from "./app-globals.ts";
import { type AppPlan, clusterPlanOf, drawAppPlan, START_MS } from "./app-plan.ts";
import { CURRENT } from "./process.ts";
import { type App, Supervisor } from "./supervisor.ts";

export interface AppReport {
  /** The faults and what the program has logged, one line each. */
  readonly story: readonly string[];
  /** Equal for equal runs. */
  readonly digest: string;
}

interface Outcome extends AppReport {
  readonly failure: { readonly code: AppFailure["code"]; readonly cause: unknown } | null;
}

/** Its message tells the story. `cause` is what the program has thrown. */
export class AppFailure extends Error {
  override readonly name = "AppFailure";
  readonly code: "threw" | "never-ends" | "not-deterministic";
  readonly story: readonly string[];

  constructor(seed: string, story: readonly string[], code: AppFailure["code"], cause: unknown) {
    super([`seed ${seed}:`, ...story, String(cause)].join("\n"), { cause });
    this.code = code;
    this.story = story;
  }
}

const LIMIT_MS = 300_000;
const NEVER_ENDS =
  "The program has not ended in time. Real files and sockets never answer in a simulation.";
const NOT_DETERMINISTIC =
  "The program is not deterministic: a second run of this seed differed. Create all its state " +
  "inside the function, and take randomness from Math.random or crypto.randomUUID.";

/**
 * Runs the program twice, to see that the seed determines the run. Rejects with an AppFailure.
 * `limitMs` is virtual time. No other code of this process runs in the meantime.
 */
export async function simulateApp(
  seedOrPlan: string | number | AppPlan,
  app: App,
  { limitMs = LIMIT_MS }: { readonly limitMs?: number } = {},
): Promise<AppReport> {
  const plan = typeof seedOrPlan === "object" ? seedOrPlan : drawAppPlan(String(seedOrPlan));
  const first = await runOnce(plan, app, limitMs);
  const second = await runOnce(plan, app, limitMs);
  const { story, digest, failure } = first;
  if (traceOf(first) !== traceOf(second)) {
    throw new AppFailure(plan.seed, story, "not-deterministic", NOT_DETERMINISTIC);
  }
  if (failure !== null) throw new AppFailure(plan.seed, story, failure.code, failure.cause);
  return { story, digest };
}

function traceOf({ digest, story, failure }: Outcome): string {
  return [digest, ...story, failure?.code].join("\n");
}

async function runOnce(plan: AppPlan, app: App, limitMs: number): Promise<Outcome> {
  const story: string[] = [];
  let failure: Outcome["failure"] = { code: "never-ends", cause: NEVER_ENDS };
  const program: Program = async (environment) => {
    provideGlobals(environment.loop);
    await sleep(START_MS);
    failure = await new Supervisor(environment, story).run(app, plan.faults).then(
      () => null,
      (cause: unknown) => ({ code: "threw", cause }) as const,
    );
    world.finish();
  };
  const host = new ProgramHost(new Map([["the program", program]]));
  const world = new World(clusterPlanOf(plan, limitMs), [host]);
  try {
    const verdict = await host.run(world, ((START_MS + limitMs) * 1000) as Instant);
    // The callback of a timer has thrown, or a node.
    if (verdict !== null && verdict.kind !== "pass") {
      failure = { code: "threw", cause: verdict.violation.facts.join("\n") };
    }
  } finally {
    CURRENT.disable();
  }
  return { story, digest: world.digest, failure };
}
