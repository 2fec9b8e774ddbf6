// Runs the mirror of production between two simulated clusters. The world is that of any plan, and the
// processes and their timers are those of a user's program.

import { assert } from "../../src/core/base/assert.ts";
import type { RequestId } from "../../src/core/base/ids.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { Computer, Violation } from "../observe/observer.ts";
import { type ProgramEnvironment, ProgramHost } from "../programs/program-host.ts";
import type { VerdictName } from "../run.ts";
import { CURRENT } from "../tools/app/process.ts";
import { provideTimers } from "../tools/app/runtime/app-timers.ts";
import { provideProcess } from "../tools/app/runtime/process-object.ts";
import { World } from "../world.ts";
import { LateRequest } from "./instance.ts";
import { type MirrorPlan, planClusters } from "./mirror-plan.ts";
import { MirrorOperator } from "./operator.ts";
import type { MirrorSituation, Witness } from "./situations.ts";

export interface MirrorReport {
  readonly verdict: VerdictName;
  readonly violation: Violation | null;
  /** What the operator and the instances did, one line each. */
  readonly story: readonly string[];
  /** How often the run reached each situation. */
  readonly reached: ReadonlyMap<MirrorSituation, number>;
  /** Equal for equal runs. */
  readonly digest: string;
}

/** No run needs this long. */
const LIMIT_MS = 900_000;

export async function runMirrorPlan(plan: MirrorPlan): Promise<MirrorReport> {
  const story: string[] = [];
  const reached = new Map<MirrorSituation, number>();
  const witness: Witness = {
    tell: (line) => void story.push(`${(world.now / 1e6).toFixed(3).padStart(8)} s  ${line}`),
    reach: (situation) => void reached.set(situation, (reached.get(situation) ?? 0) + 1),
  };
  const program = async (environment: ProgramEnvironment): Promise<void> => {
    const { loop } = environment;
    loop.bind = (task) => {
      const process = CURRENT.getStore();
      return () => CURRENT.run(process, task);
    };
    provideTimers(loop);
    provideProcess(loop, {
      rejected: (_, reason) => loop.fail(reason),
      warned: () => undefined,
      signals: () => false,
      exits: () => undefined,
    });
    loop.after(LIMIT_MS * 1000, () => loop.fail(new Error("the run does not end")));
    await new MirrorOperator(plan, world, environment, witness).run();
    world.finish();
  };
  const host = new ProgramHost(new Map([["the operator", program]]));
  const world = new World(planClusters(plan), [host, new LateRequests(witness)]);
  const verdict = await host.run(world).finally(() => CURRENT.disable());
  assert(verdict !== null, "a run ends with a verdict");
  const violation = verdict.kind === "pass" ? null : verdict.violation;
  return { verdict: verdict.kind, violation, story, reached, digest: world.digest };
}

/** Counts what becomes of the late requests that reach a node. */
class LateRequests {
  readonly #witness: Witness;
  readonly #offered = new Set<RequestId>();

  constructor(witness: Witness) {
    this.#witness = witness;
  }

  offered(_node: Computer, { kind, requestId }: ShortRequest): void {
    if (kind === "append" && CURRENT.getStore() instanceof LateRequest)
      this.#offered.add(requestId);
  }

  answered(_node: Computer, { kind, requestId }: ShortAnswer): void {
    if (!this.#offered.delete(requestId)) return;
    const fate = kind === "fault" ? "refused" : "stored";
    this.#witness.tell(`a late request is ${fate}`);
    this.#witness.reach(`a late request is ${fate}`);
  }
}
