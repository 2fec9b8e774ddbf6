// Executes the mishaps of a plan: starts each at its time or moment, ends it, and heals everything
// at the end. How a crash or a partition works is up to the simulated computers and networks.

import type { DiskOperation } from "../../src/base/disk.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { INDEX_SLOT_BYTES } from "../../src/log/index-file.ts";
import { reserveBytesOf } from "../../src/node/reserve.ts";
import type { CrashPoint } from "../../src/ports/crash-points.ts";
import { MomentDetector } from "../observe/moment-detector.ts";
import type { Observers } from "../observe/observers.ts";
import type { Moment, Plan, PlannedMishap, PlannedOutsider, Target } from "../plan/plan.ts";
import { ArmedCrashes } from "../world/armed-crashes.ts";
import { CommonMishaps, isCommon } from "../world/common-mishaps.ts";
import type { CrashKind } from "../world/disk-view.ts";
import type { PlaceOfRot } from "../world/sim-disk.ts";
import type { SimNetwork } from "../world/sim-network.ts";
import type { Timeline } from "../world/timeline.ts";
import { isVitalFile } from "./bit-rot.ts";
import type { SimCluster } from "./cluster.ts";
import type { SimComputer } from "./computer.ts";
import type { DiskDamage } from "./disk-damage.ts";
import { forgeryFor } from "./forgery.ts";
import type { Losses } from "./losses.ts";
import { fileOf, lostStoreIn } from "./named-files.ts";
import { Replacements } from "./replacements.ts";
import { describeSilentLoss, findSilentLoss, type SilentLoss } from "./silent-loss.ts";
import type { Supervisor } from "./supervisor.ts";

/** Many entries are committed, and half of the bytes of an entry are its header. */
const PLACES_TRIED = 40;

/** How long an operator needs to correct a wrong address. */
const CORRECTION_MICROS = 2_000_000;

/** Connections to this name are refused. */
const NO_COMPUTER = "nowhere" as NodeId;

/** A respite does not leave these out, because later rows or checks depend on them. */
const PAIRED: ReadonlySet<PlannedMishap["kind"]> = new Set([
  "respite",
  "wall-step",
  "shorten-retention",
]);

type PlannedCrash = Extract<PlannedMishap, { kind: "crash" }>;

type PlannedMoment = Extract<PlannedMishap, { kind: "crash-at-moment" }>;

type DiskMishap = Extract<
  PlannedMishap,
  { kind: "disk-error" | "bit-rot" | "disk-hang" | "disk-stall" | "slow-reads" | "lost-write" }
>;

type Mistake = Extract<
  PlannedMishap,
  {
    kind:
      | "restart"
      | "restore"
      | "copied-disk"
      | "address-reused"
      | "wrong-address"
      | "new-address";
  }
>;

type FileMishap = Extract<PlannedMishap, { kind: "lose-file" | "shorten-retention" }>;

/** The disks of one cluster, and how much of them may be lost. */
interface ClusterDisks {
  readonly cluster: SimCluster;
  readonly damage: DiskDamage;
  readonly replacements: Replacements;
}

export class Mishaps {
  readonly #timeline: Timeline;
  readonly #network: SimNetwork;
  readonly #computers: readonly SimComputer[];
  readonly #first: SimCluster;
  readonly #observers: Observers;
  readonly #armed = new ArmedCrashes();
  /** Null if no mishap waits for a moment. */
  #moments: MomentDetector | null = null;
  #awaited: { readonly planned: PlannedMoment; left: number }[] = [];
  /** The mishaps that can strike any program. */
  readonly #common: CommonMishaps;
  readonly #supervisor: Supervisor;
  readonly #losses: Losses;
  /** Nodes that are recovering lost entries. */
  readonly #recovering = new Set<SimComputer>();
  readonly #disks: readonly ClusterDisks[];
  #leastDiskBytes = 0;
  #isHealed = false;

  constructor(
    timeline: Timeline,
    network: SimNetwork,
    clusters: readonly SimCluster[],
    observers: Observers,
    supervisor: Supervisor,
    losses: Losses,
    isBounded: boolean,
  ) {
    this.#timeline = timeline;
    this.#network = network;
    this.#computers = clusters.flatMap(({ computers }) => computers);
    this.#first = clusters[0] as SimCluster;
    this.#observers = observers;
    this.#common = new CommonMishaps(
      timeline,
      network,
      this.#computers,
      (target) => this.find(target),
      {
        pathsCut: (...cut) => observers.notify("pathsCut", ...cut),
        pathsMended: (...cut) => observers.notify("pathsMended", ...cut),
      },
    );
    this.#supervisor = supervisor;
    this.#losses = losses;
    this.#disks = clusters.map((cluster) => {
      const { computers, quorums, damage } = cluster;
      const canSpareDisks = (without: readonly SimComputer[]) => cluster.canSpareDisks(without);
      const parts = { timeline, computers, damage, quorums, isBounded, observers };
      const replacements = new Replacements({ ...parts, canSpareDisks });
      return { cluster, damage, replacements };
    });
  }

  /** Puts all mishaps of the plan on the timeline. */
  arm(plan: Plan): void {
    if (plan.mishaps.some(({ kind }) => kind === "crash-at-moment"))
      this.#moments = new MomentDetector();
    this.#leastDiskBytes = leastDiskBytes(plan.options);
    for (const mishap of plan.mishaps) {
      if (mishap.atMs >= plan.healAtMs) continue;
      this.#timeline.at(mishap.atMs * 1000, () => this.#begin(mishap));
      if ("ageMs" in mishap || mishap.kind === "wipe")
        this.#disksOf(this.find(mishap.node)).replacements.prepare(mishap);
    }
    for (const computer of this.#computers)
      computer.disk.losses.mayLose = (how) => {
        if (!this.#disksOf(computer).damage.maybeLose(computer.place)) return false;
        this.#observers.notify("writeLost", computer, how);
        return true;
      };
  }

  /**
   * A disk operation is about to take effect, or just did. A planned crash may have waited for it.
   */
  effect(computer: SimComputer, operation: DiskOperation, edge: "before" | "after"): void {
    if (edge === "after") this.#supervisor.watch(computer);
    if (edge === "after")
      this.#reach(computer, this.#moments?.applied(computer, operation), "outside");
    const struck = this.#armed.due(computer, operation, edge);
    if (struck !== null) this.#crash(computer, struck.how, struck.downMs);
  }

  /** A turn changed the state of Raft. A planned crash may have waited for that. */
  tookTurn(computer: SimComputer): void {
    this.#maybeRecovered(computer);
    this.#disksOf(computer).replacements.tookTurn(computer);
    this.#reach(computer, this.#moments?.afterTurn(computer), "outside");
  }

  /**
   * A node that has recovered its lost entries has an intact copy again, unless its disk has other
   * damage.
   */
  #maybeRecovered(computer: SimComputer): void {
    const { raft } = computer;
    if (raft?.isMending === true || raft?.isHoled === true) this.#recovering.add(computer);
    else if (raft !== null && this.#recovering.delete(computer) && !computer.disk.isDamaged)
      this.#disksOf(computer).damage.restored(computer.place);
  }

  /** A turn reached a crash point, and none of its outputs has been performed. */
  reachedCrashPoint(computer: SimComputer, point: CrashPoint): void {
    if (computer.host !== null) this.#reach(computer, point, "inside");
  }

  #reach(
    computer: SimComputer,
    moment: Moment | null | undefined,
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
    this.#crash(computer, struck.planned.how, struck.planned.downMs);
  }

  /**
   * Called before a node starts. Only now is it known whether damage has hit the disk's last writes.
   * If the plan does not allow that loss, the damage is taken back. The node starts in any case.
   */
  judgeDisk(computer: SimComputer): void {
    const { disk } = computer;
    const loss = silentLossOf(computer);
    if (loss !== null && !this.#maybeLoseSilently(computer, loss)) disk.undoDamage(loss.positions);
    if (disk.acceptNames()) this.#observers.notify("diskTampered", computer);
  }

  #maybeLoseSilently(computer: SimComputer, loss: SilentLoss): boolean {
    const { cluster, damage } = this.#disksOf(computer);
    if (!damage.allows(computer, loss) || !cluster.canSpareDisks([computer])) return false;
    this.#losses.lostSilently(computer, loss);
    this.#observers.notify("diskForgot", computer, describeSilentLoss(loss));
    return true;
  }

  /** Ends the mishaps that last, and those that wait for their moment. */
  calm(): void {
    this.#armed.disarm();
    this.#awaited = [];
    this.#common.endAll();
  }

  /**
   * Ends all mishaps and starts all nodes that are down. Then the nodes in `outside` fail for good.
   */
  heal(outside: readonly PlannedOutsider[]): void {
    this.#isHealed = true;
    this.calm();
    for (const { replacements } of this.#disks) replacements.end();
    for (const computer of this.#computers) {
      computer.disk.losses.disarm();
      if (computer.isCopy) this.#takeAway(computer);
      if (computer.maybeCorrect() && computer.host !== null) computer.crash("process");
      this.#supervisor.restartIfDown(computer);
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

  #fill({ node, roomBytes, freedAfterMs }: Extract<PlannedMishap, { kind: "disk-filled" }>): void {
    const { disk } = this.find(node);
    disk.fill(roomBytes, this.#leastDiskBytes);
    if (freedAfterMs === undefined) return;
    this.#timeline.after(freedAfterMs * 1000, () => disk.free());
  }

  /** After healing, an operator corrects a wrong address whose conflict would last for ever. */
  disputed(): void {
    if (!this.#isHealed) return;
    // By then the nodes that healing has started have opened their logs.
    this.#timeline.after(CORRECTION_MICROS, () => {
      for (const computer of this.#computers) {
        if (computer.isOutside || !computer.maybeCorrectLasting(this.#computers)) continue;
        this.#crash(computer, "process", 0);
      }
    });
  }

  #takeAway(computer: SimComputer): void {
    if (computer.host !== null) computer.crash("power");
    computer.lose();
  }

  /**
   * Whether the other nodes are too few without it. Some of their disks may turn out to be damaged.
   */
  #isNeeded(computer: SimComputer): boolean {
    if (!this.isSound(computer)) return false;
    const { quorums } = this.#disksOf(computer).cluster;
    return !quorums.hasQuorum((other) => other !== computer && this.isSound(other));
  }

  /** Whether the computer is up and its disk is intact as far as an operator could know. */
  isSound(computer: SimComputer): boolean {
    const { isLost, isOutside, place } = computer;
    return !isLost && !isOutside && !this.#disksOf(computer).damage.isDamaged(place);
  }

  #disksOf(computer: SimComputer): ClusterDisks {
    const found = this.#disks.find(({ cluster }) => cluster.computers.includes(computer));
    return found ?? (this.#disks[0] as ClusterDisks);
  }

  #leaveOutside(computer: SimComputer, how: PlannedOutsider["how"]): void {
    const others = this.#computers.filter((other) => other !== computer);
    computer.isOutside = true;
    this.#observers.notify("nodeLeftOutside", computer, how);
    if (how === "power") computer.crash("power");
    else if (how === "pause") computer.pause();
    else if (how === "disk-hang") computer.disk.hang("all");
    for (const { name } of others) {
      if (how === "cut" || how === "deaf") this.#network.cut(name, computer.name);
      if (how === "cut" || how === "silent") this.#network.cut(computer.name, name);
    }
  }

  /** The computer that a plan means; "leader" is the leader of the first cluster. */
  find(target: Target): SimComputer {
    return this.#first.find(target);
  }

  /** Begins a mishap that has waited for an event, after that event. */
  beginSoon(mishap: PlannedMishap): void {
    this.#timeline.after(0, () => this.#begin(mishap));
  }

  #begin(mishap: PlannedMishap): void {
    if (this.#isHealed || (!PAIRED.has(mishap.kind) && this.#first.isResting())) return;
    this.#observers.notify("mishapBegan", mishap);
    if (isCommon(mishap)) {
      this.#common.begin(mishap);
      return;
    }
    switch (mishap.kind) {
      case "crash":
        this.#beginCrash(mishap);
        return;
      case "crash-at-moment":
        this.#awaited.push({ planned: mishap, left: mishap.nth });
        return;
      case "interrupt":
        // Interruptions observes the requests, and calls `beginSoon`.
        return;
      case "respite":
        this.#first.rest(mishap.isGuided);
        return;
      case "stop":
        this.#supervisor.stop(this.find(mishap.node), mishap.downMs);
        return;
      case "disk-error":
      case "bit-rot":
      case "disk-hang":
      case "disk-stall":
      case "slow-reads":
      case "lost-write":
        this.#worsenDisk(mishap);
        return;
      case "gossip-cut":
        this.#cutGossip(mishap);
        return;
      case "forge":
        this.#forge(mishap);
        return;
      case "disk-filled":
        this.#fill(mishap);
        return;
      case "lose-file":
      case "shorten-retention":
        this.#beginFileMishap(mishap);
        return;
      case "restart":
      case "restore":
      case "copied-disk":
      case "address-reused":
      case "wrong-address":
      case "new-address":
        this.#mistake(mishap);
        return;
      case "wipe":
      case "rollback":
      case "older-image":
        this.#disksOf(this.find(mishap.node)).replacements.begin(mishap, this.find(mishap.node));
    }
  }

  #beginCrash({ node, how, effect, downMs }: PlannedCrash): void {
    const computer = this.find(node);
    if (effect === null) this.#crash(computer, how, downMs);
    else this.#armed.arm({ place: computer.place, how, downMs, effect });
  }

  /** Mistakes of operators, including those that they cannot notice. */
  #mistake(mishap: Mistake): void {
    if (mishap.kind === "wrong-address") this.#setWrongAddress(mishap);
    else if (mishap.kind === "new-address") this.#move(mishap);
    else if (mishap.kind === "address-reused") this.#reuseAddress(mishap);
    else if (mishap.kind === "copied-disk") this.#copyDisk(mishap);
    else if (mishap.kind === "restore")
      this.#disksOf(this.find(mishap.node)).replacements.restore(mishap);
    else for (const { replacements } of this.#disks) replacements.beginRestart(mishap);
  }

  #copyDisk({ node, of, settings, downMs }: Extract<PlannedMishap, { kind: "copied-disk" }>): void {
    const computer = this.find(node);
    computer.copyDisk(this.find(of), settings);
    this.#timeline.after(downMs * 1000, () => computer.maybeStart());
  }

  #setWrongAddress({
    node,
    toward,
    as,
    downMs,
  }: Extract<PlannedMishap, { kind: "wrong-address" }>): void {
    const computer = this.find(node);
    const { member } = this.find(as ?? toward);
    computer.setWrongAddress({ as: member, toward: this.find(toward) });
    this.#crash(computer, "process", downMs);
  }

  #move({ node, downMs, isOldGone }: Extract<PlannedMishap, { kind: "new-address" }>): void {
    const computer = this.find(node);
    if (isOldGone === true) this.#network.reuse(computer.address, NO_COMPUTER);
    computer.address = `moved-${computer.address}`;
    this.#crash(computer, "process", downMs);
  }

  #reuseAddress(mishap: Extract<PlannedMishap, { kind: "address-reused" }>): void {
    const [computer, other] = [this.find(mishap.node), this.find(mishap.by)];
    this.#crash(computer, "power", mishap.forMs);
    this.#common.endLater(mishap, this.#network.reuse(computer.address, other.name));
  }

  #cutGossip(mishap: Extract<PlannedMishap, { kind: "gossip-cut" }>): void {
    const computer = this.find(mishap.node);
    computer.isGossipCut = true;
    this.#common.endLater(mishap, () => {
      computer.isGossipCut = false;
    });
  }

  #rot({ node, file, bits }: Extract<PlannedMishap, { kind: "bit-rot" }>): void {
    const computer = this.find(node);
    const { disk, place } = computer;
    const { damage } = this.#disksOf(computer);
    const mayDamage = () => damage.maybeLose(place);
    const flipped =
      file === "uncommitted" || file === "records" || file === "topic-records"
        ? rotBodies(computer, file, bits, mayDamage)
        : file === "last-header"
          ? rotLastHeaders(computer, bits, mayDamage)
          : disk.rot(file, bits, mayDamage);
    if (flipped === 0) return;
    this.#observers.notify("bitsRotted", computer, flipped);
    // A node that is opening its log may not have read these bytes yet, so it would miss the damage
    // like one that starts later. After a crash it is judged like that one. The log's state counts,
    // because a node that is asked to stop still opens its log to the end.
    const state = computer.host?.log().state;
    const isOpening = state === "new" || state === "opening";
    if (isOpening && silentLossOf(computer) !== null) this.#crash(computer, "process", 0);
  }

  #forge(mishap: Extract<PlannedMishap, { kind: "forge" }>): void {
    const computer = this.find(mishap.node);
    const forgery = forgeryFor(computer, this.#computers);
    if (forgery === null || !this.#disksOf(computer).damage.maybeLose(computer.place)) return;
    computer.crash("power");
    computer.disk.forge(forgery.file, forgery.position, forgery.frame);
    this.#observers.notify("entryForged", computer, forgery.index);
    computer.maybeStart();
    this.#common.endLater(mishap, () => {
      computer.lose();
      this.#takeAway(computer);
    });
  }

  /** An operator changes a file or a setting of a node, and restarts it. */
  #beginFileMishap(mishap: FileMishap): void {
    const computer = this.find(mishap.node);
    if (computer.isLost || computer.isOutside) return;
    if (mishap.kind === "lose-file") this.#loseFile(mishap, computer);
    else {
      computer.retentionMs = mishap.retentionMs;
      if (computer.host !== null) computer.crash("process");
    }
    this.#timeline.after(mishap.downMs * 1000, () => computer.maybeStart());
  }

  #loseFile(
    { file: which, how }: Extract<FileMishap, { kind: "lose-file" }>,
    computer: SimComputer,
  ): void {
    if (computer.host !== null) computer.crash("process");
    this.judgeDisk(computer);
    const image = computer.disk.writtenImage();
    const file = fileOf(which, [...image.keys()].sort());
    const bytes = file === null ? undefined : image.get(file);
    if (file === null || bytes === undefined) return;
    const isVital = isVitalFile(file, image.keys());
    if (isVital && !this.#disksOf(computer).damage.maybeLose(computer.place)) return;
    const kept = how === "delete" ? null : how === "empty" ? 0 : bytes.length >> 1;
    const left = new Map(computer.disk.readImage());
    if (kept === null) left.delete(file);
    else left.set(file, left.get(file)?.subarray(0, kept) ?? bytes);
    const loss = findSilentLoss(left, image);
    if (loss !== null && !this.#maybeLoseSilently(computer, loss)) return;
    computer.disk.tamper(file, kept, isVital);
    const lost = lostStoreIn(file, image);
    if (lost !== null) this.#observers.notify("storeLost", computer, lost);
    this.#observers.notify("diskTampered", computer);
  }

  #beginErrors(mishap: Extract<PlannedMishap, { kind: "disk-error" }>): void {
    const computer = this.find(mishap.node);
    const { errors } = computer.disk;
    this.#supervisor.setRestartWait(computer, mishap.restartMs);
    errors.begin(mishap);
    this.#common.endLater(mishap, () => errors.end(mishap));
  }

  /** If a disk does not answer, only killing its node helps. */
  #beginHang(mishap: Extract<PlannedMishap, { kind: "disk-hang" }>): void {
    const computer = this.find(mishap.node);
    const { life } = computer;
    if (computer.host === null) return;
    computer.disk.hang(mishap.of);
    this.#observers.notify("diskHung", computer);
    this.#common.endLater(mishap, () => {
      if (computer.life === life) this.#crash(computer, "process", mishap.downMs);
    });
  }

  #delayReads(mishap: Extract<PlannedMishap, { kind: "slow-reads" }>): void {
    const { disk } = this.find(mishap.node);
    disk.readDelayMicros = mishap.byMs * 1000;
    disk.delayedFiles = mishap.files;
    this.#common.endLater(mishap, () => {
      disk.readDelayMicros = 0;
    });
  }

  #crash(computer: SimComputer, how: CrashKind, downMs: number): void {
    // A process that is down cannot crash, but a disk without a node can still lose its power.
    if (computer.host === null && how === "process") return;
    computer.crash(how);
    this.#timeline.after(downMs * 1000, () => computer.maybeStart());
  }

  #worsenDisk(mishap: DiskMishap): void {
    if (mishap.kind === "disk-error") this.#beginErrors(mishap);
    else if (mishap.kind === "bit-rot") this.#rot(mishap);
    else if (mishap.kind === "disk-hang") this.#beginHang(mishap);
    else if (mishap.kind === "slow-reads") this.#delayReads(mishap);
    else if (mishap.kind === "disk-stall")
      this.#common.endLater(mishap, this.find(mishap.node).disk.stall());
    else this.find(mishap.node).disk.losses.arm(mishap.how, mishap.nth);
  }
}

function silentLossOf({ disk }: SimComputer): SilentLoss | null {
  return disk.isDamaged ? findSilentLoss(disk.readImage(), disk.writtenImage()) : null;
}

/** Flips up to `bits` bits in bodies of entries of a kind, or not known to be committed. */
function rotBodies(
  { disk, raft }: SimComputer,
  which: "uncommitted" | "records" | "topic-records",
  bits: number,
  mayDamage: (place: PlaceOfRot) => boolean,
): number {
  let left = bits;
  return disk.rot("store", PLACES_TRIED, (place) => {
    const isUncommitted = (place.index ?? 0) > (raft?.commitIndex ?? 0);
    const isMeant =
      place.isInBody === true && (which === "uncommitted" ? isUncommitted : place.kind === which);
    if (left === 0 || !isMeant || !mayDamage(place)) return false;
    left--;
    return true;
  });
}

/** Flips up to `bits` bits in headers of records in the last store, before the last commit. */
function rotLastHeaders(
  { disk, raft }: SimComputer,
  bits: number,
  mayDamage: (place: PlaceOfRot) => boolean,
): number {
  let left = bits;
  const mayRot = (place: PlaceOfRot) => {
    const isHeader = place.kind?.endsWith("records") === true && place.isInBody === false;
    const isCommitted = (place.index ?? 0) < (raft?.commitIndex ?? 0);
    if (left === 0 || !isHeader || !isCommitted || !mayDamage(place)) return false;
    left--;
    return true;
  };
  const last = fileOf("last-store", disk.files.toSorted()) ?? "";
  // Headers are a small part of large entries.
  for (let tries = 4 * PLACES_TRIED; tries > 0 && left > 0; tries--)
    disk.rot("store", 1, mayRot, last);
  return bits - left;
}

/** For checkpoints, the hard state, and a snapshot that is being received. */
const SMALL_FILES_BYTES = 32 * 1024;

/**
 * The space that a node needs to trim its log: the current segment and the next, the reserve, and
 * small files. On a smaller disk trimming could not help.
 */
function leastDiskBytes(options: Plan["options"]): number {
  const { segmentBytesMax, indexEntriesMax } = options;
  const segmentBytes = segmentBytesMax + indexEntriesMax * INDEX_SLOT_BYTES;
  return 2 * segmentBytes + reserveBytesOf(options) + SMALL_FILES_BYTES;
}
