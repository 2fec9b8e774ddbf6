// The words for the faults of a plan. event-words.ts uses them for those that have no event of their own.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { listOf } from "../observe/format.ts";
import type { Computer, Stage } from "../observe/observer.ts";
import type { FaultTarget, Plan, PlannedFault } from "../plan/plan.ts";
import type { StoryEvent } from "./story-event.ts";

/** Null: it is no fault, or it only waits for its moment and is counted by what it causes. */
export const FAULT_WORDS: Readonly<Record<PlannedFault["kind"], string | null>> = {
  "address-reused": "an address taken over by another node",
  "at-offload-step": null,
  "bit-rot": null,
  clog: "messages held back",
  "cluster-copy": "a copy of the whole cluster",
  "copied-disk": "a node on a copy of another's disk",
  corruption: "corrupted messages",
  crash: null,
  "crash-at-moment": null,
  "damaged-object": "a damaged object in the store",
  "disk-error": null,
  "disk-filled": "a full disk",
  "disk-hang": "a hung disk",
  "disk-stall": "a stalled disk",
  forge: "a wrong entry with valid checksums",
  "frozen-wall": "a frozen clock",
  "gossip-cut": "blocked gossip",
  "half-close": "half-open connections",
  interrupt: null,
  "locked-objects": "a store that refuses deletions",
  "lose-file": "a lost file",
  "lost-write": null,
  mute: "connections that stay silent",
  "new-address": "a change of address",
  "older-image": null,
  "one-way": "a one-way partition",
  "pairs-cut": "a partial partition",
  partition: "a network partition",
  pause: "a frozen process",
  respite: null,
  restart: "a restart of several nodes",
  restore: "a restore from a backup",
  rollback: null,
  rule: "drops or delays of chosen messages",
  "shorten-retention": "a restart with shorter retention",
  "slow-disk": "a slow disk",
  "slow-reads": "slow disk reads",
  "slow-store": "a slow object store",
  stop: "a clean stop",
  "store-clock-step": "a step of the object store's clock",
  "store-outage": "an outage of the object store",
  storm: "a burst of message loss",
  unanswered: "connection attempts that hang",
  "wall-step": "a clock jump",
  unmounted: "a disk that is not mounted",
  wipe: null,
  "wrong-address": "a wrong address for a peer",
  "wrong-store": "wrong settings for the object store",
};

/** A story has the effects of these faults, so it need not name them. */
const HAS_OWN_EVENTS: ReadonlySet<PlannedFault["kind"]> = new Set([
  "partition",
  "one-way",
  "pairs-cut",
  "pause",
  "stop",
  "disk-hang",
  "lose-file",
  "forge",
  "restore",
  "copied-disk",
]);

const DISK_ERRORS = {
  full: ["full disk", "a full disk, on which writes fail"],
  read: ["disk errors", "a disk on which reads fail"],
  write: ["disk errors", "a disk on which writes fail"],
  sync: ["disk errors", "a disk on which fsyncs fail"],
  misread: ["disk errors", "a disk on which reads return wrong bytes"],
} as const;

const FINAL_FAULTS: Readonly<Record<NonNullable<Plan["finalFault"]>["kind"], string>> = {
  "old-volumes": "most disks go back to snapshots",
  "stopped-survivor": "most disks go back to snapshots, and the last voter stops",
  "dead-voter": "the leader dies with entries that no other voter has",
  "stale-report": "a follower reports commits that the cluster has lost",
  "slow-syncs": "the leader crashes while all fsyncs are slow",
};

export function tellFault(stage: Stage, fault: PlannedFault): StoryEvent[] {
  const [label, noun] = describeFault(fault);
  if (noun === null || HAS_OWN_EVENTS.has(fault.kind)) return [];
  const node = "node" in fault && fault.node !== null ? findNode(stage, fault.node) : null;
  const [words, ends] =
    node === null
      ? [`a fault begins: ${noun}`, `a fault ends: ${noun}`]
      : [`suffers ${noun}`, `no longer suffers ${noun}`];
  const at = findEnd(fault, stage.plan, stage.now);
  const end = at === null ? {} : { end: { at, words: ends } };
  return [{ kind: "fault", node, words, ...end, ...(label !== null && { label }) }];
}

/** The runs of other protocols and of real nodes have no plan. */
export function tellLastingFaults({ plan }: Partial<Stage>): StoryEvent[] {
  const faults = plan === undefined ? [] : listLastingFaults(plan);
  const words = `from the start, ${listOf(faults)}`;
  return faults.length === 0 ? [] : [{ kind: "note", node: null, words }];
}

export function tellFinalFaults({ plan }: Partial<Stage>): StoryEvent[] {
  const trials = [
    ...(plan?.finalFault === undefined ? [] : [FINAL_FAULTS[plan.finalFault.kind]]),
    ...(plan?.finalBlackout === true && plan.discovery === null ? ["all nodes lose power"] : []),
  ];
  const words = `a last trial is planned for after the recovery: ${trials.join("; ")}`;
  return trials.length === 0 ? [] : [{ kind: "note", node: null, words }];
}

/** The node that a plan means. "leader" is the one with the highest term in the first cluster. */
function findNode({ nodes, plan }: Stage, target: FaultTarget): Computer | null {
  if (target !== "leader") return nodes[target] ?? null;
  const leaders = nodes
    .slice(0, plan.nodes - (plan.second?.nodes ?? 0))
    .filter(({ raft }) => raft?.role === "leader");
  return leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0] ?? nodes[0] ?? null;
}

/** A short label for its node, if it has one, and the words for a sentence. */
function describeFault(fault: PlannedFault): readonly [label: string | null, words: string | null] {
  switch (fault.kind) {
    case "disk-error":
      return DISK_ERRORS[fault.error];
    case "slow-disk":
      return ["slow disk", `a slow disk, which takes ${fault.times} times as long`];
    case "disk-stall":
      return ["stalled disk", FAULT_WORDS[fault.kind]];
    case "disk-filled":
      return [
        null,
        `a disk that other programs fill up to its last ${plural(fault.roomBytes, "byte")}`,
      ];
    case "wall-step":
      return [null, `${FAULT_WORDS[fault.kind]} of ${fault.byMs} ms`];
    case "rule": {
      const how = fault.verdict === "drop" ? "drops" : `delays by ${fault.afterMs} ms`;
      const what = `${how} of ${fault.message === "any" ? "chosen" : fault.message} messages`;
      return [null, fault.verdict === "pass" ? null : what];
    }
    default:
      return [null, FAULT_WORDS[fault.kind]];
  }
}

/** When a fault that begins `now` ends; null if it has no duration. */
function findEnd(fault: PlannedFault, plan: Plan, now: number): number | null {
  if (!("forMs" in fault)) return null;
  const { healAtMs, calmAtMs = healAtMs } = plan;
  const limits = [calmAtMs * 1000, healAtMs * 1000].filter((limit) => limit > now);
  return Math.min(now + fault.forMs * 1000, ...limits);
}

function listLastingFaults({ network, disk, store, driftPpm, wallAheadMs }: Plan): string[] {
  const faults: [boolean, string][] = [
    [network.dropPerMille + network.clientDropPerMille > 0, "messages get lost"],
    [network.duplicatePerMille > 0, "messages arrive twice"],
    [network.reorderPerMille > 0, "messages overtake each other"],
    [disk.slowPerMille > 0, "some disk operations are slow"],
    [
      store !== undefined &&
        store.refusedPerMille +
          store.lostAnswerPerMille +
          store.latePerMille +
          store.shortReadPerMille >
          0,
      "requests to the object store fail",
    ],
    [disk.capacityBytes > 0, "the disks are small"],
    [[...driftPpm, ...wallAheadMs].some((error) => error !== 0), "clocks are wrong"],
  ];
  return faults.flatMap(([isThere, words]) => (isThere ? words : []));
}
