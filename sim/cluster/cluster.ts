// One cluster of a run: its computers, its clients, and the question whether it has recovered. Most
// plans have one cluster. recovery.ts decides when the question is asked.

import type { Offset } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import { isJoint, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { reserveBytesOf } from "../../src/core/node/replica/reserve.ts";
import { findFalselyAlive, findFalselyDead } from "../checks/clusters/discovery-watch.ts";
import type { FoundingTracker } from "../checks/clusters/foundings.ts";
import { canRepairEachOther } from "../checks/disk/archive-holes.ts";
import type { ClientPath } from "../clients/client-path.ts";
import { FinalChanges } from "../clients/final-changes.ts";
import type { CallHistory, HistoryCall } from "../clients/history.ts";
import { MemberWalk } from "../clients/member-walk.ts";
import type { ClientContext } from "../clients/sim-caller.ts";
import type { RecordValues } from "../clients/sim-record.ts";
import { Workload } from "../clients/workload.ts";
import type { FoundingLookup, LogFounding } from "../observe/observer.ts";
import type { RunObservers } from "../observe/observers.ts";
import { OLD_CLUSTERS } from "../plan/old-clusters.ts";
import type { ClusterPlan, FaultTarget, Plan } from "../plan/plan.ts";
import type { SimStore } from "../world/sim-store.ts";
import type { Timeline } from "../world/timeline.ts";
import type { SimComputer } from "./computer.ts";
import { DiskDamage } from "./disk-damage.ts";
import { type LeftDisk, proveNoQuorum } from "./excuse.ts";
import { furthestIndexOn, hasLostTrim, logIn } from "./node-files.ts";
import { Quorums, takesPart } from "./quorums.ts";
import { Replacements } from "./replacements.ts";

/** The number of records that the clients of one cluster may write. */
const RECORDS_MAX = 1_000_000_000;

export interface ClusterParts {
  readonly plan: Plan;
  readonly clusterPlan: ClusterPlan;
  readonly timeline: Timeline;
  readonly observers: RunObservers;
  readonly path: ClientPath;
  /** The computers of all clusters, by place. */
  readonly computers: readonly SimComputer[];
  /** Null if the plan cannot lead to a second log. */
  readonly foundings: FoundingTracker | null;
  readonly history: CallHistory;
  readonly store: SimStore | null;
  readonly values: RecordValues;
  readonly prng: Prng;
  readonly isSound: (computer: SimComputer) => boolean;
  readonly returned: (call: HistoryCall) => void;
  readonly altered: (entry: Entry, computer: SimComputer) => void;
}

const TAKING_VOTES = ["remove-member", "demote-member", "replace-member", "set-members"];

export class SimCluster {
  readonly clusterPlan: ClusterPlan;
  readonly computers: readonly SimComputer[];
  readonly quorums: Quorums;
  readonly damage: DiskDamage;
  readonly replacements: Replacements;
  readonly workload: Workload;
  readonly #parts: ClusterParts;
  readonly #context: ClientContext;
  /** The index that all members have to commit before the respite ends; null outside of one. */
  #restsUntil: number | null = null;

  constructor(parts: ClusterParts) {
    const { clusterPlan, computers, prng } = parts;
    this.#parts = parts;
    this.clusterPlan = clusterPlan;
    this.computers = computers.slice(clusterPlan.first, clusterPlan.first + clusterPlan.nodes);
    const founders = this.#founders.map(({ member }) => member);
    this.quorums = new Quorums(computers, founders, (computer) => this.#isOurs(computer));
    this.damage = new DiskDamage(clusterPlan.nodes, this.quorums, parts.plan.bounded);
    this.replacements = new Replacements({
      ...parts,
      computers: this.computers,
      damage: this.damage,
      quorums: this.quorums,
      isBounded: parts.plan.bounded,
      canSpareDisks: (without) => this.canSpareDisks(without),
      backUp: (computer) => this.workload.backUp(computer),
      producersMax: parts.plan.options.producersMax,
      store: parts.store,
    });
    this.#context = this.#makeContext();
    const hasOldTopics =
      parts.plan.oldData !== undefined && OLD_CLUSTERS[parts.plan.oldData.name].hasTopics;
    this.workload = new Workload(clusterPlan.operations, this.#context, prng, hasOldTopics);
  }

  #makeContext(): ClientContext {
    const { timeline, path, history, values, isSound, returned, altered, clusterPlan } =
      this.#parts;
    // Clients of different clusters write different records.
    const from = 1 + clusterPlan.first * RECORDS_MAX;
    return {
      timeline,
      path,
      history,
      values,
      isSound,
      returned,
      altered,
      computers: this.computers,
      everyone: this.#parts.computers,
      quorums: this.quorums,
      strangers: new Set(),
      hasOthers: this.#parts.foundings !== null,
      knownEnd: 0 as Offset,
      knownTimes: null,
      sharedTimes: new Set(),
      topicEnds: new Map(),
      nextRecord: from,
      nextControl: from,
      isClosing: false,
      isResting: () => this.isResting(),
      target: (target) => this.find(target),
    };
  }

  /**
   * The computer that a plan means. "leader" is the leader of the highest term, or else the first
   * node.
   */
  find(target: FaultTarget): SimComputer {
    let found = this.computers[0] as SimComputer;
    if (target !== "leader") return this.#parts.computers[target] ?? found;
    let term = -1;
    for (const computer of this.computers) {
      const { raft } = computer;
      if (raft?.role !== "leader" || raft.term <= term) continue;
      found = computer;
      term = raft.term;
    }
    return found;
  }

  // ---- who belongs to it ----

  /**
   * Whether the computer belongs to this cluster: it has the cluster's log, or has no log and is
   * one of the planned nodes.
   */
  #isOurs(computer: SimComputer): boolean {
    const { foundings } = this.#parts;
    const founding = foundings?.of(computer) ?? null;
    if (foundings === null) return true;
    if (founding === null) return this.computers.includes(computer);
    return founding === foundings.firstBy(this.computers);
  }

  get #ours(): readonly SimComputer[] {
    if (this.#parts.foundings === null) return this.computers;
    return this.#parts.computers.filter((computer) => this.#isOurs(computer));
  }

  /** Whether other clusters that these nodes have joined can do without their disks. */
  canSpareDisks(without: readonly SimComputer[]): boolean {
    const { foundings, computers } = this.#parts;
    if (foundings === null) return true;
    return canSpareDisks(foundings, foundings.firstBy(this.computers), computers, without);
  }

  /** All its nodes joined another cluster before this one was bootstrapped. */
  get #isAbsorbed(): boolean {
    const { foundings } = this.#parts;
    if (foundings === null || foundings.firstBy(this.computers) !== null) return false;
    return this.computers.every((computer) => foundings.of(computer) !== null || computer.isLost);
  }

  /**
   * Whether the computer is no member, as far as the leader knows. The leader may not know the
   * latest commit.
   */
  #isNoMember(computer: SimComputer): boolean {
    const { led } = this.quorums;
    return !this.#isOurs(computer) || (led !== null && !takesPart(computer, led));
  }

  /** An operator removed or demoted the node, so discovery leaves it alone until it restarts. */
  #isLeftToOperator(computer: SimComputer): boolean {
    const { operations, finalChanges } = this.#parts.plan;
    if (!finalChanges && !operations.some(({ kind }) => TAKING_VOTES.includes(kind))) return false;
    const start = computer.host?.status().start;
    return this.computers.some(({ raft }) => {
      const left = raft?.role === "leader" ? (raft.membership.leftToOperator ?? []) : [];
      return left.some((each) => nameOf(each.id) === computer.member && each.start === start);
    });
  }

  /** Too few nodes know the members to elect a leader. */
  get isUnfounded(): boolean {
    const knowing = this.computers.filter(({ raft }) => (raft?.lastIndex ?? 0) > 0);
    return this.#parts.plan.discovery !== null && knowing.length * 2 <= this.clusterPlan.founders;
  }

  // ---- whether all is well ----

  /** Begins a respite, unless the last one still lasts. */
  rest(isGuided: boolean): void {
    this.#context.isGuided = isGuided;
    if (this.isResting()) return;
    const { raft } = this.find("leader");
    const commits = this.computers.map(({ known }) => known?.commitIndex ?? 0);
    this.#restsUntil = raft?.role === "leader" ? raft.lastIndex : Math.max(...commits) + 1;
  }

  /** Whether a member has still not caught up since the last respite began. */
  isResting(): boolean {
    const index = this.#restsUntil;
    if (index === null) return false;
    const isLagging = this.#ours.some((computer) => {
      const { raft, host, isLost } = computer;
      if (isLost || this.#isNoMember(computer)) return false;
      if (raft === null || raft.isMending || raft.isHoled || computer.isRolledBack) return true;
      if (isJoint(raft.membership) || host?.status().disk.room === "full") return true;
      return Math.min(raft.commitIndex, raft.durableIndex) < index;
    });
    if (!isLagging) this.#restsUntil = null;
    return isLagging;
  }

  /** Why the cluster has not recovered yet, in one sentence; null once it has. */
  unrecovered(): string | null {
    if (this.#isAbsorbed) return null;
    // Nodes that gossip become members by themselves, also those that never were.
    const isGossiping = this.#parts.plan.discovery !== null;
    const isNobody = (computer: SimComputer) => {
      if (!isGossiping) return this.#isNoMember(computer);
      return this.#isNoMember(computer) && this.#isLeftToOperator(computer);
    };
    const core = this.#ours.filter((computer) => {
      return !computer.isLost && !computer.isOutside && !isNobody(computer);
    });
    const learner = core.find(
      (each) => isGossiping && each.raft?.isVoter !== true && !this.#isLeftToOperator(each),
    );
    if (learner !== undefined) return `${learner.name} is no voter`;
    // An outside leader may stay if only its disk hangs: the other disks are enough to commit.
    // One that cannot send entries may stay until a client appends.
    const leaders = this.#ours.filter(({ raft, isOutside, disk, passesOnlySmallFrames }) => {
      return raft?.role === "leader" && (!isOutside || disk.isHanging || passesOnlySmallFrames);
    });
    const raft = leaders[0]?.raft ?? null;
    const end = raft?.lastIndex;
    if (raft === null || leaders.length > 1) return `there are ${leaders.length} leaders`;
    // Another node will lead soon.
    if (raft.transferTo !== null || !raft.isVoter)
      return `the leader ${raft.self} is about to step down`;
    if (isJoint(raft.membership)) return `${raft.self} has not completed a change of members`;
    for (const { name, raft: own } of core) {
      if (own?.isMending === true) return `${name} has not recovered its lost entries`;
      if (own?.isHoled === true) return `${name} has not recovered its corrupt entries`;
      if (own === null || own.commitIndex !== end || own.durableIndex !== end)
        return `${name} has committed up to index ${own?.commitIndex} and is durable up to index ${own?.durableIndex}, but the leader's log ends at ${end}`;
    }
    const full = core.find(({ host }) => host?.status().disk.room === "full");
    if (full !== undefined) return `${full.name} has no room on its disk`;
    return this.workload.whyBusy;
  }

  /** Why the cluster cannot recover, judged by its disks; null if it has to. */
  excuse(): string | null {
    if (this.#isAbsorbed) return null;
    const { options, bounded } = this.#parts.plan;
    const left = this.#ours.filter(({ isLost, isOutside }) => !isLost && !isOutside);
    // While all nodes are there, a trim must free any number of full disks.
    const spareBytes = left.length === this.#ours.length ? Infinity : reserveBytesOf(options);
    // Members whose archives can repair each other have to recover, although no disk is intact.
    const isRepairable =
      left.length === this.#ours.length && canRepairEachOther(left.map(({ disk }) => disk));
    const disks = left.flatMap((computer): LeftDisk[] => {
      const { disk, isRolledBack: isCopy, replacedAtIndex, raft } = computer;
      const log = logIn(disk.writtenImage(), options.producersMax);
      const hasRoomFor = (bytes: number) => bytes <= spareBytes || disk.hasRoomFor(bytes);
      // A copy with all entries, new ones among them, has caught up, whatever its node says.
      const isRolledBack =
        isCopy &&
        (log?.end.index ?? 0) < Math.max(replacedAtIndex + 1, furthestIndexOn(this.#ours));
      const isDamaged =
        (disk.isDamaged && !isRepairable) ||
        disk.hasWrongNames ||
        hasLostTrim(disk.readImage(), disk.writtenImage());
      const committedIndex = bounded ? undefined : raft?.commitIndex;
      return log === null ? [] : [{ ...log, isDamaged, isRolledBack, committedIndex, hasRoomFor }];
    });
    // A node that has not even made its directory is stuck, and empty founders have to bootstrap.
    const canBootstrap = this.#founders.every((each) => left.includes(each));
    const isNew = disks.every(({ end }) => end.index === 0);
    return disks.length < left.length || (canBootstrap && isNew) ? null : proveNoQuorum(disks);
  }

  /** Whether no founder has a log on its disk. */
  get isEmpty(): boolean {
    const { producersMax } = this.#parts.plan.options;
    return this.#founders.every(({ disk }) => !logIn(disk.durableImage(), producersMax)?.end.index);
  }

  get #founders(): readonly SimComputer[] {
    return this.computers.slice(0, this.clusterPlan.founders);
  }

  /**
   * A crashed node that another node believes to be alive, in a sentence; null if there is none.
   */
  findFalselyAlive(): string | null {
    return findFalselyAlive(this.computers);
  }

  /**
   * Also finds a running node that another node does not know to be alive. A node that was given a
   * wrong contact, and has joined another cluster, gossips there.
   */
  findUnawareMember(): string | null {
    return findFalselyDead(this.#ours) ?? findFalselyAlive(this.computers);
  }

  // ---- the end of a run ----

  /** Begins the final changes of the plan. The returned function says what is missing, or null. */
  changeMembers(): () => string | null {
    const { finalChanges } = this.#parts.plan;
    const walk = finalChanges?.walk && MemberWalk.maybeBegin(finalChanges.walk, this.#context);
    const changes = walk ?? (finalChanges && new FinalChanges(finalChanges, this.#context));
    return () => changes?.missing ?? null;
  }

  /** As `Workload.readTails`. */
  readTails(withinMs: number): () => string | null {
    return this.#isAbsorbed ? () => null : this.workload.readTails(withinMs);
  }

  /**
   * Lets a client read each log to its end. The returned function says what is still unread, or
   * null.
   */
  audit(): () => string | null {
    if (this.#isAbsorbed) return () => null;
    const ends = this.#ours.map(({ host }) => host?.status().endOffset ?? 0);
    const end = Math.max(0, ...ends) as Offset;
    const isNoMember = (computer: SimComputer) => this.#isNoMember(computer);
    this.#context.strangers = new Set(this.computers.filter(isNoMember));
    this.workload.audit(end);
    return () => (this.workload.hasRead(end) ? null : `not every reader has reached offset ${end}`);
  }
}

/**
 * Operators who empty a disk look only at their own cluster, but the node may have joined another
 * one. Whether each founding except `own` keeps every entry on a majority of its disks if it loses
 * those of `without`. A founding that loses its last disk is over.
 */
function canSpareDisks(
  foundings: FoundingLookup,
  own: LogFounding | null,
  computers: readonly SimComputer[],
  without: readonly SimComputer[],
): boolean {
  for (const founding of new Set(without.map((computer) => foundings.of(computer)))) {
    if (founding === null || founding === own) continue;
    const members = computers.filter((computer) => foundings.of(computer) === founding);
    const left = members.filter((computer) => !without.includes(computer));
    if (left.length > 0 && !holdAll(members, left)) return false;
  }
  return true;
}

/** Whether `left` has a majority of the voters, and they have every entry of any member. */
function holdAll(members: readonly SimComputer[], left: readonly SimComputer[]): boolean {
  const needed = Math.max(...members.map(({ known }) => known?.durableIndex ?? 0));
  const quorums = new Quorums(members, [], (computer) => members.includes(computer));
  return quorums.hasQuorum((computer) => {
    const { raft } = computer;
    return left.includes(computer) && raft !== null && raft.durableIndex >= needed;
  });
}
