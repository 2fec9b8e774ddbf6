// What a cluster must achieve once all faults are over, in order, and how long each step may take.

import { crashKnownWithinMs } from "../../src/api/gossip-host/membership-api.ts";
import type { SimCluster } from "./cluster.ts";
import type { Datacenter } from "./datacenter.ts";
import { strikeFinalFault } from "./final-faults.ts";
import type { Goal, RecoverySteps } from "./goal.ts";

/** Long enough for another change of leader. */
const ELECTION_TIMEOUTS = 4;
/** For the requests of an operator, apart from those that name an absent node. */
const FINAL_CHANGES_MS = 20_000;
/** Such a request is sent twice, and each time the leader waits five seconds for the node. */
const ABSENT_STEP_MS = 2 * 5000;
/** Long enough to distinguish the steady cost of gossip from the last rumors. */
const GOSSIP_IDLE_MS = 10_000;

export function* recoverySteps(datacenter: Datacenter): RecoverySteps {
  const { plan, clusters, observers } = datacenter;
  const electionsMs = ELECTION_TIMEOUTS * plan.options.electionTimeoutMaxMs;
  const goal = (
    property: string,
    missing: (cluster: SimCluster) => string | null,
    boundMs = plan.settleMs,
  ): Goal => ({ property, missing: () => datacenter.firstOf(missing), boundMs });
  const recovered = goal("recovers-after-healing", (cluster) => cluster.unrecovered());

  if (plan.recoversIdle === true) {
    // A leader cannot tell that its own links drop entries until a majority misses one.
    yield goal(recovered.property, (cluster) => {
      const { raft, passesOnlySmallFrames } = cluster.find("leader");
      const isIdle = raft?.role === "leader" && raft.commitIndex === raft.lastIndex;
      return passesOnlySmallFrames && isIdle ? null : cluster.unrecovered();
    });
    for (const { workload } of clusters) workload.probe();
  }
  yield recovered;
  yield* strikeFinalFault(datacenter, recovered);

  if (plan.discovery !== null) {
    yield goal("crash-known-to-all", (each) => each.findFalselyAlive(), crashKnownMs(datacenter));
    yield goal("gossip-agrees-after-healing", (cluster) => cluster.findUnawareMember());
  } else if (plan.finalBlackout) {
    datacenter.cutPower();
    yield recovered;
  }
  if (plan.finalChanges !== undefined) yield* [membersChanged(datacenter), recovered];

  const audits = new Map(clusters.map((cluster) => [cluster, cluster.audit()]));
  yield goal("readable-after-healing", (cluster) => audits.get(cluster)?.() ?? null);
  // Reading detects corrupt entries. If the leader has some, another node has to take over.
  yield recovered;

  // Every member answers a linearizable read, without another commit that could wake it.
  const tails = new Map(clusters.map((cluster) => [cluster, cluster.readTails(electionsMs)]));
  const unanswered = (cluster: SimCluster) => {
    const name = tails.get(cluster)?.() ?? null;
    return name === null ? null : `${name} has not answered a linearizable read`;
  };
  yield goal("latest-after-healing", unanswered, electionsMs);

  if (plan.endsAfterAudit === true) return;
  observers.notify("recovered");
  yield { idleMicros: 1000 * (plan.discovery === null ? electionsMs : GOSSIP_IDLE_MS) };
  yield outcomesReached(datacenter, recovered);
}

/** The formula that the documentation gives, for the slowest clock of the plan. */
function crashKnownMs({ plan }: Datacenter): number {
  const driftPpm = Math.max(0, ...plan.driftPpm.map(Math.abs));
  return Math.ceil(crashKnownWithinMs("local", plan.nodes) * (1e6 / (1e6 - driftPpm)));
}

function membersChanged({ plan, first }: Datacenter): Goal {
  const absent = plan.finalChanges?.walk?.steps.filter(({ kind }) => kind === "absent") ?? [];
  const boundMs = FINAL_CHANGES_MS + absent.length * ABSENT_STEP_MS;
  return { property: "changes-after-healing", missing: first.changeMembers(), boundMs };
}

/** Retention may still trim the log, and all members have to commit that, too. */
function outcomesReached({ observers }: Datacenter, recovered: Goal): Goal {
  const missing = (): string | null => {
    const unrecovered = recovered.missing();
    const outstanding = unrecovered === null ? observers.outstanding() : null;
    goal.property = (outstanding ?? recovered).property;
    return outstanding?.facts.join(", but ") ?? unrecovered;
  };
  const goal = { ...recovered, missing };
  return goal;
}
