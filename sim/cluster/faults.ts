// Executes the faults of a plan: starts each at its time or moment, ends it, and heals everything
// at the end. How a crash or a partition works is up to the simulated computers and networks.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { CrashPoint } from "../../src/core/ports/crash-points.ts";
import { MomentDetector } from "../observe/moment-detector.ts";
import type { RunObservers } from "../observe/observers.ts";
import type { CrashMoment, FaultTarget, PlannedFault, PlannedOutsider } from "../plan/plan.ts";
import { ArmedCrashes } from "../world/armed-crashes.ts";
import { CommonFaults, isCommon } from "../world/common-faults.ts";
import type { SimNetwork } from "../world/sim-network.ts";
import type { Timeline } from "../world/timeline.ts";
import type { SimCluster } from "./cluster.ts";
import { startClusterCopy } from "./cluster-copy.ts";
import type { SimComputer } from "./computer.ts";
import { DiskFaults, type FaultParts } from "./disk-faults.ts";
import { beginStoreFault, type PlannedStoreFault, WrongStores } from "./store-faults.ts";

/** How long an operator needs to correct a wrong address. */
const CORRECTION_MICROS = 2_000_000;

/** Connections to this name are refused. */
const NO_COMPUTER = "nowhere" as NodeId;

/** A respite does not leave these out, because later rows or checks depend on them. */
const PAIRED: ReadonlySet<PlannedFault["kind"]> = new Set([
  "respite",
  "wall-step",
  "shorten-retention",
]);

type PlannedCrash = Planned<"crash">;

type PlannedMoment = Planned<"crash-at-moment">;

type Planned<Kind> = Extract<PlannedFault, { kind: Kind }>;

export class ClusterFaults {
  readonly #timeline: Timeline;
  readonly #network: SimNetwork;
  readonly #computers: readonly SimComputer[];
  readonly #first: SimCluster;
  readonly #observers: RunObservers;
  readonly #armed = new ArmedCrashes();
  /** Null if no fault waits for a moment. */
  #moments: MomentDetector | null = null;
  #awaited: { readonly planned: PlannedMoment; left: number }[] = [];
  /** The faults that can strike any program. */
  readonly #common: CommonFaults;
  readonly #parts: FaultParts;
  readonly #wrongStores: WrongStores;
  readonly disks: DiskFaults;
  #isHealed = false;

  constructor(parts: FaultParts) {
    const { timeline, network, observers } = parts;
    this.#parts = parts;
    this.#timeline = timeline;
    this.#network = network;
    this.#computers = parts.computers;
    this.#first = parts.first;
    this.#observers = observers;
    this.#common = new CommonFaults(
      timeline,
      network,
      this.#computers,
      (target) => this.find(target),
      {
        pathsCut: (...cut) => observers.notify("pathsCut", ...cut),
        pathsMended: (...cut) => observers.notify("pathsMended", ...cut),
      },
    );
    this.#wrongStores = new WrongStores(this.#computers);
    this.disks = new DiskFaults(parts, this.#common);
  }

  /** Puts all faults of the plan on the timeline. */
  arm(): void {
    const { plan } = this.#parts;
    if (plan.mishaps.some(({ kind }) => kind === "crash-at-moment"))
      this.#moments = new MomentDetector();
    for (const fault of plan.mishaps) {
      if (fault.atMs >= plan.healAtMs) continue;
      this.#timeline.at(fault.atMs * 1000, () => this.#begin(fault));
      if ("ageMs" in fault || fault.kind === "wipe")
        this.#parts.clusterOf(this.find(fault.node)).replacements.prepare(fault);
    }
  }

  /**
   * A disk operation is about to take effect, or just did. A planned crash may have waited for it.
   */
  effect(computer: SimComputer, operation: DiskOperation, edge: "before" | "after"): void {
    if (edge === "after") this.#parts.supervisor.watch(computer, operation.kind === "read-at");
    if (edge === "after")
      this.#reach(computer, this.#moments?.applied(computer, operation), "outside");
    const struck = this.#armed.due(computer, operation, edge);
    if (struck !== null) computer.crashFor(struck.how, struck.downMs);
  }

  /** A turn changed the state of Raft. A planned crash may have waited for that. */
  tookTurn(computer: SimComputer): void {
    this.disks.tookTurn(computer);
    this.#parts.clusterOf(computer).replacements.tookTurn(computer);
    this.#reach(computer, this.#moments?.afterTurn(computer), "outside");
  }

  /** A turn reached a crash point, and none of its outputs has been performed. */
  reachedCrashPoint(computer: SimComputer, point: CrashPoint): void {
    if (computer.host !== null) this.#reach(computer, point, "inside");
  }

  #reach(
    computer: SimComputer,
    moment: CrashMoment | null | undefined,
    seen: PlannedMoment["seen"],
  ): void {
    if (moment === null || moment === undefined) return;
    const waiting = this.#awaited.filter(({ planned }) => {
      return planned.moment === moment && planned.seen === seen;
    });
    for (const awaited of waiting) awaited.left--;
    const struck = waiting.find(({ left }) => left <= 0);
    if (struck === undefined) return;
    this.#awaited.splice(this.#awaited.indexOf(struck), 1);
    this.#observers.notify("momentStruck", computer, moment);
    computer.crashFor(struck.planned.how, struck.planned.downMs);
  }

  /** Ends the faults that last, and those that wait for their moment. */
  calm(): void {
    this.#armed.disarm();
    this.#awaited = [];
    this.#common.endAll();
  }

  /**
   * Ends all faults and starts all nodes that are down. Then the nodes in `outside` fail for good.
   */
  heal(outside: readonly PlannedOutsider[]): void {
    this.#isHealed = true;
    this.calm();
    this.disks.healed();
    for (const { replacements } of this.#parts.clusters) replacements.end();
    for (const computer of this.#computers) {
      computer.disk.losses.disarm();
      if (computer.isCopy) computer.takeAway();
      if (computer.maybeCorrect() && computer.host !== null) computer.crash("process");
      this.#parts.supervisor.restartIfDown(computer);
    }
    // "leader" means the current leader; after the first failure another node may lead.
    const failing = outside.map(({ node, how }) => ({ computer: this.find(node), how }));
    for (const { computer, how } of failing) {
      if (computer.isOutside) continue;
      if (this.#isNeeded(computer)) this.#observers.notify("nodeSpared", computer);
      else this.#leaveOutside(computer, how);
    }
    if (this.#computers.some(({ isDisputed }) => isDisputed)) this.disputed();
  }

  /** After healing, an operator corrects a wrong address whose conflict would last for ever. */
  disputed(): void {
    if (!this.#isHealed) return;
    // By then the nodes that healing has started have opened their logs.
    this.#timeline.after(CORRECTION_MICROS, () => {
      for (const computer of this.#computers) {
        if (computer.isOutside || !computer.maybeCorrectLasting(this.#computers)) continue;
        computer.crashFor("process", 0);
      }
    });
  }

  /**
   * Whether the other nodes are too few without it. Some of their disks may turn out to be damaged.
   */
  #isNeeded(computer: SimComputer): boolean {
    if (!this.isSound(computer)) return false;
    const { quorums } = this.#parts.clusterOf(computer);
    return !quorums.hasQuorum((other) => other !== computer && this.isSound(other));
  }

  /** Whether the computer is up and its disk is intact as far as an operator could know. */
  isSound(computer: SimComputer): boolean {
    const { isLost, isOutside, place } = computer;
    return !isLost && !isOutside && !this.#parts.clusterOf(computer).damage.isDamaged(place);
  }

  #leaveOutside(computer: SimComputer, how: PlannedOutsider["how"]): void {
    const others = this.#computers.filter((other) => other !== computer);
    computer.isOutside = true;
    this.#observers.notify("nodeLeftOutside", computer, how);
    if (how === "power") computer.crash("power");
    else if (how === "pause") computer.pause();
    else if (how === "disk-hang") computer.disk.hang("all");
    else if (how === "small-frames") this.#passOnlySmallFrames(computer);
    for (const { name } of others) {
      if (how === "cut" || how === "deaf") this.#network.cut(name, computer.name);
      if (how === "cut" || how === "silent") this.#network.cut(computer.name, name);
    }
  }

  #passOnlySmallFrames(computer: SimComputer): void {
    computer.passesOnlySmallFrames = true;
    const always = { afterMs: 0, skip: 0, count: null, faultMs: 0, healthMs: 0, atMs: 0, forMs: 0 };
    for (const message of ["append-request", "snapshot"] as const) {
      const rule = {
        kind: "rule",
        verdict: "drop",
        message,
        from: null,
        to: null,
        ...always,
      } as const;
      this.#network.rules.begin(rule, [computer.name], null, this.#parts.timeline.now);
      this.#network.rules.begin(rule, null, [computer.name], this.#parts.timeline.now);
    }
  }

  /** The computer that a plan means; "leader" is the leader of the first cluster. */
  find(target: FaultTarget): SimComputer {
    return this.#first.find(target);
  }

  /** Begins a fault that has waited for an event, after that event. A rule decides its frame, too. */
  beginSoon(fault: PlannedFault, afterMs = 0): void {
    if (fault.kind === "rule") this.#begin(fault);
    else this.#timeline.after(afterMs * 1000, () => this.#begin(fault));
  }

  #begin(fault: PlannedFault): void {
    if (this.#isHealed || (!PAIRED.has(fault.kind) && this.#first.isResting())) return;
    this.#observers.notify("mishapBegan", fault);
    if (isCommon(fault)) {
      this.#common.begin(fault);
      return;
    }
    switch (fault.kind) {
      case "crash":
        this.#beginCrash(fault);
        return;
      case "crash-at-moment":
        this.#awaited.push({ planned: fault, left: fault.nth });
        return;
      case "interrupt":
      case "at-offload-step":
        // Observers wait for the request or the step, and call `beginSoon`.
        return;
      case "wrong-store": {
        const only = fault.node === null ? null : this.find(fault.node);
        this.#common.endLater(fault, this.#wrongStores.begin(fault, only));
        return;
      }
      case "cluster-copy":
        this.#common.endLater(fault, startClusterCopy(this.#parts, fault));
        return;
      case "store-outage":
      case "locked-objects":
      case "slow-store":
      case "store-clock-step":
      case "damaged-object":
        this.#beginInStore(fault);
        return;
      case "respite":
        this.#first.rest(fault.isGuided);
        return;
      case "stop":
        this.#parts.supervisor.stop(this.find(fault.node), fault.downMs);
        return;
      case "gossip-cut":
        this.#cutGossip(fault);
        return;
      case "shorten-retention":
        this.#shortenRetention(fault);
        return;
      case "wrong-address":
        this.#setWrongAddress(fault);
        return;
      case "new-address":
        this.#move(fault);
        return;
      case "address-reused":
        this.#reuseAddress(fault);
        return;
      case "copied-disk":
        this.#copyDisk(fault);
        return;
      case "restore": {
        const log = this.#parts.clusterOf(this.find(fault.node)).replacements.restore(fault);
        if (log !== null) this.#wrongStores.restored(log.objects?.objects ?? []);
        return;
      }
      case "restart":
        for (const { replacements } of this.#parts.clusters) replacements.beginRestart(fault);
        return;
      case "wipe":
      case "rollback":
      case "older-image":
        this.#parts
          .clusterOf(this.find(fault.node))
          .replacements.begin(fault, this.find(fault.node));
        return;
      default:
        this.disks.begin(fault, this.find(fault.node));
    }
  }

  #beginInStore(fault: PlannedStoreFault | Planned<"store-clock-step">): void {
    const { store } = this.#parts;
    const node = "node" in fault && fault.node !== null ? this.find(fault.node).name : null;
    if (store === null) return;
    if (fault.kind === "store-clock-step") store.aheadMs += fault.byMs;
    else this.#common.endLater(fault, beginStoreFault(store, fault, node));
  }

  #beginCrash({ node, how, effect, downMs }: PlannedCrash): void {
    const computer = this.find(node);
    if (effect === null) computer.crashFor(how, downMs);
    else this.#armed.arm({ place: computer.place, how, downMs, effect });
  }

  #shortenRetention({ node, retentionMs, downMs }: Planned<"shorten-retention">): void {
    const computer = this.find(node);
    if (computer.isLost || computer.isOutside) return;
    computer.retentionMs = retentionMs;
    if (computer.host !== null) computer.crash("process");
    computer.startAfter(downMs);
  }

  #copyDisk({ node, of, settings, downMs }: Planned<"copied-disk">): void {
    const computer = this.find(node);
    computer.copyDisk(this.find(of), settings);
    computer.startAfter(downMs);
  }

  #setWrongAddress({ node, toward, as, downMs }: Planned<"wrong-address">): void {
    const computer = this.find(node);
    const { member } = this.find(as ?? toward);
    computer.setWrongAddress({ as: member, toward: this.find(toward) });
    computer.crashFor("process", downMs);
  }

  #move({ node, downMs, isOldGone }: Planned<"new-address">): void {
    const computer = this.find(node);
    if (isOldGone === true) this.#network.reuse(computer.address, NO_COMPUTER);
    computer.address = `moved-${computer.address}`;
    computer.crashFor("process", downMs);
  }

  #reuseAddress(fault: Planned<"address-reused">): void {
    const [computer, other] = [this.find(fault.node), this.find(fault.by)];
    computer.crashFor("power", fault.forMs);
    this.#common.endLater(fault, this.#network.reuse(computer.address, other.name));
  }

  #cutGossip(fault: Planned<"gossip-cut">): void {
    const computer = this.find(fault.node);
    computer.isGossipCut = true;
    this.#common.endLater(fault, () => {
      computer.isGossipCut = false;
    });
  }
}
