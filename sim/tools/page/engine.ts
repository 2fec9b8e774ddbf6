// Runs plans for the page, in a worker of its own: the simulator and the production code as they
// are. scripts/page.mjs bundles this file once as it is, and once for each bug of the page.

import { ruleOf } from "../../checks/violation.ts";
import { nodesNamed } from "../../explain/last-events.ts";
import { isFrame } from "../../observe/format.ts";
import type { Violation } from "../../observe/observer.ts";
import { decodePlan, type Plan } from "../../plan/plan.ts";
import { encodeBriefly } from "../../plan/plan-draft.ts";
import type { Profile } from "../../plan/profiles.ts";
import { drawSeed } from "../../plan/swarm.ts";
import { type RunReport, runPlan } from "../../run.ts";
import { nameOf } from "../../world/server.ts";
import { findBrokenPlan } from "./bug-search.ts";
import { type RecordingFile, timelineOfRecordings } from "./recorded-run.ts";
import type { Ending, Timeline } from "./timeline.ts";
import { TimelineRecorder } from "./timeline-recorder.ts";
import { playground, type UserAction, withActions } from "./user-actions.ts";

const WITHOUT_PROGRAMS =
  "a browser cannot run the client library, so the programs of this plan were left out. " +
  "`npx cairn sim --page` records the whole run";
const WITHOUT_OLD_DATA = "a browser cannot load old data, so the nodes of this plan began empty";

/** Which cluster to run. */
export type RunSource =
  | { readonly kind: "playground"; readonly seed: string; readonly nodes: number }
  | { readonly kind: "seed"; readonly seed: string; readonly profile: Profile }
  | { readonly kind: "plan"; readonly text: string }
  /** Real nodes that were recorded. They can be watched only. */
  | { readonly kind: "recordings"; readonly files: readonly RecordingFile[] };

type SimulatedSource = Exclude<RunSource, { kind: "recordings" }>;

export interface RunRequest {
  readonly id: number;
  readonly source: RunSource;
  readonly actions: readonly UserAction[];
  /** The time up to which a playground runs. */
  readonly openUntilMs: number;
}

/** Asks for the text of a small plan that fails. */
export interface SearchRequest {
  readonly id: number;
}

export type RunResult =
  | { readonly id: number; readonly timeline: Timeline }
  | { readonly id: number; readonly plan: string }
  | { readonly id: number; readonly error: string };

/** Runs the plan of an order. Never throws: a plan that cannot run becomes an error. */
export function makeTimeline({ id, source, actions, openUntilMs }: RunRequest): RunResult {
  try {
    if (source.kind === "recordings") return { id, timeline: timelineOfRecordings(source.files) };
    const recorder = new TimelineRecorder();
    // The client library needs Node.js.
    const { programs = [], oldData, ...plan } = planFor(source, actions, openUntilMs);
    const report = runPlan(plan, [recorder]);
    const whole = oldData === undefined ? "the same in Node.js" : WITHOUT_OLD_DATA;
    const note = programs.length > 0 ? WITHOUT_PROGRAMS : whole;
    return { id, timeline: recorder.timeline(endingOf(report, note)) };
  } catch (error) {
    return { id, error: (error as Error).message };
  }
}

export function endingOf(
  { violation, counts, events, digest, nodes }: RunReport,
  note: string,
): Ending {
  const { acked, lost } = counts;
  return {
    isGood: violation === null,
    headline:
      violation === null
        ? `All promises were kept: ${acked} appends were acknowledged, and ${lost} lost.`
        : `A promise is broken: ${promiseOf(violation)}`,
    facts: violation?.facts.filter((fact) => !isFrame(fact)) ?? [],
    ...(violation !== null && {
      nodes: nodesNamed(
        violation,
        Array.from({ length: nodes }, (_, place) => nameOf(place)),
      ),
    }),
    note: `${events} events, digest ${digest}: ${note}`,
  };
}

function promiseOf({ property }: Violation): string {
  return ruleOf(property) ?? property;
}

function search({ id }: SearchRequest): RunResult {
  try {
    return { id, plan: encodeBriefly(findBrokenPlan()) };
  } catch (error) {
    return { id, error: (error as Error).message };
  }
}

function planFor(
  source: SimulatedSource,
  actions: readonly UserAction[],
  openUntilMs: number,
): Plan {
  if (source.kind === "playground")
    return withActions(playground(source.seed, source.nodes, actions), actions, openUntilMs);
  const plan =
    source.kind === "plan" ? decodePlan(source.text) : drawSeed(source.seed, source.profile);
  return withActions(plan, actions);
}

interface WorkerScope {
  onmessage: ((event: { readonly data: RunRequest | SearchRequest }) => void) | null;
  postMessage(result: RunResult): void;
}

/** Called by the worker's script. */
export function serve(scope: WorkerScope): void {
  scope.onmessage = ({ data }) =>
    scope.postMessage("source" in data ? makeTimeline(data) : search(data));
}
