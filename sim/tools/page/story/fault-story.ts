// Tells the faults of a simulated run, apart from crashes, pauses and cut links, which the recorder
// also tells of other protocols.

import { plural } from "../../../../src/core/base/encoding/counts.ts";
import { listOf } from "../../../observe/format.ts";
import type { Computer, Observer, Stage } from "../../../observe/observer.ts";
import { FAULT_WORDS } from "../../../observe/summary.ts";
import type { FaultTarget, Plan, PlannedFault } from "../../../plan/plan.ts";
import type { Caption, Trouble } from "../timeline.ts";
import type { Teller } from "./teller.ts";

/** The story describes the effects of these faults, so it need not name them. */
const HAS_OWN_EVENTS =
  /^(partition|one-way|pairs-cut|pause|stop|disk-hang|lose-file|forge|restore)$/;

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

export class FaultStory implements Observer {
  readonly #teller: Teller;
  /** The sentences for the ends of faults. They may lie in the future. */
  readonly #ends: Caption[] = [];
  /** By place. */
  readonly #hangs = new Map<number, Trouble>();
  #stage: Stage | null = null;

  constructor(teller: Teller) {
    this.#teller = teller;
  }

  /** The ends of the faults that have ended by themselves. */
  get ends(): Caption[] {
    return this.#ends.filter(({ at }) => at <= (this.#stage?.now ?? 0));
  }

  attach(stage: Stage): void {
    this.#stage = stage;
    const lasting = listLastingFaults(stage.plan);
    if (lasting.length > 0) this.#teller.say(null, 1, `From the start, ${listOf(lasting)}.`);
  }

  mishapBegan(fault: PlannedFault): void {
    const [label, words] = describeFault(fault);
    if (this.#stage === null || words === null || HAS_OWN_EVENTS.test(fault.kind)) return;
    const node = "node" in fault && fault.node !== null ? this.#find(fault.node) : null;
    this.#teller.say(node, 2, node === null ? `A fault begins: ${words}.` : `suffers ${words}.`);
    const { now, plan } = this.#stage;
    const until = findEnd(fault, plan, now);
    if (until === now) return;
    if (label !== null) this.#teller.mark(node?.place ?? null, label).until = until;
    if (until === null || until === plan.healAtMs * 1000) return;
    const sentence =
      node === null ? `A fault ends: ${words}.` : `${node.name} no longer suffers ${words}.`;
    this.#ends.push({ at: until, node: node?.place ?? null, sentence, weight: 1 });
  }

  diskHung(node: Computer): void {
    this.#hangs.set(node.place, this.#teller.mark(node.place, "hung disk"));
    this.#teller.say(node, 2, "has a disk that hangs: it no longer completes its work.");
  }

  nodeStarted({ place }: Computer): void {
    this.#teller.unmark(this.#hangs.get(place));
  }

  bitsRotted(node: Computer, bits: number): void {
    const what = `has a disk on which ${plural(bits, "bit")} flipped. Checksums will show it.`;
    this.#teller.say(node, 2, what);
  }

  writeLost(node: Computer): void {
    this.#teller.say(node, 2, "has a disk that confirms a write and does not do it.");
  }

  diskTampered(node: Computer): void {
    this.#teller.say(node, 2, "has a disk that has lost a file, or a part of one.");
  }

  diskForgot(node: Computer, what: string): void {
    this.#teller.say(node, 2, `has a disk with a loss that it may not notice: ${what}.`);
  }

  entryForged(node: Computer, index: number): void {
    this.#teller.say(node, 2, `has a wrong entry ${index} on its disk, with valid checksums.`);
  }

  clusterRestored(node: Computer): void {
    this.#teller.say(node, 2, "starts a new cluster from a backup. The others get empty disks.");
  }

  excused(proof: string): void {
    this.#teller.say(null, 3, `The cluster does not have to recover: ${proof}.`);
  }

  healed(): void {
    const { finalFault, finalBlackout, discovery } = this.#stage?.plan ?? {};
    const trials = [
      ...(finalFault === undefined ? [] : [FINAL_FAULTS[finalFault.kind]]),
      ...(finalBlackout === true && discovery === null ? ["all nodes lose their power"] : []),
    ];
    if (trials.length > 0)
      this.#teller.say(
        null,
        1,
        `A last trial is planned for after the recovery: ${trials.join("; ")}.`,
      );
  }

  /** The node that a plan means. "leader" is the one with the highest term in the first cluster. */
  #find(target: FaultTarget): Computer | null {
    const { nodes, plan } = this.#stage as Stage;
    if (target !== "leader") return nodes[target] ?? null;
    const leaders = nodes
      .slice(0, plan.nodes - (plan.second?.nodes ?? 0))
      .filter(({ raft }) => raft?.role === "leader");
    return leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0] ?? nodes[0] ?? null;
  }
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

function listLastingFaults({ network, disk, driftPpm, wallAheadMs }: Plan): string[] {
  const faults: [boolean, string][] = [
    [network.dropPerMille + network.clientDropPerMille > 0, "messages get lost"],
    [network.duplicatePerMille > 0, "messages arrive twice"],
    [network.reorderPerMille > 0, "messages overtake each other"],
    [disk.slowPerMille > 0, "some disk operations are slow"],
    [disk.capacityBytes > 0, "the disks are small"],
    [[...driftPpm, ...wallAheadMs].some((error) => error !== 0), "clocks are wrong"],
  ];
  return faults.flatMap(([isThere, words]) => (isThere ? words : []));
}
