// What the workloads and the faults of a run share.

import { Ledger } from "./check/ledger.ts";
import { Pauses } from "./check/pauses.ts";
import type { View } from "./check/view.ts";
import { Phases } from "./clients/phases.ts";
import { Findings } from "./findings.ts";
import type { Setup } from "./options.ts";
import { Agents } from "./rig/agents.ts";
import { Cluster } from "./rig/cluster.ts";
import { Usage } from "./rig/usage.ts";

export interface World {
  readonly setup: Setup;
  readonly beganMs: number;
  readonly findings: Findings;
  readonly agents: Agents;
  readonly cluster: Cluster;
  readonly usage: Usage;
  readonly phases: Phases;
  readonly ledger: Ledger;
  readonly views: View[];
  /** The ids of the records that the consumer group has got. */
  readonly seenByGroup: Set<number>;
  readonly pauses: Pauses;
}

export function createWorld(setup: Setup): World {
  const findings = new Findings();
  const agents = new Agents(setup, findings);
  return {
    setup,
    beganMs: Date.now(),
    findings,
    agents,
    cluster: new Cluster(setup, agents, findings),
    usage: new Usage(),
    phases: new Phases(),
    ledger: new Ledger(),
    views: [],
    seenByGroup: new Set(),
    pauses: new Pauses(),
  };
}
