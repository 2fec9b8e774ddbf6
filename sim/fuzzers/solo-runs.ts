// The fuzzers: each runs one component alone with drawn inputs, after the cluster of a plan has
// passed. There is no network and only the log has a disk, so a step is short and a week can pass
// in one. They reach limits and coincidences that a cluster would need hours for.

import { Prng } from "../../src/core/base/prng.ts";
import type { Finding } from "../checks/violation.ts";
import type { Observer, Stage } from "../observe/observer.ts";
import { type FuzzerName, fuzzersOf } from "../plan/plan.ts";
import { ArchiveRun } from "./archive/archive-run.ts";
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
import { ConsensusRun } from "./raft/consensus-run.ts";
import { LeaderRun } from "./raft/lone/leader-run.ts";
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

/** What a fuzzer tests, and how it begins. The words also seed its random numbers. */
export type Fuzzer = readonly [subject: string, begin: (prng: Prng) => SoloRun];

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
  leader: ["the leader of Raft", (prng) => new LeaderRun(prng)],
  changes: ["the part that changes members", (prng) => new ChangesRun(prng)],
  links: ["the network of links", several(4, LinksRun)],
  fetches: ["the queue of fetches", several(10, FetchesRun)],
  snapshots: ["the transfer of snapshots", several(2, SnapshotsRun)],
  backups: ["the source of backups", several(4, BackupsRun)],
  repairs: ["the repair of entries", several(4, RepairsRun)],
  "change-plan": ["the planner of membership changes", several(2, ChangePlanRun)],
  raft: ["consensus", (prng) => new ConsensusRun(prng)],
  applier: ["the applier", several(3, ApplierRun)],
  clocks: ["the part that keeps time", several(10, ClocksRun)],
  serf: ["Serf", (prng) => new SerfRun(prng)],
  digests: ["the comparison of digests", several(5, DigestsRun)],
  salvage: ["the salvage of a single node", (prng) => new SalvageRun(prng)],
};

/** Independent runs of a part whose steps are cheap. */
function several(count: number, Run: new (prng: Prng) => SoloRun): (prng: Prng) => SoloRun {
  return (prng) => {
    const runs = Array.from({ length: count }, (_, nth) => new Run(prng.fork(`${nth}`)));
    return {
      step: () => {
        for (const run of runs) run.step();
      },
      end: () => {
        for (const run of runs) run.end();
      },
    };
  };
}

/** The first promise that a part breaks, or null. */
export function runSolo(seed: string, steps: number, fuzzers: readonly Fuzzer[]): Finding | null {
  for (const [name, begin] of fuzzers) {
    let step = 0;
    try {
      const run = begin(new Prng(seed).fork(`solo ${name}`));
      for (; step < steps; step++) run.step();
      run.end();
    } catch (error) {
      const facts = [`${name} has run alone for ${step} steps`, (error as Error).message] as const;
      return { property: "solo-run", facts, node: null };
    }
  }
  return null;
}

export class SoloRuns implements Observer {
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  atEnd(): void {
    if (this.#stage === null) return;
    const { plan, now } = this.#stage;
    const finding = runSolo(
      plan.seed,
      plan.soloSteps ?? STEPS,
      fuzzersOf(plan).map((name) => FUZZERS[name]),
    );
    if (finding !== null) this.#stage.report({ ...finding, at: now });
  }
}
