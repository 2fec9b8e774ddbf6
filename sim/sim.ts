// The simulator as a library, `cairnlog/sim`: write or draw a plan, run it, and read the report.
// Your own observers and state machines can take part in the run.

export type { FrozenBytes } from "../src/core/base/encoding/bytes.ts";
export type { EntryHead } from "../src/core/entries/entry.ts";
export { decodeBatch } from "../src/core/entries/record-batch.ts";
export type { StateMachine } from "../src/core/state/state-machine.ts";
export type { EmbeddedNode } from "../src/embedded/embedded-node.ts";
export type {
  CallHistory as History,
  CallOutcome as Outcome,
  ClientQuestion as Question,
  Facts,
  HistoryCall as Call,
  SeenRecord,
} from "./clients/history.ts";
export { originalOf, type RecordValues } from "./clients/sim-record.ts";
export {
  type GossipSeat,
  GossipWorld,
  type GossipWorldOptions,
  USUAL_NETWORK,
} from "./cluster/gossip-world.ts";
export { shrinkProtocolPlan, simulate } from "./commands/simulate.ts";
export type { Counts } from "./observe/event-counter.ts";
export type { OwnMachine } from "./observe/machine-watch.ts";
export type { Computer, Observer, Stage, Violation } from "./observe/observer.ts";
export { Trace } from "./observe/trace.ts";
export type { FaultKind, PlanChoices } from "./plan/fault-kinds.ts";
export {
  BadPlan,
  decodePlan,
  encodePlan,
  type Plan,
  type PlanDraft,
  type PlannedFault as PlannedMishap,
  type PlannedOperation,
  planOf,
} from "./plan/plan.ts";
export { type ArbitraryParts, plans } from "./plan/plan-arbitrary.ts";
export { type FaultProfile as Profile, PROFILE_NOTES } from "./plan/profiles.ts";
export type { PlannedProgram } from "./plan/programs.ts";
export { drawSeed, drawUnmixedPlan as drawPlan } from "./plan/swarm.ts";
export type { RunReport, VerdictName } from "./run.ts";
export type { SimulatedCluster, SimulatedStatus } from "./scripts/scripted-cluster.ts";
export type { Until, UntilOptions } from "./scripts/waits.ts";
export { appPlans } from "./tools/app/app-arbitrary.ts";
export type { AppOptions } from "./tools/app/app-options.ts";
export type {
  AppChoices,
  AppFault,
  AppPlan,
  AppPlanDraft,
  AppPoint,
} from "./tools/app/app-plan.ts";
export type { App, AppTools } from "./tools/app/app-tools.ts";
export type { ProcessCoverage } from "./tools/app/search/coverage.ts";
export {
  type ExploreOptions,
  type ExploreReport,
  exploreApp,
} from "./tools/app/search/explore-app.ts";
export { type AppReport, simulateApp } from "./tools/app/simulate-app.ts";
export { AppFailure } from "./tools/app/story/app-failure.ts";
export { assertPlan } from "./tools/assert-plan.ts";
export {
  checkLinearizable,
  type LinearizabilityOptions,
  type LinearizabilityReport,
} from "./tools/linearizability/check.ts";
export {
  type HistoryRecorder,
  type HistoryRecorderOptions,
  recordHistory,
} from "./tools/linearizability/history.ts";
export type { RecordedCall, SequentialModel } from "./tools/linearizability/model.ts";
export { runPlan, runPlanAsync } from "./tools/plan-runs.ts";
export type {
  ClientJob,
  ClientStep,
  Process,
  ProcessEvent,
  ProcessOutput,
  Protocol,
  ProtocolCall,
  ProtocolView,
  Random,
} from "./tools/protocol/protocol.ts";
export { drawProtocolPlan } from "./tools/protocol/protocol-plan.ts";
export {
  type ProtocolObserver,
  type ProtocolReport,
  runProtocol,
} from "./tools/protocol/protocol-run.ts";
export type { CrashKind, CrashLoss, DiskView } from "./world/disk-view.ts";
