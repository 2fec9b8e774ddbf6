// The checkers of a run. Each one states something that a client, a peer or a disk can observe;
// violation.ts names the properties. What only a node can know is an assertion in the node
// (src/core/node/invariants.ts).

import { PLAIN_VALUES, type RecordValues } from "../clients/sim-record.ts";
import type { Observer } from "../observe/observer.ts";
import { mayFoundAgain, type Plan } from "../plan/plan.ts";
import { hasKafkaFuzzer, hasPrograms } from "../plan/programs.ts";
import { Answers } from "./answers/answers.ts";
import { ClassicGroups } from "./answers/classic-groups.ts";
import { CompletedChanges } from "./answers/completed-changes.ts";
import { JoinedBatches } from "./answers/joined-batches.ts";
import { OpenRequests } from "./answers/open-requests.ts";
import { RefusalReasons } from "./answers/refusal-reasons.ts";
import { RetriedAppends } from "./answers/retried-appends.ts";
import { ExplainedSymptoms } from "./causes/explained-symptoms.ts";
import { DiscoveryWatch } from "./clusters/discovery-watch.ts";
import { EachLog, type LogCheckers } from "./clusters/each-log.ts";
import { LostMajority, mayLoseMajority } from "./clusters/lost-majority.ts";
import { CleanStops } from "./disk/clean-stops.ts";
import { DamagedStarts } from "./disk/damaged-starts.ts";
import { FeatureLevels } from "./disk/feature-levels.ts";
import { LogComparisons } from "./disk/log-comparisons.ts";
import { PoisonedNodes } from "./disk/poisoned-nodes.ts";
import { ReportedDamage } from "./disk/reported-damage.ts";
import { ReportedProgress } from "./disk/reported-progress.ts";
import { TrialStarts } from "./disk/trial-starts.ts";
import { UnmountedDisks } from "./disk/unmounted-disks.ts";
import { GroundTruth } from "./ground-truth.ts";
import { ClientHistory } from "./history/client-history.ts";
import { KeyedAppendsChecker } from "./history/keyed-appends.ts";
import { UndoneRemovals } from "./history/undone-removals.ts";
import { KafkaResponses } from "./kafka/kafka-responses.ts";
import { readOldHistory } from "./old-history.ts";
import { BoundedAborts } from "./outcomes/bounded-aborts.ts";
import { BoundedDisk } from "./outcomes/bounded-disk.ts";
import { BoundedStore } from "./outcomes/bounded-store.ts";
import { GivenSettingsHold } from "./outcomes/given-settings.ts";
import { IdleWork } from "./outcomes/idle-work.ts";
import { ProgressChecker } from "./outcomes/progress.ts";
import { onlyRests, RestingWork } from "./outcomes/resting-work.ts";
import { hasSmallDisks, RoomToWork } from "./outcomes/room-to-work.ts";
import { SecondCheckpoint } from "./outcomes/second-checkpoint.ts";
import { StableTerm } from "./outcomes/stable-term.ts";
import { ConfirmedReads } from "./raft/confirmed-reads.ts";
import { CopyRounds } from "./raft/copy-rounds.ts";
import { LedTerms } from "./raft/led-terms.ts";
import { LimitsChecker } from "./raft/limits.ts";
import { ReportedLogs } from "./raft/reported-logs.ts";
import { WireCopies } from "./raft/wire-copies.ts";
import { RecordTimes } from "./retention/record-times.ts";
import { clockErrorMs, leastRetentionMs, RetentionWatch } from "./retention/retention.ts";
import { StoredObjects } from "./retention/stored-objects.ts";
import { TrimsChecker } from "./retention/trims.ts";
import { Expiries } from "./state/expiries.ts";
import { TransactionTimeouts } from "./state/transaction-timeouts.ts";

/** `values` decodes what the clients write. */
export function checkersFor(plan: Plan, values: RecordValues = PLAIN_VALUES): Observer[] {
  if (hasKafkaFuzzer(plan)) return [];
  const ofLog = (): LogCheckers => checkersOfLog(plan, values);
  return [
    ...checkersOfNodes(plan),
    ...(mayFoundAgain(plan) ? [new EachLog(ofLog)] : ofLog()),
    // A written plan may come with a script, whose faults no plan lists.
    ...(plan.rows === undefined ? [] : [new ExplainedSymptoms()]),
  ];
}

/**
 * The checkers for a run with a user's program. Its calls are not in the history of the clients, and
 * it may end before the cluster has recovered.
 */
export function safetyCheckersFor(plan: Plan): Observer[] {
  const truth = new GroundTruth(plan);
  return [...checkersOfNodes(plan), truth, ...safetyCheckersOfLog(plan, truth)];
}

/** These checkers compare with the committed log, which the first of them follows. */
function checkersOfLog(plan: Plan, values: RecordValues): LogCheckers {
  const truth = new GroundTruth(plan);
  return [
    // Safety: at every event of every run.
    truth,
    ...safetyCheckersOfLog(plan, truth),
    new ClientHistory(truth, values),
    new KeyedAppendsChecker(truth),
    ...(plan.options.hasScheduledBackups ? [new UndoneRemovals(truth)] : []),
    // Outcomes: after the faults have stopped.
    new ProgressChecker(truth),
    new BoundedDisk(truth),
    ...(hasSmallDisks(plan) ? [new RoomToWork(truth)] : []),
    ...(plan.store ? [new BoundedStore(truth)] : []),
    ...(onlyRests(plan) ? [new RestingWork(truth)] : []),
    ...(plan.givenMs ? [new GivenSettingsHold(truth)] : []),
    new BoundedAborts(truth),
    new SecondCheckpoint(truth),
    new IdleWork(truth),
    new StableTerm(truth),
    // It comes last, because the others must be attached.
    ...(plan.oldData ? [{ attach: () => truth.inherit(readOldHistory(plan)) }] : []),
  ];
}

function safetyCheckersOfLog(plan: Plan, truth: GroundTruth): Observer[] {
  return [
    new Answers(truth),
    new RetriedAppends(truth),
    new JoinedBatches(truth),
    new ClassicGroups(truth.groups),
    ...(hasPrograms(plan) ? [new KafkaResponses(truth)] : []),
    new TrimsChecker(truth, plan),
    ...(plan.store ? [new StoredObjects(truth)] : []),
    new FeatureLevels(truth),
    new LimitsChecker(truth),
    new Expiries(truth),
    new TransactionTimeouts(truth),
  ];
}

/** These checks hold for a node whichever log it has. */
function checkersOfNodes(plan: Plan): Observer[] {
  const retentionMs = leastRetentionMs(plan);
  return [
    new OpenRequests(),
    new RefusalReasons(),
    new CompletedChanges(),
    new RecordTimes(),
    new LedTerms(),
    new WireCopies(),
    new PoisonedNodes(),
    new CleanStops(),
    plan.mishaps.some(({ kind }) => kind === "unmounted") && new UnmountedDisks(),
    hasOwnNames(plan) && new ConfirmedReads(),
    hasOwnNames(plan) && new CopyRounds(),
    hasOwnNames(plan) && new ReportedLogs(),
    retentionMs !== null && new RetentionWatch(retentionMs - clockErrorMs(plan)),
    plan.discovery !== null && new DiscoveryWatch(),
    plan.hasTrials === true && new TrialStarts(),
    plan.bounded && new LogComparisons(),
    plan.bounded && new ReportedDamage(),
    plan.bounded && new ReportedProgress(),
    plan.bounded && new DamagedStarts(),
    mayLoseMajority(plan) && new LostMajority(),
  ].filter((checker) => checker !== false);
}

/** Whether each member has the name of its computer. */
function hasOwnNames({ second, mishaps }: Plan): boolean {
  return second?.sameNames !== true && mishaps.every(({ kind }) => kind !== "copied-disk");
}
