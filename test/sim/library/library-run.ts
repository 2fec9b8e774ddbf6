// Programs that use the client library, in a simulated cluster with faults. The library is the one
// of production: its clock, its randomness and gRPC below it are simulated.

import { type Plan, type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { drawFaults as drawAll, drawPlan } from "../../../sim/plan/swarm.ts";
import { isCommonKind } from "../../../sim/world/common-mishaps.ts";
import { World } from "../../../sim/world.ts";
import type { Instant } from "../../../src/base/ids.ts";
import { Prng } from "../../../src/base/prng.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { ProgramTime } from "../../../src/client/client-time.ts";
import { type Line, SimulatedServers } from "./simulated-servers.ts";
import { VirtualTimers } from "./virtual-timers.ts";

/** Faults end here, and so does the work of the programs a little later. */
const FAULTS_MS = 12_000;
const STEP_MICROS = 1000;
const EXPIRE_EVERY = 100;

export type Mishaps = PlanDraft["mishaps"];

/** The faults of a seed that can strike any program, each over by FAULTS_MS. */
function drawFaults(seed: string): Mishaps {
  const prng = new Prng(seed).fork("library plan");
  const mishaps = drawAll(prng.seed, 3, FAULTS_MS).filter(
    ({ kind }) => kind === "crash" || (isCommonKind(kind) && !kind.includes("wall")),
  );
  return mishaps.map((mishap) => {
    const longest = Math.max(0, FAULTS_MS - mishap.atMs);
    const lasting = { ...mishap } as { forMs?: number; downMs?: number };
    if (lasting.forMs !== undefined) lasting.forMs = Math.min(lasting.forMs, longest);
    if (lasting.downMs !== undefined) lasting.downMs = Math.min(lasting.downMs, longest);
    return lasting as (typeof mishaps)[number];
  });
}

function planFor(seed: string, mishaps: Mishaps): Plan {
  const { network, disk, options } = drawPlan(seed, "calm");
  return planOf({
    format: 1,
    seed,
    nodes: 3,
    network,
    disk: { ...disk, capacityBytes: 0 },
    options: { ...options, retentionBytes: null, retentionMs: null },
    operations: [],
    mishaps,
    healAtMs: 10 * FAULTS_MS,
  });
}

export interface Programs {
  /** A new client, with a clock of its own. It reaches the servers unless its line is cut. */
  readonly client: (options?: { readonly timeoutMs?: number }, line?: Line) => CairnClient;
  readonly random: () => number;
  readonly pause: (ms: number) => Promise<void>;
  /** Whether the faults go on. */
  readonly isRough: () => boolean;
}

/**
 * Runs `programs` until it resolves. Rejects if that takes more than ten times the faults. With
 * `mishaps`, nothing else goes wrong.
 */
export async function runPrograms<Result>(
  seed: string,
  programs: (parts: Programs) => Promise<Result>,
  mishaps?: Mishaps,
): Promise<Result> {
  const timers = new VirtualTimers(seed);
  const servers = new SimulatedServers(timers);
  const world = new World(planFor(seed, mishaps ?? drawFaults(seed)), [servers]);
  const addresses = world.nodes.map(({ name }) => `${name}.sim:1`);
  const restore = timers.install();
  const clients: CairnClient[] = [];
  let isOver = false;
  try {
    const client: Programs["client"] = (options = {}, line = { isCut: false }) => {
      const time = Object.assign(new ProgramTime(), {
        dial: (address: string) => servers.clientFor(address, line),
      });
      const made = connect({ addresses, ...options }, time);
      clients.push(made);
      return made;
    };
    let outcome: { readonly result: Result } | { readonly error: unknown } | null = null;
    // After a failure the other programs stop here.
    const pause = (ms: number) =>
      new Promise<void>((resolve) => setTimeout(() => isOver || resolve(), ms));
    const isRough = () => timers.now < FAULTS_MS * 1000;
    programs({ client, pause, isRough, random: () => timers.random() }).then(
      (result) => {
        outcome = { result };
      },
      (error) => {
        outcome = { error };
      },
    );
    for (let step = 1; outcome === null; step++) {
      const verdict = world.runUntil((step * STEP_MICROS) as Instant);
      if (verdict !== null) throw new Error(`the cluster ended first: ${JSON.stringify(verdict)}`);
      if (step % EXPIRE_EVERY === 0) servers.expire();
      servers.isCalm = mishaps !== undefined || !isRough();
      await timers.advanceTo(step * STEP_MICROS);
    }
    if ("error" in outcome) throw (outcome as { error: unknown }).error;
    return (outcome as { result: Result }).result;
  } finally {
    isOver = true;
    for (const one of clients) one.close();
    restore();
  }
}
