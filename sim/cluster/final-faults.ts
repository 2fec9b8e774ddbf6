// Faults that Cairn survives only if nothing else goes wrong at the same time. They strike a cluster
// that has recovered from all other faults of its plan, and whose members are all healthy.

import type { SimComputer } from "./computer.ts";
import type { Datacenter } from "./datacenter.ts";
import type { Goal, RecoverySteps } from "./goal.ts";

/** Slow members get this many times electionTimeoutMax: about a dozen rounds with the longest backoff. */
const SLOW_ELECTION_TIMEOUTS = 100;
/** Guarantees allow this many times electionTimeoutMax for the wait for a voter's log. */
const AWAITED_LOG_TIMEOUTS = 6;
/** An election takes at most this many, with split votes. */
const ELECTION_TIMEOUTS = 20;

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
  else if (fault.kind === "dead-voter") yield* dieWithEntries(datacenter, recovered, voters);
  else if (fault.kind === "stale-report") yield* replaceDiverged(datacenter, recovered, voters);
  else {
    const survivor = voters[fault.survivor % voters.length] as SimComputer;
    const others = voters.filter((each) => each !== survivor);
    yield* rollBack(datacenter, recovered, others);
    if (fault.kind === "stopped-survivor")
      yield* reportAndLeave(datacenter, recovered, survivor, others);
    else {
      // A crash makes the survivor forget which entries are committed.
      if (fault.isRestarted) survivor.crashFor("process", 0);
      yield* startBeside(datacenter, recovered, survivor, others);
    }
  }
  yield recovered;
}

function isHealthy({ isOutside, isRolledBack, disk }: SimComputer): boolean {
  return !isOutside && !isRolledBack && !disk.isDamaged && !disk.hasLied && !disk.isBounded;
}

/** The volumes go back to before an acknowledged append, and the nodes stay down. */
function* rollBack(
  { first, timeline }: Datacenter,
  recovered: Goal,
  computers: readonly SimComputer[],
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
}

/** Starts the others once the survivor runs. A survivor that leads has stepped down by then. */
function* startBeside(
  { plan }: Datacenter,
  recovered: Goal,
  survivor: SimComputer,
  others: readonly SimComputer[],
): RecoverySteps {
  yield { idleMicros: 2000 * plan.options.electionTimeoutMaxMs };
  yield until(recovered, "the survivor is down", () => survivor.raft !== null);
  for (const computer of others) {
    release(computer);
    computer.hasOldVolume = false;
  }
}

/** Only the commit index that the survivor has kept through a clean restart holds the others back. */
function* reportAndLeave(
  datacenter: Datacenter,
  recovered: Goal,
  survivor: SimComputer,
  others: readonly SimComputer[],
): RecoverySteps {
  const { life } = survivor;
  datacenter.supervisor.stop(survivor, 0);
  yield until(recovered, "the survivor has not restarted", () => survivor.life > life);
  yield* startBeside(datacenter, recovered, survivor, others);
  yield connected(recovered, survivor, others);
  hold(survivor);
  yield { idleMicros: 2000 * AWAITED_LOG_TIMEOUTS * datacenter.plan.options.electionTimeoutMaxMs };
  release(survivor);
}

/** The wait for the log of a dead voter must end by itself. */
function* dieWithEntries(
  datacenter: Datacenter,
  recovered: Goal,
  voters: readonly SimComputer[],
): RecoverySteps {
  const leader = datacenter.first.find("leader");
  const others = voters.filter((each) => each !== leader);
  for (const computer of others) hold(computer);
  datacenter.first.workload.probe({ hasProducer: false });
  yield* startBeside(datacenter, recovered, leader, others);
  yield connected(recovered, leader, others);
  yield* electWithout(datacenter, leader, AWAITED_LOG_TIMEOUTS + ELECTION_TIMEOUTS);
}

/** The report of an instance must not hold up elections after that instance was replaced. */
function* replaceDiverged(
  datacenter: Datacenter,
  recovered: Goal,
  voters: readonly SimComputer[],
): RecoverySteps {
  const leader = datacenter.first.find("leader");
  const diverged = voters.find((each) => each !== leader) as SimComputer;
  const others = voters.filter((each) => each !== diverged);
  hold(diverged);
  diverged.overstatesCommits = true;
  release(diverged);
  diverged.overstatesCommits = false;
  yield { idleMicros: 1000 * datacenter.plan.options.electionTimeoutMaxMs };
  yield connected(recovered, diverged, others);
  // The leader may still count what this instance has confirmed.
  yield until(recovered, `the others lack entries of ${diverged.name}`, () =>
    others.every(({ raft }) => (raft?.durableIndex ?? 0) >= (diverged.raft?.durableIndex ?? 0)),
  );
  diverged.replaceDisk(new Map(), null, "process");
  diverged.maybeStart();
  const isLeading = () => leader.raft?.role === "leader";
  yield until(
    recovered,
    `${diverged.name} is no voter`,
    () => !isLeading() || diverged.raft?.isVoter === true,
  );
  // Without a leader nothing is replaced, so the operator restarts the others, as the manual says.
  if (!isLeading()) for (const computer of others) computer.crashFor("process", 0);
  else {
    yield recovered;
    yield* electWithout(datacenter, leader, ELECTION_TIMEOUTS);
  }
}

function* electWithout(
  { plan, first }: Datacenter,
  absent: SimComputer,
  timeouts: number,
): RecoverySteps {
  hold(absent);
  yield {
    property: "led-when-healed",
    missing: () =>
      first.find("leader").raft?.role === "leader"
        ? null
        : `no leader is elected without ${absent.name}`,
    boundMs: timeouts * plan.options.electionTimeoutMaxMs,
  };
  release(absent);
}

function until(recovered: Goal, otherwise: string, holds: () => boolean): Goal {
  return { ...recovered, missing: () => (holds() ? null : otherwise) };
}

/** The others have the peer's hello, and with it its report. */
function connected(recovered: Goal, { member }: SimComputer, others: readonly SimComputer[]): Goal {
  return until(recovered, `${member} is not connected`, () =>
    others.every(({ host }) =>
      host?.status().members.some(({ id, isUp }) => isUp && id === member),
    ),
  );
}

function hold(computer: SimComputer): void {
  computer.isHeld = true;
  computer.crashFor("process", 0);
}

function release(computer: SimComputer): void {
  computer.isHeld = false;
  computer.maybeStart();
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
