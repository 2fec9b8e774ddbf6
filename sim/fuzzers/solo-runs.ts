// The fuzzers: each runs one component alone with drawn inputs, after the cluster of a plan has
// passed. There is no network and only the log has a disk, so a step is short and a week can pass
// in one. They reach limits and coincidences that a cluster would need hours for.

import { Prng } from "../../src/core/base/prng.ts";
import type { Observer, Stage, Violation } from "../observe/observer.ts";
import { type FuzzerName, fuzzersOf, type Plan } from "../plan/plan.ts";
import { ArchiveRun } from "./archive/archive-run.ts";
import { factsOfFailure } from "./expectations.ts";
import { SerfRun } from "./gossip/serf-run.ts";
import { GroupsRun } from "./groups/groups-run.ts";
import { LogRun } from "./log/log-run.ts";
import { ApplierRun } from "./node/applier-run.ts";
import { BackupsRun } from "./node/backups-run.ts";
import { ChangePlanRun } from "./node/change-plan-run.ts";
import { ChangesRun } from "./node/changes-run.ts";
import { ClocksRun } from "./node/clocks-run.ts";
import { CompactionRun } from "./node/compaction-run.ts";
import { DigestsRun } from "./node/digests-run.ts";
import { FetchesRun } from "./node/fetches-run.ts";
import { LinksRun } from "./node/links-run.ts";
import { RepairsRun } from "./node/repairs-run.ts";
import { RetentionRun } from "./node/retention-run.ts";
import { SnapshotsRun } from "./node/snapshots-run.ts";
import { OffloadRun } from "./offload/offload-run.ts";
import { ConsensusRun } from "./raft/consensus-run.ts";
import { FlowRun } from "./raft/flow/flow-run.ts";
import { LeaderRun } from "./raft/lone/leader-run.ts";
import { renewed } from "./raft/renewed.ts";
import { VoterRun } from "./raft/voter/voter-run.ts";
import { SalvageRun } from "./salvage/salvage-run.ts";
import { StateRun } from "./state/state-run.ts";
import { TransactionsRun } from "./state/transactions-run.ts";

/** A fuzzer's methods throw if the part breaks a promise. */
export interface SoloRun {
  /** Draws an input, and checks what the part makes of it. */
  step(): void;
  /** Checks what must be true once the inputs end. */
  end(): void;
}

/** What a fuzzer tests, and how its runs begin. The words also seed its random numbers. */
export type Fuzzer = readonly [subject: string, begin: (prng: Prng) => SoloRun | SoloRun[]];

interface Failure {
  readonly error: Error;
  readonly step: number;
  /** Which of the fuzzer's runs has failed. */
  readonly nth: number;
}

const STEPS = 400;

export const FUZZERS: Readonly<Record<FuzzerName, Fuzzer>> = {
  state: ["the state", (prng) => new StateRun(prng)],
  transactions: ["the table of transactions", (prng) => new TransactionsRun(prng)],
  groups: ["the leader of consumer groups", (prng) => new GroupsRun(prng)],
  retention: ["the retention of topics", (prng) => new RetentionRun(prng)],
  compaction: ["compaction", (prng) => new CompactionRun(prng)],
  log: ["the log", (prng) => new LogRun(prng)],
  "log-faults": ["the log on a bad disk", (prng) => new LogRun(prng, "faults")],
  archive: ["the archive", (prng) => new ArchiveRun(prng)],
  leader: [
    "the leader of Raft",
    (prng) => [new LeaderRun(prng), ...renewed(3, 200, FlowRun, prng)],
  ],
  changes: ["the part that changes members", (prng) => new ChangesRun(prng)],
  links: ["the network of links", several(4, LinksRun)],
  fetches: ["the queue of fetches", several(10, FetchesRun)],
  snapshots: ["the transfer of snapshots", several(2, SnapshotsRun)],
  backups: ["the source of backups", several(4, BackupsRun)],
  repairs: ["the repair of entries", several(4, RepairsRun)],
  "change-plan": ["the planner of membership changes", several(2, ChangePlanRun)],
  raft: ["consensus", (prng) => [new ConsensusRun(prng), ...renewed(8, 80, VoterRun, prng)]],
  applier: ["the applier", several(3, ApplierRun)],
  clocks: ["the part that keeps time", several(10, ClocksRun)],
  serf: ["Serf", (prng) => new SerfRun(prng)],
  digests: ["the comparison of digests", several(5, DigestsRun)],
  salvage: ["the salvage of a single node", (prng) => new SalvageRun(prng)],
  offload: ["offloading", (prng) => new OffloadRun(prng)],
};

/** Independent runs of a part whose steps are cheap. */
function several(count: number, Run: new (prng: Prng) => SoloRun): Fuzzer[1] {
  return (prng) => Array.from({ length: count }, (_, nth) => new Run(prng.fork(`${nth}`)));
}

export function stepsOf({ soloSteps }: Plan): number {
  return soloSteps ?? STEPS;
}

/** The first promise that a part breaks, and in which step; null if there is none. */
export function runSolo(
  seed: string,
  steps: number,
  fuzzers: readonly Fuzzer[],
  beforeStep: () => void = () => undefined,
): (Omit<Violation, "at"> & { readonly step: number }) | null {
  for (const fuzzer of fuzzers) {
    const failure = play(seed, steps, fuzzer, null, beforeStep);
    if (failure === null) continue;
    const facts = factsOfFailure(fuzzer[0], failure.error);
    return { property: "solo-run", facts, node: null, step: failure.step };
  }
  return null;
}

/** Repeats the one run of the fuzzer that fails, and calls `beforeStep` only for that. */
export function replaySolo(
  seed: string,
  steps: number,
  fuzzer: Fuzzer,
  beforeStep: (step: number) => void,
): void {
  const failure = play(seed, steps, fuzzer, null, () => undefined);
  if (failure !== null) play(seed, steps, fuzzer, failure.nth, beforeStep);
}

/** Runs all runs of a fuzzer in turns, or `only` one. The step after the last ends them. */
function play(
  seed: string,
  steps: number,
  [subject, begin]: Fuzzer,
  only: number | null,
  beforeStep: (step: number) => void,
): Failure | null {
  let [step, nth] = [0, 0];
  try {
    beforeStep(step);
    const runs = [begin(new Prng(seed).fork(`solo ${subject}`))].flat();
    for (; step <= steps; step++) {
      beforeStep(step);
      for (nth = only ?? 0; nth <= (only ?? runs.length - 1); nth++) {
        if (step < steps) runs[nth]?.step();
        else runs[nth]?.end();
      }
    }
    return null;
  } catch (error) {
    return { error: error as Error, step, nth };
  }
}

export class SoloRuns implements Observer {
  readonly #stepped: () => void;
  #stage: Stage | null = null;

  constructor(stepped: () => void) {
    this.#stepped = stepped;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  atEnd(): void {
    if (this.#stage === null) return;
    const { plan, now } = this.#stage;
    for (const name of fuzzersOf(plan)) {
      const found = runSolo(plan.seed, stepsOf(plan), [FUZZERS[name]], this.#stepped);
      if (found === null) continue;
      const { step, ...violation } = found;
      this.#stage.report({ ...violation, at: now, fuzzer: { name, step } });
      return;
    }
  }
}
