// Faults that replace a node's disk: by an empty one, by an older image of its own, or by a
// restored backup. In a bounded plan they wait until a quorum of the other nodes holds every
// committed entry. A copy that its node detects does not wait.

import { DamagedObjectsError } from "../../src/backup/objects.ts";
import type { ReadableStore } from "../../src/backup/offline/stored-objects.ts";
import type { RestoredLog } from "../../src/backup/restore.ts";
import { Prng } from "../../src/core/base/prng.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import type { BackupFacts, HistoryCall } from "../clients/history.ts";
import type { RunObservers } from "../observe/observers.ts";
import type { PlannedFault } from "../plan/plan.ts";
import type { DiskImage } from "../world/disk-view.ts";
import { WALL_AT_START_MS } from "../world/sim-clock.ts";
import type { Timeline } from "../world/timeline.ts";
import type { SimComputer } from "./computer.ts";
import type { DiskDamage } from "./disk-damage.ts";
import { furthestIndexOn, logIn } from "./node-files.ts";
import type { Quorums } from "./quorums.ts";
import { type RestoredAs, restoredDisk } from "./restored-disk.ts";

export type PlannedRestart = Extract<PlannedFault, { kind: "restart" }>;
export type PlannedReplacement = Extract<
  PlannedFault,
  { kind: "wipe" | "older-image" | "rollback" }
>;
type PlannedRestore = Extract<PlannedFault, { kind: "restore" }>;
type PlannedOlderImage = Extract<PlannedFault, { kind: "older-image" | "rollback" }>;

/** How often a waiting fault looks again. */
const POLL_INTERVAL_MICROS = 20_000;

export interface ReplacementParts {
  readonly timeline: Timeline;
  readonly computers: readonly SimComputer[];
  readonly damage: DiskDamage;
  readonly quorums: Quorums;
  readonly observers: RunObservers;
  /** Whether other clusters that these nodes have joined can do without their disks. */
  readonly canSpareDisks: (without: readonly SimComputer[]) => boolean;
  readonly backUp: (computer: SimComputer) => HistoryCall;
  readonly producersMax: number;
  readonly store: ReadableStore | null;
  /** If false, a fault does not wait for the other nodes. */
  readonly isBounded: boolean;
}

export class Replacements {
  readonly #parts: ReplacementParts;
  readonly #images = new Map<PlannedOlderImage, DiskImage>();
  readonly #backups = new Map<PlannedFault, HistoryCall>();
  /** The highest commit index that any node has known. */
  #committed = 0;
  /**
   * The last entry that each node may have acknowledged. The leader may count this, even if the
   * entry is not committed yet.
   */
  readonly #confirmed = new Map<SimComputer, number>();
  /** Nodes with an emptied disk that do not have all entries again yet. */
  readonly #returning = new Set<SimComputer>();
  #isOver = false;

  constructor(parts: ReplacementParts) {
    this.#parts = parts;
  }

  /** Takes the backup or the image of the disk that the fault will need later. */
  prepare(planned: PlannedReplacement | PlannedRestore): void {
    const { timeline, computers } = this.#parts;
    const computer = computers.find(({ place }) => place === planned.node);
    const ageMs = planned.kind === "wipe" ? planned.backupAgeMs : planned.ageMs;
    if (computer === undefined || ageMs === undefined) return;
    timeline.at(Math.max(planned.atMs - ageMs, 0) * 1000, () => {
      if (planned.kind === "older-image" || planned.kind === "rollback")
        this.#images.set(planned, computer.disk.durableImage());
      else this.#backups.set(planned, this.#parts.backUp(computer));
    });
  }

  /** Null if the restore is refused, because the store no longer has objects of the backup. */
  #restored(backup: BackupFacts, as: Pick<RestoredAs, "identity" | "address" | "nowMs">) {
    const { producersMax, store } = this.#parts;
    try {
      return restoredDisk(backup, { ...as, producersMax, store });
    } catch (error) {
      if (error instanceof DamagedObjectsError) return null;
      throw error;
    }
  }

  /** Null if it has failed, or is not complete yet. */
  #backupFor(planned: PlannedFault): BackupFacts | null {
    const facts = this.#backups.get(planned)?.facts;
    return facts?.kind === "backup" && facts.damage === null ? facts : null;
  }

  /** A turn changed the state of Raft. */
  tookTurn(computer: SimComputer): void {
    const { raft } = computer;
    if (raft === null) return;
    if (raft.commitIndex > this.#committed) this.#committed = raft.commitIndex;
    this.#confirmed.set(computer, raft.durableIndex);
    if (this.#returning.size > 0 && this.#returning.has(computer))
      this.#maybeRestore(computer, raft);
  }

  /**
   * A new instance that votes and has all entries has an intact copy, unless its disk was damaged
   * since.
   */
  #maybeRestore(computer: SimComputer, { isVoter, commitIndex, durableIndex }: RaftStatus): void {
    if (!isVoter || Math.min(commitIndex, durableIndex) < this.#committed) return;
    this.#returning.delete(computer);
    if (!computer.disk.isDamaged) this.#parts.damage.restored(computer.place);
  }

  /** Replaces the disk as soon as the other nodes can do without it. */
  begin(planned: PlannedReplacement, computer: SimComputer): void {
    if (this.#isOver || computer.isLost) return;
    const { timeline, damage, isBounded } = this.#parts;
    if (planned.kind === "rollback" && planned.ageMs === 0) {
      this.#move(computer, planned.downMs);
      return;
    }
    const image = planned.kind === "rollback" ? this.#images.get(planned) : undefined;
    const log = logIn(image ?? NOTHING, this.#parts.producersMax);
    const { voters = [], outgoing = [] } = log?.membership ?? {};
    // Guarantees excludes a copy from a time when its node was the only voter.
    if (isBounded && voters.length + outgoing.length === 1 && voters[0] === log?.self) return;
    // An image from before the node's first start, or from before a wipe, is another member's.
    const isCopy = log !== null && log.self === computer.known?.self;
    const isSpare = isCopy || this.#othersHoldAll(computer);
    const isNeeded = !isSpare || !this.#parts.canSpareDisks([computer]);
    if (isBounded && isNeeded) {
      timeline.after(POLL_INTERVAL_MICROS, () => this.begin(planned, computer));
    } else if (damage.maybeLose(computer.place)) this.#replace(planned, computer);
  }

  #move(computer: SimComputer, downMs: number): void {
    if (computer.host !== null) computer.crash("power");
    computer.isRolledBack = true;
    computer.replacedAtIndex = furthestIndexOn(this.#parts.computers);
    this.#parts.timeline.after(downMs * 1000, () => computer.maybeStart());
  }

  /** Stops these nodes, and starts them again one after another. */
  beginRestart(planned: PlannedRestart): void {
    const { timeline, computers, damage, isBounded } = this.#parts;
    if (this.#isOver) return;
    const [nodes, losers] = [planned.nodes, planned.emptied].map((places) => {
      const named = places.map((wanted) => computers.find(({ place }) => place === wanted));
      return named.filter((computer) => computer !== undefined);
    }) as [SimComputer[], SimComputer[]];
    const emptied = isBounded ? this.#withoutNeeded(losers) : losers;
    if (isBounded && emptied.length > 0 && !this.#othersHoldAll(...emptied)) {
      timeline.after(POLL_INTERVAL_MICROS, () => this.beginRestart(planned));
      return;
    }
    for (const computer of new Set([...nodes, ...emptied])) {
      if (computer.isLost) continue;
      computer.isHeld = true;
      const isEmptied = emptied.includes(computer) && damage.maybeLose(computer.place);
      if (isEmptied) this.#returning.add(computer);
      if (isEmptied) computer.replaceDisk(NOTHING, null);
      else if (planned.how === "power" || computer.host !== null) computer.crash(planned.how);
    }
    for (const computer of nodes) {
      // Its turn counts among all nodes of the plan, also those of other clusters.
      const nth = planned.nodes.indexOf(computer.place);
      timeline.after((planned.downMs + nth * planned.pauseMs) * 1000, () => {
        computer.isHeld = false;
        computer.maybeStart();
      });
    }
  }

  /** Leaves out the disks that another cluster needs. */
  #withoutNeeded(computers: readonly SimComputer[]): SimComputer[] {
    const spared: SimComputer[] = [];
    for (const computer of computers)
      if (this.#parts.canSpareDisks([...spared, computer])) spared.push(computer);
    return spared;
  }

  /**
   * Ends the old cluster. The new one need not have what the old one had confirmed. Returns null if
   * no backup can be restored.
   */
  restore(planned: PlannedRestore): RestoredLog | null {
    const { timeline, computers, damage, observers } = this.#parts;
    const backup = this.#backupFor(planned);
    const computer = computers.find(({ place }) => place === planned.node);
    if (this.#isOver || backup === null || computer === undefined) return null;
    const clusterId = hexOf(`cluster of ${planned.atMs}`);
    const identity = { clusterId, nodeName: computer.member, instanceId: hexOf(`${planned.atMs}`) };
    const { address } = computer;
    const nowMs = WALL_AT_START_MS + planned.atMs;
    const restored = this.#restored(backup, { identity, address, nowMs });
    if (restored === null) return null;
    observers.notify("clusterRestored", computer, computers);
    for (const each of computers) {
      each.isHeld = true;
      each.replaceDisk(
        each === computer ? restored.image : NOTHING,
        each === computer ? planned.ageMs : null,
      );
      each.reassign(clusterId);
      damage.restored(each.place);
    }
    this.#parts.quorums.restored(computer.member);
    // Later faults use the new cluster's images and backups.
    this.#images.clear();
    this.#backups.clear();
    this.#committed = 0;
    this.#confirmed.clear();
    this.#returning.clear();
    timeline.after(planned.downMs * 1000, () => {
      for (const each of computers) {
        each.isHeld = false;
        each.maybeStart();
      }
    });
    return restored.result;
  }

  /** Drops the faults that still wait. */
  end(): void {
    this.#isOver = true;
    for (const computer of this.#parts.computers) computer.isHeld = false;
  }

  #replace(planned: PlannedReplacement, computer: SimComputer): void {
    const { timeline } = this.#parts;
    const isOlder = planned.kind !== "wipe";
    const returns = planned.kind === "rollback" || planned.returns;
    computer.isRolledBack = planned.kind === "rollback";
    computer.replacedAtIndex = furthestIndexOn(this.#parts.computers);
    const image = isOlder ? (this.#images.get(planned) ?? NOTHING) : NOTHING;
    computer.replaceDisk(image, isOlder ? planned.ageMs : null);
    computer.backup = this.#backupFor(planned);
    if (returns && !isOlder) this.#returning.add(computer);
    if (returns) timeline.after(planned.downMs * 1000, () => computer.maybeStart());
    else computer.lose();
  }

  /**
   * Whether a quorum of the other running nodes durably holds every entry that is committed, or
   * that these nodes may have helped to commit.
   */
  #othersHoldAll(...without: readonly SimComputer[]): boolean {
    const { quorums } = this.#parts;
    const confirmed = without.map((computer) => this.#confirmed.get(computer) ?? 0);
    const needed = Math.max(this.#committed, ...confirmed);
    return quorums.hasQuorum((computer) => {
      const { raft, disk, isLost } = computer;
      if (without.includes(computer) || isLost || raft === null || raft.isMending || disk.isDamaged)
        return false;
      return Math.min(raft.commitIndex, raft.durableIndex) >= needed;
    });
  }
}

const NOTHING: DiskImage = new Map();

/** 32 hex digits; the same for the same text. */
function hexOf(words: string): string {
  const bytes = new Prng(words).bytes(16);
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
