// Runs one of Cairn's own regression tests as a script. It has the verbs of `simulateApp`, but its
// clients are those of a plan, so all checkers apply. When the script returns, all faults end, and the
// cluster must recover as in any other run.

import { assert } from "../../src/core/base/assert.ts";
import { NEVER } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { PLAIN_VALUES } from "../clients/sim-record.ts";
import type { Computer, Observer } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import { Trace } from "../observe/trace.ts";
import { type Plan, type PlanDraft, planOf } from "../plan/plan.ts";
import type { ScriptedFault, ScriptedRequest } from "../plan/script.ts";
import type { ProgramEnvironment } from "../programs/program-host.ts";
import { prepareRun, type RunReport } from "../run.ts";
import { preparePrograms } from "../run-async.ts";
import type { World } from "../world.ts";
import { describeStatuses, ScriptedCluster, type SimulatedCluster } from "./scripted-cluster.ts";
import { type Until, Waits } from "./waits.ts";

export interface ScriptTools {
  readonly cluster: SimulatedCluster;
  readonly until: Until;
  /** Lets virtual time pass, to show that something does not happen. */
  sleep(ms: number): Promise<void>;
  /** Everything that an observer sees of a node. Requests and faults name a node by its `place`. */
  node(name: string): Computer;
  /** The real client library. Its appends would be in no history, so use it only to read. */
  readonly connect: ProgramEnvironment["connect"];
  /** A new client sends these requests, one after the other. Resolves when all have their outcomes. */
  send(...requests: ScriptedRequest[]): Promise<void>;
  /** Begins faults of any kind but those that must be in the plan. */
  strike(...faults: ScriptedFault[]): void;
  /** The events of this name that the node, or any node, has logged so far. */
  logged(event: string, name?: string): Notice[];
}

export type ClusterScript = (tools: ScriptTools) => Promise<void>;

/** `healAtMs` is the time that the script may take. */
const DEFAULTS = { format: 1, nodes: 3, operations: [], mishaps: [], healAtMs: 120_000 };

/** Checkers, or the faults themselves, prepare for these kinds when they read the plan. */
const PLANNED_ONLY: ReadonlySet<ScriptedFault["kind"]> = new Set([
  "address-reused",
  "copied-disk",
  "crash-at-moment",
  "disk-filled",
  "frozen-wall",
  "older-image",
  "restart",
  "restore",
  "rollback",
  "shorten-retention",
  "unmounted",
  "wall-step",
  "wrong-address",
]);

/** Rejects with the story of the run if the script throws, or if the run does not pass. */
export async function runScript(
  draft: Partial<PlanDraft> & Pick<Plan, "seed">,
  script: ClusterScript,
  observers: readonly Observer[] = [],
): Promise<RunReport> {
  const plan = planOf({ ...DEFAULTS, ...draft });
  const [trace, notices] = [new Trace(), new Notices()];
  const thrown: unknown[] = [];
  const program = async ({ loop, healed, connect }: ProgramEnvironment): Promise<void> => {
    const waits = new Waits(loop, () => describeStatuses(world.nodes));
    const tools = { ...toolsOf(world, waits.until, notices), connect };
    const timeIsUp = healed.then(() => {
      const why = `The script has not ended after ${plan.healAtMs / 1000} s (healAtMs).`;
      throw waits.unfinished(why) ?? new Error(why);
    });
    try {
      await Promise.race([script(tools), timeIsUp]);
      tools.cluster.heal();
      world.healSoon();
    } catch (error) {
      thrown.push(error);
      world.finish();
    }
  };
  const programs = preparePrograms(plan, PLAIN_VALUES, new Map([["the script", program]]));
  const all = [...programs.observers, trace, notices, ...observers];
  const { world, reportOf } = prepareRun(plan, all, null, null);
  const verdict = await programs.run(world, NEVER);
  assert(verdict !== null, "a run ends with a verdict");
  const report = reportOf(verdict);
  if (thrown.length === 0 && report.verdict === "pass") return report;
  const why = thrown.length > 0 ? thrown : describeViolation(report);
  const story = [`seed ${plan.seed}:`, ...trace.lines(false), ...why];
  throw new Error(story.join("\n"), { cause: thrown[0] ?? report.violation });
}

function toolsOf(world: World, until: Until, notices: Notices): Omit<ScriptTools, "connect"> {
  const { plan } = world;
  const nowMs = (): number => Math.floor(world.now / 1000);
  let lastClient = Math.max(-1, ...plan.operations.map(({ client }) => client));
  return {
    cluster: new ScriptedCluster(world.datacenter, until, () => undefined),
    until,
    async sleep(ms) {
      const endMs = nowMs() + ms;
      await until(() => nowMs() >= endMs, { what: `${ms} ms to pass` });
    },
    node(name) {
      const node = world.nodes.find((each) => each.name === name);
      assert(node !== undefined, "the node is in the plan", name);
      return node;
    },
    async send(...requests) {
      const client = ++lastClient;
      const operations = requests.map((request) => ({ ...request, client, atMs: nowMs() }));
      const isDone = world.workload.add(planOf({ ...plan, operations }).operations);
      await until(isDone, { what: `the answers to ${JSON.stringify(requests)}` });
    },
    strike(...faults) {
      const mishaps = faults.map((fault) => ({ ...fault, atMs: nowMs() }));
      for (const fault of planOf({ ...plan, mishaps }).mishaps) {
        const isMisread = fault.kind === "disk-error" && fault.error === "misread";
        if (PLANNED_ONLY.has(fault.kind) || isMisread || "backupAgeMs" in fault)
          throw new RangeError(`strike: put this "${fault.kind}" into the plan's mishaps`);
        world.strike(fault);
      }
    },
    logged: (event, name) => notices.of(event, name),
  };
}

class Notices implements Observer {
  readonly #all: { readonly node: string; readonly notice: Notice }[] = [];

  noticed({ name }: Computer, notice: Notice): void {
    this.#all.push({ node: name, notice });
  }

  of(event: string, name?: string): Notice[] {
    return this.#all
      .filter(({ node, notice }) => notice.what === event && node === (name ?? node))
      .map(({ notice }) => notice);
  }
}
