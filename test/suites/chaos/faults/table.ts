// All faults, by their row in the table of pauses.

import type { Workload } from "../check/pauses.ts";
import { backUpAndRead } from "./backup.ts";
import * as disks from "./disks.ts";
import type { Inject } from "./fault.ts";
import * as files from "./files.ts";
import * as network from "./network.ts";
import * as processes from "./processes.ts";
import { quiet, quietCrash } from "./quiet.ts";
import * as upgrade from "./upgrade.ts";

interface Entry {
  readonly name: string;
  /** `--only` takes it like a name. The steps of an upgrade are never drawn. */
  readonly kind: "processes" | "network" | "disks" | "quiet" | "upgrade";
  readonly inject: Inject;
  /** One node cannot have this fault, or cannot recover from it by itself. */
  readonly needsPeers?: true;
  /** It gives no reason for an election. */
  readonly isHarmless?: true;
  /** This workload must stand still, so the table leaves it out. */
  readonly stalls?: Workload;
}

export interface Fault extends Entry {
  readonly row: string;
}

type Traits = Pick<Entry, "needsPeers" | "isHarmless" | "stalls">;

const PEERS: Traits = { needsPeers: true };
const HARMLESS: Traits = { isHarmless: true };

function fault(name: string, kind: Entry["kind"], inject: Inject, traits: Traits = {}): Entry {
  return { name, kind, inject, ...traits };
}

const TABLE: Readonly<Record<string, readonly Entry[]>> = {
  "a restart, a transfer, a backup, or a recreated topic": [
    fault("restart", "processes", processes.restart),
    fault("transfer", "processes", processes.transfer, PEERS),
    fault("backup", "processes", (turn) => backUpAndRead(turn, turn.node), HARMLESS),
    fault("recreate-topic", "processes", processes.recreateTopic, HARMLESS),
  ],
  "writes resume after a quiet phase": [
    fault("quiet", "quiet", quiet, HARMLESS),
    fault("quiet-crash", "quiet", quietCrash),
  ],
  "`kill -9` of one member": [
    fault("kill-one", "processes", processes.killOne, PEERS),
    fault("kill-leader", "processes", processes.killLeader, PEERS),
    fault("long-down", "processes", processes.longDown, PEERS),
  ],
  "a member is wiped, added again, or damaged": [
    fault("wipe", "processes", processes.wipe, PEERS),
    fault("remove-and-add", "processes", processes.removeAndAdd, PEERS),
    fault("delete-file", "processes", files.deleteFile, PEERS),
    fault("corrupt-file", "processes", files.corruptFile, PEERS),
    fault("flip-bit", "processes", files.flipBit, PEERS),
  ],
  "a follower is cut off, or its disk hangs": [
    fault("isolate-follower", "network", network.isolateFollower, PEERS),
    fault("bridge", "network", network.bridge, PEERS),
    fault("hung-follower", "disks", disks.hungFollower, PEERS),
  ],
  "a follower is unplugged": [fault("unplug-follower", "network", network.unplugFollower, PEERS)],
  "packets are lost, or the leader's disk is slow": [
    fault("packet-loss", "network", network.packetLoss),
    fault("slow-disk", "disks", disks.slowDisk),
  ],
  "the object store is away (without offloaded reads)": [
    fault("store-away", "processes", processes.storeAway, { stalls: "cold" }),
  ],
  "the leader's disk hangs": [fault("hung-leader", "disks", disks.hungLeader)],
  "a member is paused": [fault("pause", "processes", processes.pause)],
  "the leader loses its peers, in one or both directions": [
    fault("isolate-leader", "network", network.isolateLeader, PEERS),
    fault("deaf-leader", "network", network.deafLeader, PEERS),
    fault("mute-leader", "network", network.muteLeader, PEERS),
    fault("closed-port", "network", network.closedPort, PEERS),
    fault("flapping", "network", network.flapping, PEERS),
  ],
  "all members are killed, or lose power": [
    fault("kill-all", "processes", processes.killAll),
    fault("power-all", "disks", disks.powerAll),
    fault("power-hung-all", "disks", disks.powerHungAll),
  ],
  "a power cut during a partition": [
    fault("power-witness", "disks", disks.powerWitness, PEERS),
    fault("power-hung-witness", "disks", disks.powerHungWitness, PEERS),
  ],
  "all are killed during a partition and a removal": [
    fault("remove-while-cut", "network", network.removeWhileCut, PEERS),
  ],
  "the leader is unplugged": [fault("unplug-leader", "network", network.unplugLeader, PEERS)],
  "half of the connections fall silent": [fault("black-hole", "network", network.blackHole)],
  "only clients cannot reach the leader": [
    fault("cut-clients", "network", network.cutClients),
    fault("lose-answers", "network", network.loseAnswers),
  ],
  "no member reaches another": [fault("isolate-all", "network", network.isolateAll, PEERS)],
  "a step of an upgrade, or back": [
    fault("upgrade-one", "upgrade", upgrade.upgradeOne, PEERS),
    fault("downgrade-one", "upgrade", upgrade.downgradeOne, PEERS),
    fault("upgrade-all", "upgrade", upgrade.upgradeAll),
    fault("downgrade-all", "upgrade", upgrade.downgradeAll),
    fault("finish-too-early", "upgrade", upgrade.finishTooEarly, PEERS),
    fault("finish-upgrade", "upgrade", upgrade.finishUpgrade),
    fault("downgrade-after-finish", "upgrade", upgrade.downgradeAfterFinish),
  ],
};

export const ROWS: readonly string[] = Object.keys(TABLE);

export const FAULTS: readonly Fault[] = Object.entries(TABLE).flatMap(([row, entries]) =>
  entries.map((entry) => ({ ...entry, row })),
);

/** A run with `--upgrade-from` begins with these. */
export const UPGRADE: readonly string[] = [
  ...["upgrade-one", "finish-too-early", "recreate-topic", "downgrade-one"],
  ...["upgrade-all", "kill-leader", "wipe", "downgrade-all"],
  ...["upgrade-all", "finish-upgrade", "quiet", "downgrade-after-finish"],
];
