// Runs plans for the page, in a worker of its own: the simulator and the production code as they
// are. scripts/page.mjs bundles this file once as it is, and once for each bug of the page.

import { plural } from "../../../src/core/base/encoding/counts.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { withoutExpectations } from "../../expected/expectations.ts";
import { withDeterminismGuard } from "../../observe/determinism-guard.ts";
import { decodePlan, type Plan } from "../../plan/plan.ts";
import { encodeBriefly } from "../../plan/plan-draft.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../../plan/profiles.ts";
import { drawSeed } from "../../plan/swarm.ts";
import { prepareRun, type RunReport } from "../../run.ts";
import type { UserAction } from "./actions.ts";
import { findBrokenPlan } from "./bug-search.ts";
import { type RecordingFile, timelineOfRecordings } from "./recorded-run.ts";
import { tellActions } from "./story/action-story.ts";
import { describeEnding } from "./story/ending.ts";
import type { RunTimeline, SavedPlan } from "./timeline.ts";
import { TimelineRecorder } from "./timeline-recorder.ts";
import { playground, withActions } from "./user-plan.ts";

/** Progress is reported after each such span of a run. */
const SLICE_MICROS = 500_000;

/** Which cluster to run. */
export type RunSource =
  | { readonly kind: "playground"; readonly seed: string; readonly nodes: number }
  | { readonly kind: "seed"; readonly seed: string; readonly profile: FaultProfile }
  | { readonly kind: "plan"; readonly text: string }
  /** Real nodes that were recorded. They can be watched only. */
  | { readonly kind: "recordings"; readonly files: readonly RecordingFile[] };

export interface RunOrder {
  readonly source: RunSource;
  readonly actions: readonly UserAction[];
  /** Where a playground stops, unless its user has ended it. */
  readonly openUntilMs: number;
}

/** What the page can ask of its worker. All methods throw an Error with a reason for people. */
export class Engine {
  readonly #progress: (what: string) => void;
  /** The last run. A playground goes on from where it is, so long as nobody acts. */
  #last: { readonly key: string; readonly run: PageRun } | null = null;

  constructor(progress: (what: string) => void = () => undefined) {
    this.#progress = progress;
  }

  run(order: RunOrder): RunTimeline {
    const { source, actions } = order;
    if (source.kind === "recordings") return timelineOfRecordings(source.files);
    const key = JSON.stringify([source, actions]);
    if (this.#last?.key !== key) this.#last = { key, run: new PageRun(makePlan(order)) };
    const { run } = this.#last;
    const report = run.advance(isOpen(order) ? order.openUntilMs * 1000 : Infinity, this.#progress);
    const timeline = run.recorder.timeline(report && describeEnding(report));
    return {
      ...timeline,
      explanations: tellActions(timeline, actions),
      faultsEndAt: run.plan.healAtMs * 1000,
      ...(run.omitted !== "" && { omitted: run.omitted }),
    };
  }

  /** The plan of what `run` shows. The faults of an open playground end at `openUntilMs`. */
  save(order: RunOrder): SavedPlan {
    const end = { kind: "end", atMs: order.openUntilMs } as const;
    const actions = isOpen(order) ? [...order.actions, end] : order.actions;
    const run = new PageRun(makePlan({ ...order, actions }));
    const { digest } = run.advance(Infinity, this.#progress) as RunReport;
    return { text: encodeBriefly(run.plan), digest };
  }

  /** The text of a small plan that fails with the engine's bug. */
  search(): string {
    return encodeBriefly(findBrokenPlan(this.#progress));
  }

  /** The first seed after that of the order that a browser can run whole, and that has something to show. */
  findSeed(order?: RunOrder): string {
    const shown = order?.source.kind === "seed" ? order.source.seed : "";
    for (let seed = /^\d{1,9}$/.test(shown) ? Number(shown) + 1 : 1; ; seed++) {
      const plan = drawSeed(String(seed), DEFAULT_PROFILE);
      const has = (kind: string) => plan.mishaps.some((fault) => fault.kind === kind);
      if (describeOmitted(plan) === "" && plan.nodes >= 3 && has("crash") && has("partition"))
        return String(seed);
    }
  }
}

/** A run that can be continued. It lacks the parts of its plan that need Node.js. */
class PageRun {
  readonly plan: Plan;
  readonly omitted: string;
  readonly recorder = new TimelineRecorder();
  readonly #prepared: ReturnType<typeof prepareRun>;

  constructor(whole: Plan) {
    const { programs: _programs, oldData: _oldData, ...rest } = whole;
    this.omitted = describeOmitted(whole);
    const plan = this.omitted === "" ? rest : withoutExpectations(rest);
    this.plan = plan;
    const { observers } = this.recorder;
    this.#prepared = withDeterminismGuard(() => prepareRun(plan, observers, null, null));
  }

  /** Runs up to this time. Null if the run goes on. */
  advance(until: number, progress: (what: string) => void): RunReport | null {
    const { world, reportOf } = this.#prepared;
    for (;;) {
      const next = Math.min(until, world.next + SLICE_MICROS);
      const verdict = withDeterminismGuard(() => world.runUntil(next as Instant));
      if (verdict !== null) return reportOf(verdict);
      if (next === until) return null;
      const goal = until === Infinity ? "" : ` of ${(until / 1e6).toFixed(1)}`;
      progress(`The cluster runs: ${(next / 1e6).toFixed(1)}${goal} s`);
    }
  }
}

function isOpen({ source, actions }: RunOrder): boolean {
  return source.kind === "playground" && !actions.some(({ kind }) => kind === "end");
}

/** What a browser cannot run of this plan; empty if it can run all. */
export function describeOmitted({ programs = [], oldData }: Plan): string {
  return [
    ...(programs.length > 0 ? [`its ${plural(programs.length, "client program")}`] : []),
    ...(oldData === undefined ? [] : ["its data of an older release"]),
  ].join(" and ");
}

function makePlan({ source, actions }: RunOrder): Plan {
  switch (source.kind) {
    case "playground":
      return withActions(playground(source.seed, source.nodes, actions), actions);
    case "seed":
      return withActions(drawSeed(source.seed, source.profile), actions);
    case "plan":
      return withActions(decodePlan(source.text), actions);
    case "recordings":
      throw new Error("Recordings of real nodes have no plan.");
  }
}

export type EngineMethod = keyof Engine;

export interface EngineCall {
  readonly method: EngineMethod;
  readonly order?: RunOrder | undefined;
}

/** Each call gets any number of `progress` messages, and then a result or an error. */
export type EngineMessage =
  { readonly progress: string } | { readonly result: unknown } | { readonly error: string };

interface WorkerScope {
  onmessage: ((event: { readonly data: EngineCall }) => void) | null;
  postMessage(message: EngineMessage): void;
}

/** Called by the worker's script. */
export function serve(scope: WorkerScope): void {
  const engine = new Engine((progress) => scope.postMessage({ progress }));
  scope.onmessage = ({ data: { method, order } }) => {
    try {
      scope.postMessage({ result: engine[method](order as RunOrder) });
    } catch (error) {
      scope.postMessage({ error: (error as Error).message });
    }
  };
}
