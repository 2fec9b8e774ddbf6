// Faults that Cairn survives only if nothing else goes wrong at the same time. They strike a cluster
// that has recovered from all other faults of its plan, and whose members are all healthy.

import type { SimComputer } from "./computer.ts";
import type { Datacenter } from "./datacenter.ts";
import type { Goal, RecoverySteps } from "./goal.ts";

/** Slow members get this many times electionTimeoutMax: about a dozen rounds with the longest backoff. */
const SLOW_ELECTION_TIMEOUTS = 100;

export function* strikeFinalFault(datacenter: Datacenter, recovered: Goal): RecoverySteps {
  const { plan, first, foundings } = datacenter;
  const { finalFault: fault } = plan;
  const ids = first.find("leader").raft?.membership.voters ?? [];
  const voters = first.computers.filter(
    (each) => isHealthy(each) && ids.some((id) => id === each.raft?.self),
  );
  const areAllHealthy = voters.length === ids.length && plan.bounded && foundings === null;
  if (fault === undefined || voters.length < 3 || !areAllHealthy) return;
  if (fault.kind === "slow-syncs") yield* electOnSlowDisks(datacenter, voters);
  else {
    const survivor = voters[fault.survivor % voters.length] as SimComputer;
    const others = voters.filter((each) => each !== survivor);
    yield* rollBack(datacenter, recovered, others, fault.isRestarted ? survivor : null);
  }
  yield recovered;
}

function isHealthy({ isOutside, isRolledBack, disk }: SimComputer): boolean {
  return !isOutside && !isRolledBack && !disk.isDamaged && !disk.hasLied && !disk.isBounded;
}

/** The volumes go back to before an acknowledged append. `restarted` forgets that it is committed. */
function* rollBack(
  { plan, first, timeline }: Datacenter,
  recovered: Goal,
  computers: readonly SimComputer[],
  restarted: SimComputer | null,
): RecoverySteps {
  const takenAt = timeline.now;
  const snapshots = new Map(computers.map((each) => [each, each.disk.durableImage()]));
  // With a producer, this would be a retry of the first probe.
  first.workload.probe({ hasProducer: false });
  yield recovered;
  for (const [computer, snapshot] of snapshots) {
    computer.hasOldVolume = true;
    computer.isHeld = true;
    computer.replaceDisk(snapshot, Math.round((timeline.now - takenAt) / 1000), "process");
  }
  restarted?.crashFor("process", 0);
  // A survivor that leads has stepped down by then.
  yield { idleMicros: 2000 * plan.options.electionTimeoutMaxMs };
  yield { ...recovered, missing: () => (restarted?.raft === null ? "the survivor is down" : null) };
  for (const computer of computers) {
    computer.isHeld = false;
    computer.maybeStart();
    computer.hasOldVolume = false;
  }
}

/** The leader crashes while each fsync takes as long as the shortest election timeout. */
function* electOnSlowDisks(
  { plan, first }: Datacenter,
  voters: readonly SimComputer[],
): RecoverySteps {
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = plan.options;
  const leader = first.find("leader");
  const lastIndex = leader.raft?.lastIndex ?? 0;
  for (const { disk } of voters) disk.syncDelayMicros = electionTimeoutMinMs * 1000;
  leader.crashFor("process", 0);
  const hasCommitted = () => voters.some(({ raft }) => (raft?.commitIndex ?? 0) > lastIndex);
  yield {
    property: "led-when-healed",
    missing: () => (hasCommitted() ? null : "no leader has committed on the slow disks"),
    boundMs: SLOW_ELECTION_TIMEOUTS * electionTimeoutMaxMs,
  };
  for (const { disk } of voters) disk.syncDelayMicros = 0;
}
