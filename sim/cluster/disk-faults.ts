// Injects the faults of disks: errors, delays, lack of space, and damage to what they store.

import { nameOf } from "../../src/core/entries/cluster-members.ts";
import {
  ARCHIVE_MANIFESTS,
  CATALOGUE_FILE,
  RESERVE_FILE,
} from "../../src/core/log/format/file-names.ts";
import { INDEX_SLOT_BYTES } from "../../src/core/log/format/index-file.ts";
import { reserveBytesOf } from "../../src/core/node/replica/reserve.ts";
import { intactEntriesOn } from "../checks/disk/archive-holes.ts";
import { framesIn, isArchiveFile } from "../checks/disk/archived-frames.ts";
import type { RunObservers } from "../observe/observers.ts";
import type { Plan, PlannedFault } from "../plan/plan.ts";
import type { CommonFaults } from "../world/common-faults.ts";
import type { PlaceOfRot } from "../world/sim-disk.ts";
import type { SimNetwork } from "../world/sim-network.ts";
import type { SimStore } from "../world/sim-store.ts";
import type { Timeline } from "../world/timeline.ts";
import { isVitalFile } from "./bit-rot.ts";
import type { SimCluster } from "./cluster.ts";
import type { SimComputer } from "./computer.ts";
import { forgeryFor } from "./forgery.ts";
import type { Losses } from "./losses.ts";
import { fileOf, lostStoreIn } from "./named-files.ts";
import { hasLostTrim } from "./node-files.ts";
import { describeSilentLoss, findSilentLoss, type SilentLoss } from "./silent-loss.ts";
import { hasLostReserve, type NodeSupervisor } from "./supervisor.ts";

/** Many entries are committed, and half of the bytes of an entry are its header. */
const PLACES_TRIED = 40;
const POLL_INTERVAL_MICROS = 1_000_000;

type Planned<Kind> = Extract<PlannedFault, { kind: Kind }>;
type DiskFault = Planned<
  `disk-${string}` | "bit-rot" | "slow-reads" | "lost-write" | "lose-file" | "forge" | "unmounted"
>;

/** The parts of a run that faults strike, or report to. */
export interface FaultParts {
  readonly plan: Plan;
  readonly timeline: Timeline;
  readonly network: SimNetwork;
  readonly store: SimStore | null;
  readonly computers: readonly SimComputer[];
  readonly clusters: readonly SimCluster[];
  readonly first: SimCluster;
  readonly observers: RunObservers;
  readonly supervisor: NodeSupervisor;
  readonly losses: Losses;
  clusterOf(computer: SimComputer): SimCluster;
}

export class DiskFaults {
  readonly #parts: FaultParts;
  readonly #observers: RunObservers;
  readonly #common: CommonFaults;
  /** Nodes that are recovering lost entries. */
  readonly #recovering = new Set<SimComputer>();

  constructor(parts: FaultParts, common: CommonFaults) {
    this.#parts = parts;
    this.#observers = parts.observers;
    this.#common = common;
    for (const computer of this.#parts.computers)
      computer.disk.losses.mayLose = (how) => {
        if (!this.#parts.clusterOf(computer).damage.maybeLose(computer.place)) return false;
        this.#observers.notify("writeLost", computer, how);
        return true;
      };
  }

  begin(fault: DiskFault, computer: SimComputer): void {
    if (fault.kind === "disk-error") this.#beginErrors(fault, computer);
    else if (fault.kind === "disk-hang") this.#beginHang(fault, computer);
    else if (fault.kind === "disk-stall") this.#common.endLater(fault, computer.disk.stall());
    else if (fault.kind === "unmounted") this.#common.endLater(fault, computer.rebootWithoutDisk());
    else if (fault.kind === "disk-filled") this.#fill(fault, computer);
    else if (fault.kind === "slow-reads") this.#delayReads(fault, computer);
    else if (fault.kind === "bit-rot") this.#rot(fault, computer);
    else if (fault.kind === "forge") this.#forge(fault, computer);
    else if (fault.kind === "lost-write") computer.disk.losses.arm(fault.how, fault.nth);
    else if (!computer.isLost && !computer.isOutside) {
      this.#loseFile(fault, computer);
      computer.startAfter(fault.downMs);
    }
  }

  /**
   * Called before a node starts. Only now is it known whether damage has hit the disk's last writes.
   * If the plan does not allow that loss, the damage is taken back. The node starts in any case.
   */
  beforeStart(computer: SimComputer): void {
    const { disk } = computer;
    const loss = silentLossOf(computer);
    if (loss !== null && !this.#maybeLoseSilently(computer, loss)) disk.undoDamage(loss.positions);
    if (disk.acceptNames()) this.#observers.notify("diskTampered", computer);
  }

  #maybeLoseSilently(computer: SimComputer, loss: SilentLoss): boolean {
    const cluster = this.#parts.clusterOf(computer);
    if (!cluster.damage.allows(computer, loss) || !cluster.canSpareDisks([computer])) return false;
    this.#parts.losses.lostSilently(computer, loss);
    this.#observers.notify("diskForgot", computer, describeSilentLoss(loss));
    return true;
  }

  /**
   * A node that has recovered its lost entries has an intact copy again, unless its disk has other
   * damage.
   */
  tookTurn(computer: SimComputer): void {
    const { raft } = computer;
    if (raft?.isMending === true || raft?.isHoled === true || computer.isRolledBack)
      this.#recovering.add(computer);
    else if (raft !== null && this.#recovering.delete(computer) && !computer.disk.isDamaged)
      this.#parts.clusterOf(computer).damage.restored(computer.place);
  }

  /**
   * An operator adds space to small disks if the run has not ended in half of its time, but only where
   * no trim can help. A batch that is larger than a segment needs room for its copy, too. And large
   * checkpoints fill a disk that would be enough without them.
   */
  healed(): void {
    const { plan, timeline, computers } = this.#parts;
    if (plan.disk.capacityBytes === 0) return;
    const hasLargeBatch = plan.operations.some(
      (each) => each.kind === "append" && each.records * each.bytes > plan.options.segmentBytesMax,
    );
    const fitsWithoutCheckpoints = plan.disk.capacityBytes >= leastDiskBytes(plan.options, 0);
    timeline.after(Math.floor(plan.settleMs / 2) * 1000, () => {
      for (const computer of computers) {
        const isFull = computer.host?.status().disk.room === "full";
        if (isFull && fitsWithoutCheckpoints) this.#addSpaceForCheckpoints(computer);
        else if (!isFull && hasLargeBatch) computer.disk.free();
      }
    });
  }

  #fill({ roomBytes, freedAfterMs }: Planned<"disk-filled">, computer: SimComputer): void {
    const { disk } = computer;
    const { plan, timeline } = this.#parts;
    disk.fill(roomBytes, leastDiskBytes(plan.options, CHECKPOINT_BYTES));
    computer.wasFilledWithoutReserve = !disk.has(RESERVE_FILE);
    if (freedAfterMs === undefined) this.#addSpaceWhenNeeded(computer);
    else timeline.after(freedAfterMs * 1000, () => disk.free());
  }

  /**
   * After healing, an operator adds space where no trim helps: for large checkpoints; for a node that does
   * not start, or stays full, because other programs have taken the room of its reserve; and for a member
   * that cannot write a trim, if none can be committed without it.
   */
  #addSpaceWhenNeeded(computer: SimComputer): void {
    const { plan, timeline } = this.#parts;
    const { disk, host } = computer;
    timeline.after(POLL_INTERVAL_MICROS, () => this.#addSpaceWhenNeeded(computer));
    if (timeline.now <= plan.healAtMs * 1000) return;
    const isFull = host?.status().disk.room === "full";
    const isLate = timeline.now > (plan.healAtMs + plan.settleMs / 2) * 1000;
    if ((host === null || (isFull && isLate)) && hasLostReserve(computer)) {
      disk.growBy(reserveBytesOf(plan.options));
      computer.wasFilledWithoutReserve = false;
    }
    if (!isFull) return;
    if (isLate && this.#blocksTrims(computer)) disk.free();
    this.#addSpaceForCheckpoints(computer);
  }

  #addSpaceForCheckpoints({ disk }: SimComputer): void {
    const { options, disk: planned } = this.#parts.plan;
    const image = disk.writtenImage();
    // These grow with the history, like the checkpoints.
    const lists = [CATALOGUE_FILE, ...ARCHIVE_MANIFESTS].map(
      (file) => image.get(file)?.length ?? 0,
    );
    const listsBytes = lists.reduce((sum, bytes) => sum + bytes);
    for (const [file, { length }] of image) {
      if (!file.endsWith(".checkpoint")) continue;
      const neededBytes = leastDiskBytes(options, length);
      const isTooSmall = planned.capacityBytes > 0 && planned.capacityBytes < neededBytes;
      if (isTooSmall || length > CHECKPOINT_BYTES) disk.growTo(neededBytes + listsBytes);
    }
  }

  /** A reserve has room for the uncommitted entries before a trim, unless it is used up, and for no others. */
  #blocksTrims(computer: SimComputer): boolean {
    const { computers, quorums } = this.#parts.clusterOf(computer);
    const commitIndex = Math.max(...computers.map(({ raft }) => raft?.commitIndex ?? 0));
    const takesTrims = ({ host, raft, disk, isOutside }: SimComputer): boolean => {
      if (raft === null || isOutside) return false;
      if (host?.status().disk.room !== "full") return true;
      const reserveBytes = disk.writtenImage().get(RESERVE_FILE)?.length ?? 0;
      const hasReserve = reserveBytes >= this.#parts.plan.options.reserveEntriesBytes;
      return raft.durableIndex >= commitIndex && hasReserve;
    };
    const isAlone = computer.raft?.membership.voters.length === 1;
    return !isAlone && !takesTrims(computer) && !quorums.hasQuorum(takesTrims);
  }

  #rot({ file, bits }: Planned<"bit-rot">, computer: SimComputer): void {
    const { disk, place } = computer;
    const { damage } = this.#parts.clusterOf(computer);
    const mayDamage = () => damage.maybeLose(place);
    const flipped =
      file === "uncommitted" || file === "records" || file === "topic-records"
        ? rotBodies(computer, file, bits, mayDamage)
        : file === "last-header"
          ? rotLastHeaders(computer, bits, mayDamage)
          : file === "packs"
            ? rotPacks(computer, this.#parts.clusterOf(computer), bits)
            : disk.rot(file, bits, mayDamage);
    if (flipped === 0) return;
    this.#observers.notify("bitsRotted", computer, flipped);
    // A node that is opening its log may not have read these bytes yet, so it would miss the damage
    // like one that starts later. After a crash it is judged like that one. The log's state counts,
    // because a node that is asked to stop still opens its log to the end.
    const state = computer.host?.log().state;
    const isOpening = state === "new" || state === "opening";
    if (isOpening && silentLossOf(computer) !== null) computer.crashFor("process", 0);
  }

  #forge(fault: Planned<"forge">, computer: SimComputer): void {
    const forgery = forgeryFor(computer, this.#parts.computers);
    if (forgery === null || !this.#parts.clusterOf(computer).damage.maybeLose(computer.place))
      return;
    computer.crash("power");
    computer.disk.forge(forgery.file, forgery.position, forgery.frame);
    this.#observers.notify("entryForged", computer, forgery.index);
    computer.maybeStart();
    this.#common.endLater(fault, () => {
      computer.lose();
      computer.takeAway();
    });
  }

  #loseFile({ file: which, how }: Planned<"lose-file">, computer: SimComputer): void {
    if (computer.host !== null) computer.crash("process");
    this.beforeStart(computer);
    const image = computer.disk.writtenImage();
    const file = fileOf(which, [...image.keys()].sort());
    const bytes = file === null ? undefined : image.get(file);
    if (file === null || bytes === undefined) return;
    const kept = how === "delete" ? null : how === "empty" ? 0 : bytes.length >> 1;
    const left = new Map(computer.disk.readImage());
    if (kept === null) left.delete(file);
    else left.set(file, left.get(file)?.subarray(0, kept) ?? bytes);
    // A single node goes on without the trim. A member waits for a peer that knows it.
    const needsPeer =
      this.#parts.clusterOf(computer).computers.length > 1 && hasLostTrim(left, image);
    const isVital = needsPeer || isVitalFile(file, image.keys(), (name) => image.get(name));
    if (isVital && !this.#parts.clusterOf(computer).damage.maybeLose(computer.place)) return;
    const loss = findSilentLoss(left, image);
    if (loss !== null && !this.#maybeLoseSilently(computer, loss)) return;
    computer.disk.tamper(file, kept, isVital);
    const lost = lostStoreIn(file, image);
    if (lost !== null) this.#observers.notify("storeLost", computer, lost);
    this.#observers.notify("diskTampered", computer);
  }

  #beginErrors(fault: Planned<"disk-error">, computer: SimComputer): void {
    const { errors } = computer.disk;
    this.#parts.supervisor.setRestartWait(computer, fault.restartMs);
    errors.begin(fault);
    this.#common.endLater(fault, () => errors.end(fault));
  }

  /** If a disk does not answer, only killing its node helps. */
  #beginHang(fault: Planned<"disk-hang">, computer: SimComputer): void {
    const { life } = computer;
    if (computer.host === null) return;
    computer.disk.hang(fault.of);
    this.#observers.notify("diskHung", computer);
    this.#common.endLater(fault, () => {
      if (computer.life === life) computer.crashFor("process", fault.downMs);
    });
  }

  #delayReads(fault: Planned<"slow-reads">, computer: SimComputer): void {
    const { disk } = computer;
    disk.readDelayMicros = fault.byMs * 1000;
    disk.delayedFiles = fault.files;
    this.#common.endLater(fault, () => {
      disk.readDelayMicros = 0;
    });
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

/** Flips a bit in up to `bits` archived packs or frames, of which other voters have all entries. */
function rotPacks(computer: SimComputer, { computers, damage }: SimCluster, bits: number): number {
  const { disk, raft } = computer;
  const voters = raft?.membership.voters.map(nameOf) ?? [];
  const peers = computers.filter(
    (each) => each !== computer && voters.includes(each.name) && !each.isLost && !each.isOutside,
  );
  const intact = intactEntriesOn(peers.map((each) => each.disk));
  const files = [...disk.writtenImage()].filter(([file]) => isArchiveFile(file));
  let left = bits;
  for (const [nth, [file, bytes]] of files.entries()) {
    const frames = framesIn(file, bytes);
    let share = Math.ceil(left / (files.length - nth));
    const mayRot = ({ position: at }: PlaceOfRot) => {
      const hit = frames.filter(({ position, end }) => position <= at && at < end);
      const isCovered = hit.length > 0 && hit.every(({ head }) => intact.has(head.index));
      if (share === 0 || !isCovered || !damage.maybeRelyOnPeers(computer)) return false;
      share--;
      return true;
    };
    left -= disk.rot("archive", PLACES_TRIED, mayRot, file);
  }
  return bits - left;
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

/** For the hard state, the manifest and the lists of files. */
const SMALL_FILES_BYTES = 8 * 1024;
/** The checkpoints of most plans are smaller. */
const CHECKPOINT_BYTES = 12 * 1024;

/**
 * The space that a node needs to trim its log: the current segment and the next, the reserve, the
 * headroom, two checkpoints and small files. On a smaller disk trimming could not help.
 */
function leastDiskBytes(options: Plan["options"], checkpointBytes: number): number {
  const { segmentBytesMax, indexEntriesMax } = options;
  const segmentBytes = segmentBytesMax + indexEntriesMax * INDEX_SLOT_BYTES;
  const { workBytes, preallocateBytes } = options;
  // The entries of `workBytes` may begin several small segments, each with a checkpoint.
  const checkpoints = 2 + Math.floor((workBytes ?? 0) / segmentBytesMax);
  const headroomBytes =
    workBytes === null
      ? 0
      : segmentBytes + preallocateBytes + workBytes + checkpoints * checkpointBytes;
  const filesBytes = 2 * segmentBytes + 2 * checkpointBytes + SMALL_FILES_BYTES;
  return filesBytes + headroomBytes + reserveBytesOf(options);
}
