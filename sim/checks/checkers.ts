// Runs all checkers as one observer. It follows the disk of each node, passes turns, messages and
// answers to the checkers that need them, and checks the history of the clients at the end.

import type { FrozenBytes } from "../../src/base/bytes.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { DiskOperation, DiskResult } from "../../src/base/disk.ts";
import type { EntryHead, HardState } from "../../src/base/entry.ts";
import {
  type LogIndex,
  NO_INDEX,
  NO_TERM,
  type NodeId,
  type Offset,
  type PartitionId,
  type Term,
} from "../../src/base/ids.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { Checkpoint } from "../../src/log/checkpoint.ts";
import { HARD_STATE_FILE } from "../../src/log/file-names.ts";
import type { Lane } from "../../src/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import { PLAIN_VALUES, type RecordValues } from "../clients/sim-record.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { ClassicGroups } from "./answers/classic-groups.ts";
import { copiesIn } from "./answers/compacted-topics.ts";
import { checkGroupWork, GroupAnswers } from "./answers/groups.ts";
import { TopicAnswers } from "./answers/topic-answers.ts";
import { DiskWatch } from "./disk/disk-watch.ts";
import { PoisonedNodes } from "./disk/poisoned-nodes.ts";
import { type BackupContext, checkBackups } from "./history/backups.ts";
import { CommittedRecords } from "./history/committed-records.ts";
import { checkCursors } from "./history/cursors.ts";
import { checkFences } from "./history/fences.ts";
import { checkHistory } from "./history/history.ts";
import { checkBySearch } from "./history/porcupine.ts";
import { checkSeeks } from "./history/seeks.ts";
import { checkTopicAppends } from "./history/topic-appends.ts";
import { LedTerms } from "./raft/led-terms.ts";
import { LostEntries } from "./raft/lost-entries.ts";
import { Promises } from "./raft/promises.ts";
import { type Durability, Safety } from "./raft/safety.ts";
import { type Vote, voteOf } from "./raft/vote.ts";
import {
  type AskedTrim,
  findOldRecords,
  findTooManyBytes,
  findUnaskedTrim,
  hasRetention,
} from "./retention/default-retention.ts";
import { findUnheld } from "./retention/held-records.ts";
import { checkLogTime } from "./retention/log-time.ts";
import { RequestedTrims } from "./retention/requested-trims.ts";
import { TopicRetention } from "./retention/topic-retention.ts";
import { GroupModel } from "./state/group-model.ts";
import { checkReplay } from "./state/replayed-state.ts";
import { ReplicatedState } from "./state/replicated-state.ts";
import { describePartition, ofDefaultTopic, TopicModel } from "./state/topic-model.ts";
import type { Finding } from "./violation.ts";

/** A disk, its last known hard state, and the vote in it. */
interface WatchedDisk {
  readonly computer: Computer;
  readonly watch: DiskWatch;
  hardState: HardState | null;
  vote: Vote;
}

const NO_VOTERS = { kind: "set", voters: [], learners: [] } as const;
const NO_VOTE: Vote = { term: NO_TERM, votedFor: null };

export class Checkers implements Observer {
  readonly #values: RecordValues;
  readonly #disks = new Map<NodeId, WatchedDisk>();
  /** The node whose Raft was already checked in this turn. */
  #looked: NodeId | null = null;
  readonly #down = new Set<NodeId>();
  /** Nodes that give a client a backup. Until that ends they keep the files that it needs. */
  readonly #backingUp = new Set<NodeId>();
  #stage: Stage | null = null;
  #safety: Safety | null = null;
  #promises: Promises | null = null;
  #silence: PoisonedNodes | null = null;
  #ledTerms: LedTerms | null = null;
  #meaning: ReplicatedState | null = null;
  #topics: TopicModel | null = null;
  #topicAnswers: TopicAnswers | null = null;
  #requestedTrims: RequestedTrims | null = null;
  #topicRetention: TopicRetention | null = null;
  #groups: GroupModel | null = null;
  #classicGroups: ClassicGroups | null = null;
  #archive: CommittedRecords | null = null;
  /** The offset at which each node's log had to begin when that was last checked. */
  readonly #starts = new Map<NodeId, number>();
  /** The trims that operators requested, committed or not. Each goes further than the last. */
  readonly #askedTrims: AskedTrim[] = [];
  #losses: LostEntries | null = null;
  #isExcused = false;

  /** `values` decodes what the clients wrote. */
  constructor(values = PLAIN_VALUES) {
    this.#values = values;
  }

  attach(stage: Stage): void {
    const voters = [...new Set(stage.nodes.map(({ member }) => member))];
    const report = (finding: Finding) => stage.report({ ...finding, at: stage.now });
    const termBefore = (index: LogIndex, lastTerm: Term) => safety.lineage.termAt(index, lastTerm);
    const durability: Durability = {
      holds: (node, index, term) =>
        this.#disk(node).keptTermAt(index, termBefore) === term ||
        this.#confirmedTermAt(node, index) === term ||
        this.#losses?.owedTermAt(node, index, termBefore) === term,
      termAt: (node, index) =>
        this.#confirmedTermAt(node, index) ?? this.#disk(node).keptTermAt(index, termBefore),
      hardState: (node) => voteOn(this.#watched(node)),
    };
    const safety = new Safety(voters, durability, report);
    this.#losses = new LostEntries(safety.committed, termBefore, report);
    const meaning = new ReplicatedState(safety.committed, stage.plan.options.producersMax, report);
    const topics = new TopicModel(safety.committed, report);
    this.#topics = topics;
    this.#requestedTrims = new RequestedTrims(topics, safety.committed);
    this.#topicRetention = new TopicRetention(topics, safety.committed, stage.plan);
    const archive = new CommittedRecords(safety.committed, this.#values);
    this.#stage = stage;
    this.#safety = safety;
    this.#meaning = meaning;
    this.#archive = archive;
    this.#ledTerms = new LedTerms(stage.plan.options.batchBytesMax, report);
    const answers = new TopicAnswers(safety.committed, topics, report, () => stage.now);
    this.#topicAnswers = answers;
    const model = new GroupModel(safety.committed, topics, report);
    const groups = new GroupAnswers(safety.committed, model, report);
    this.#groups = model;
    this.#classicGroups = new ClassicGroups(model, report);
    const truth = { safety, meaning, topics: answers, groups };
    this.#promises = new Promises(truth, durability, report);
    this.#silence = new PoisonedNodes(report);
    // Gossip removes members that have failed for long, without an operator.
    if (stage.plan.discovery !== null) safety.memberships.wished(NO_VOTERS);
    for (const node of stage.nodes) this.meet(node);
  }

  /** Follows the disk of a computer from now on, instead of an earlier one with this name. */
  meet(computer: Computer): void {
    const { name, disk } = computer;
    const { safety } = this.#parts();
    const [meaning, archive] = [this.#meaning, this.#archive];
    const watch: DiskWatch = new DiskWatch(disk, {
      wrote: (head) => {
        safety.wrote(name, head);
        this.#requestedTrims?.seen(head);
        const announced = this.#requestedTrims?.announcedFrom;
        this.#topicRetention?.seen(head, this.#parts().stage.now, announced);
      },
      checkpointed: (checkpoint, isInstall) => {
        if (isInstall) this.#installs(name, checkpoint);
        else {
          meaning?.checkpointed(name, checkpoint);
          this.#topicAnswers?.checkpointed(name, checkpoint.at.index);
        }
      },
      leaves: (head, frame) => archive?.leaves(head, frame),
      destroyed: (head, frame) => archive?.destroyed(head, frame),
      trimmed: (base) => {
        archive?.trimmed(base.index);
        safety.trimmed(name, base, meaning?.furthestStart ?? base.endOffset);
        this.#checkKept(name, base.index);
      },
      vanished: (file, last) => safety.vanished(name, file, last),
      outlived: (index, older) => {
        // A node that is opening its log removes checkpoints that it cannot read.
        if (computer.raft !== null) safety.outlived(name, index, older);
      },
    });
    this.#disks.set(name, { computer, watch, hardState: null, vote: NO_VOTE });
  }

  #installs(name: NodeId, checkpoint: Checkpoint): void {
    const { safety } = this.#parts();
    this.#meaning?.checkpointed(name, checkpoint);
    const standing = this.#disk(name).find(checkpoint.at.index)?.head ?? null;
    safety.installs(name, checkpoint.at, standing, this.#disk(name).base);
    // The entries before it are gone from this disk.
    this.#archive?.trimmed(checkpoint.at.index);
    safety.trimmed(name, checkpoint.at, this.#meaning?.furthestStart ?? checkpoint.at.endOffset);
    this.#checkKept(name, checkpoint.at.index);
  }

  /** A disk removes the entries up to `index`. Checks that no reader needs any of them. */
  #checkKept(node: NodeId, index: LogIndex): void {
    const { stage } = this.#parts();
    const startOf = (id: PartitionId) => this.#requestedTrims?.startFor(id, index) ?? (0 as Offset);
    const { lastIndex } = this.#parts().safety.committed;
    const isReplaced = (...of: Parameters<TopicAnswers["isReplaced"]>) =>
      this.#topicAnswers?.isReplaced(...of) === true;
    const kept = this.#topics?.findKept(index, lastIndex, startOf, isReplaced) ?? null;
    if (kept === null) return;
    const { offset, index: at } = kept.batch;
    const first = `entry ${at} has the records of ${describePartition(kept.in)} from offset ${offset}`;
    const facts = [first, `${node} removes the entries up to ${index}`];
    stage.report({ property: "trim-agreed", facts, node, at: stage.now });
  }

  nodeStarted(node: Computer): void {
    // A node that stopped cleanly did not crash, so its end is handled now.
    if (node.life > 1 && !this.#down.has(node.name)) this.#wentDown(node);
    this.#down.delete(node.name);
    this.#topicRetention?.nodeStarted(this.#parts().stage.now);
  }

  nodeCrashed(node: Computer): void {
    this.#wentDown(node);
    this.#parts().safety.auditCommitted();
  }

  #wentDown(node: Computer): void {
    const { safety, promises } = this.#parts();
    if (this.#looked === node.name) this.#looked = null;
    this.#down.add(node.name);
    this.#backingUp.delete(node.name);
    this.#ledTerms?.wentDown(node.name);
    // First forgets the commit index, which the node had only in memory. A power loss may bring
    // back truncated entries at indexes that the node knew to be committed.
    safety.crashed(node.name, null);
    const disk = this.#disk(node.name);
    const reloaded = disk.reload();
    this.#losses?.wentDown(node, disk);
    safety.crashed(node.name, reloaded);
    promises.crashed(node.name);
    this.#starts.delete(node.name);
  }

  diskTampered(node: Computer): void {
    const disk = this.#disk(node.name);
    this.#losses?.tampered(node.name, disk);
    this.#parts().safety.crashed(node.name, disk.reload());
  }

  diskReplaced(node: Computer): void {
    this.#parts().safety.replaced(node.name);
    this.#losses?.replaced(node.name);
  }

  afterTurn(node: Computer): void {
    this.#look(node);
    this.#silence?.afterTurn(node);
    this.#ledTerms?.afterTurn(node);
    this.#promises?.afterTurn(node);
    this.#looked = null;
  }

  operationSubmitted(node: Computer): void {
    this.#look(node);
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    const { safety } = this.#parts();
    this.#silence?.completed(node, operation, result);
    // A write that failed may be partly done. The disk is read again when the node is down.
    const disk = this.#disk(node.name);
    if (result.kind === "failed") {
      disk.failed();
      return;
    }
    const isLess = disk.completed(operation);
    if ("file" in operation && operation.file === HARD_STATE_FILE) this.#losses?.noted(node, disk);
    if (isLess) safety.auditCommitted();
    const leftover = disk.takeLeftover();
    if (leftover !== null) safety.truncated(node.name, leftover);
    if (operation.kind === "sync" && operation.file === HARD_STATE_FILE) {
      safety.raiseFloor(node.name, voteOn(this.#watched(node.name)), "stored");
    }
  }

  frameSent(
    from: Computer,
    to: NodeId,
    _lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    this.#look(from);
    if (message === null) {
      this.#ledTerms?.frameSent(from, to, frame);
      this.#topicAnswers?.received(
        to,
        copiesIn(frame, this.#parts().stage.plan.options.batchBytesMax),
      );
      return;
    }
    this.#silence?.sent(from, to, message);
    this.#ledTerms?.sent(from, to, message);
    if (message.kind === "append-request" && message.startOffset !== undefined)
      this.#trimAnnounced(from.name, to, message.startOffset);
    if (message.kind === "append-request" && message.keptFrom !== undefined)
      this.#requestedTrims?.announced(message.keptFrom);
    if (message.kind === "append-request")
      for (const head of message.entries) this.#requestedTrims?.seen(head);
    this.#losses?.sent(from.name, to, message);
    this.#parts().promises.sent(from.name, to, message);
  }

  /**
   * A leader may announce a trim that is not committed, but only one that an operator asked for.
   */
  #trimAnnounced(from: NodeId, to: NodeId, startOffset: Offset): void {
    const { stage, safety } = this.#parts();
    const asked = Math.max(this.#askedStart, this.#meaning?.startOffset ?? 0);
    if (startOffset > asked && !hasRetention(stage.plan))
      safety.trimAnnounced(from, to, startOffset, asked as Offset);
    this.#meaning?.reported(startOffset);
  }

  frameTaken(node: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "append-request")
      this.#topicAnswers?.received(node.name, message.entries);
  }

  noticed(node: Computer, notice: Notice): void {
    const { what, facts } = notice;
    if (what === "backup-began") this.#backingUp.add(node.name);
    else if (what.startsWith("backup-")) this.#backingUp.delete(node.name);
    if (what !== "peer-message-dropped") return;
    const { stage, safety } = this.#parts();
    const speaker = stage.nodes.find(({ raft }) => raft?.self === facts.from)?.raft;
    if (speaker != null) safety.drops(node, speaker, String(facts.why));
  }

  offered(node: Computer, request: ClientRequest): void {
    this.#parts().promises.asked(node.name, request);
    this.#requestedTrims?.offered(request);
    this.#classicGroups?.offered(node, request, this.#parts().stage.now);
    const { stage } = this.#parts();
    this.#topicRetention?.offered(request, stage.now, () => votersOf(stage));
    if (request.kind === "change-membership")
      this.#parts().safety.memberships.wished(request.change);
    if (request.kind !== "append" || request.topic !== undefined) return;
    const { control } = request.draft;
    if (control?.kind !== "trim" || control.startOffset <= this.#askedStart) return;
    const afterIndex = this.#parts().safety.committed.lastIndex;
    this.#askedTrims.push({ startOffset: control.startOffset, afterIndex });
  }

  get #askedStart(): number {
    return this.#askedTrims.at(-1)?.startOffset ?? 0;
  }

  answered(node: Computer, answer: Answer): void {
    this.#look(node);
    this.#silence?.answered(node, answer);
    this.#classicGroups?.answered(node, answer, this.#parts().stage.now);
    const stoppedAt = node.raft === null ? node.host?.status().commitIndex : NO_INDEX;
    this.#parts().promises.answered(node.name, answer, stoppedAt);
  }

  /** The last entry that a power loss now would surely leave on the node's disk. */
  certainIndexOf(node: NodeId): LogIndex {
    return this.#disk(node).certainIndex;
  }

  excused(): void {
    this.#isExcused = true;
  }

  atEnd(): void {
    const { stage, safety } = this.#parts();
    safety.auditCommitted();
    const members = safety.memberships.committed?.members.map(({ id }) => id) ?? [];
    for (const { name, host, raft, isOutside } of stage.nodes)
      if (host !== null && !isOutside && !this.#isExcused)
        this.#promises?.rested(name, raft !== null && members.includes(raft.self));
    if (!this.#isExcused) {
      this.#checkLogs();
      this.#checkTrims();
      this.#checkHeld();
    }
    this.#checkStates();
    this.#groups?.follow();
    const all = [...this.#disks.values()].map(({ watch }) => watch);
    const batches = this.#archive?.byIndex(this.#wholeDisks(), all) ?? new Map();
    const log = this.#archive?.clientLog(batches) ?? { records: [], batchEnds: [] };
    const { calls } = stage.history;
    const { heads } = safety.committed;
    const leadingMs = this.#isExcused ? 0 : (this.#topicRetention?.leadingMs(stage.now) ?? 0);
    const finding =
      (this.#isExcused ? null : checkLogTime(stage, heads.at(-1) ?? null)) ??
      checkHistory(calls, log) ??
      checkSeeks(calls, heads, this.#meaning?.furthestStart ?? 0) ??
      checkBackups(calls, this.#backupContext(heads)) ??
      this.#topicAnswers?.findWrongBackup(calls) ??
      checkCursors(calls, heads) ??
      checkFences(calls, ofDefaultTopic(heads), log) ??
      (this.#topics === null ? null : checkTopicAppends(calls, batches, this.#topics)) ??
      this.#topicRetention?.findEarlyTrim() ??
      (this.#isExcused ? null : this.#topicRetention?.findExcess(stage.now, votersOf(stage))) ??
      (this.#topicAnswers && this.#topicRetention?.findLostKey(this.#topicAnswers)) ??
      checkGroupWork(calls, this.#groups?.renumbered) ??
      findOldRecords(stage.plan, heads, stage.now / 1000, leadingMs) ??
      findUnaskedTrim(stage.plan, heads, this.#askedTrims) ??
      checkReplay(heads, stage.plan.options.producersMax) ??
      checkBySearch(calls, log);
    if (finding !== null) stage.report({ ...finding, at: stage.now });
  }

  #backupContext(committed: readonly EntryHead[]): BackupContext {
    const { producersMax } = this.#parts().stage.plan.options;
    const applied = (...facts: Parameters<ReplicatedState["applied"]>) =>
      this.#meaning?.applied(...facts);
    return { committed, producersMax, applied };
  }

  /** Checks the state of Raft once per turn, before any output of the turn is checked. */
  #look(node: Computer): void {
    if (this.#looked === node.name) return;
    this.#looked = node.name;
    const raft = node.raft ?? this.#lastOfLeader(node);
    if (raft === null) return;
    const { safety } = this.#parts();
    const before = safety.lastSeen(node.name);
    safety.observe(node.name, node.life, raft);
    if (raft !== before) {
      this.#checkLatest(node, before, raft);
      const { stage } = this.#parts();
      this.#topicRetention?.changed(raft, stage.now);
    }
    this.#checkStart(node, raft.commitIndex);
  }

  /**
   * After a start or a truncation, the state against which a leader checks appends must be the one
   * that the remaining entries produce.
   */
  #checkLatest({ name, host }: Computer, before: RaftStatus | null, raft: RaftStatus): void {
    const tail = this.#parts().safety.tailAfterCut(before, raft);
    const latest = tail === null ? null : (host?.latestState() ?? null);
    if (tail === null || latest?.index !== raft.lastIndex) return;
    this.#meaning?.latest(name, tail, latest);
  }

  /** The log must begin where its committed entries say. */
  #checkStart({ name, host }: Computer, commitIndex: LogIndex): void {
    const { stage, safety } = this.#parts();
    if (commitIndex > safety.committed.lastIndex || host === null) return;
    const expected = this.#meaning?.startOffsetAt(commitIndex) ?? 0;
    if ((this.#starts.get(name) ?? 0) === expected) return;
    const { startOffset, commitIndex: applied } = host.status();
    if (applied !== commitIndex) return;
    this.#starts.set(name, expected);
    if (startOffset === expected) return;
    const first = `by all entries up to index ${commitIndex} the log begins at offset ${expected}`;
    const facts = [first, `${name}, which has applied them, begins its log at ${startOffset}`];
    stage.report({ property: "state-agrees", facts, node: name, at: stage.now });
  }

  /**
   * A leader may commit and stop in the same turn. Then its state is gone when its outputs are
   * checked, but only the leader could know of that commit.
   */
  #lastOfLeader(node: Computer): RaftStatus | null {
    const { safety } = this.#parts();
    const last = safety.lastSeen(node.name);
    if (last?.role !== "leader") return null;
    const commitIndex = node.host?.status().commitIndex ?? NO_INDEX;
    if (commitIndex <= safety.committed.lastIndex) return null;
    const committedMembership =
      safety.memberships.at(commitIndex, last.lastTerm) ?? last.committedMembership;
    return { ...last, commitIndex, committedMembership };
  }

  /** Every running member has every committed entry, or a checkpoint that replaces it. */
  #checkLogs(): void {
    const { stage, safety } = this.#parts();
    const { committed, memberships } = safety;
    const members = memberships.committed?.members ?? null;
    for (const { name, host, raft, isOutside } of stage.nodes) {
      const isMember = members === null || members.some(({ id }) => id === raft?.self);
      if (host === null || isOutside || !isMember) continue;
      const disk = this.#disk(name);
      for (let index = committed.lastIndex; index >= 1; index--) {
        const term = disk.certainTermAt(index, (at, last) => safety.lineage.termAt(at, last));
        const expected = committed.at(index)?.term;
        if (term === expected || expected === undefined) continue;
        if (this.#confirmedTermAt(name, index as LogIndex) === expected) continue;
        const has = `its disk surely has ${term === null ? "no entry" : `term ${term}`} there`;
        const facts = [
          committed.describe(index),
          `${name} is up and has recovered, but ${has}`,
        ] as const;
        stage.report({ property: "divergence", facts, node: name, at: stage.now });
        return;
      }
    }
  }

  /** Each running node has removed the files that the trims allow it to remove. */
  #checkTrims(): void {
    const { stage, safety } = this.#parts();
    const members = safety.memberships.committed?.members ?? null;
    for (const { name, host, raft, isOutside, disk } of stage.nodes) {
      // A trim by age may be so new that the node is still removing files.
      if (host === null || raft === null || isOutside || disk.isBusy) continue;
      if (this.#backingUp.has(name)) continue;
      const startOffset = this.#meaning?.startOffsetAt(raft.commitIndex) ?? (0 as Offset);
      // Trimmed records stay until there is a checkpoint behind them.
      const entryBytes = this.#disk(name).entryBytesFrom(startOffset);
      const isMember = members === null || members.some(({ id }) => id === raft.self);
      const excess = findTooManyBytes(stage.plan, name, entryBytes, isMember);
      if (excess !== null && this.#topics?.isUsed !== true) {
        stage.report({ ...excess, at: stage.now });
        return;
      }
    }
  }

  /** Each running member has all records that the committed entries keep. */
  #checkHeld(): void {
    const { stage, safety } = this.#parts();
    const members = safety.memberships.committed?.members.map(({ id }) => id) ?? [];
    const startOffset = this.#meaning?.startOffset ?? (0 as Offset);
    const { lastIndex } = safety.committed;
    const committed = { members, startOffset, lastIndex };
    const finding = findUnheld(stage.nodes, committed, this.#topics, this.#topicAnswers);
    if (finding !== null) stage.report({ ...finding, at: stage.now });
  }

  /** The state of each node must be the one that its entries produce. */
  #checkStates(): void {
    for (const { name, host } of this.#parts().stage.nodes) {
      const state = host?.committedState() ?? null;
      if (state !== null) this.#meaning?.applied(name, state.index, state.bytes);
    }
  }

  /** The disks that have all committed entries, from where their logs begin. */
  #wholeDisks(): DiskWatch[] {
    const { committed } = this.#parts().safety;
    const last = committed.at(committed.lastIndex);
    if (last === null) return [];
    const watches = [...this.#disks.values()].map(({ watch }) => watch);
    return watches.filter((watch) => watch.certainTermAt(last.index) === last.term);
  }

  /**
   * The term of an entry that a disk has confirmed to its running node, if the disk has lied; else
   * null. The node cannot know that a write was lost. After a truncation that the disk did not do,
   * it continues with entries that the watch regards as gone.
   */
  #confirmedTermAt(node: NodeId, index: LogIndex): Term | null {
    const { raft, disk } = this.#watched(node).computer;
    if (!disk.hasLied || raft === null || raft.durableIndex < index) return null;
    return this.#safety?.lineage.termAt(index, raft.lastTerm) ?? null;
  }

  #disk(node: NodeId): DiskWatch {
    return this.#watched(node).watch;
  }

  #watched(node: NodeId): WatchedDisk {
    const watched = this.#disks.get(node);
    if (watched === undefined) throw new Error(`${node} is not in the plan`);
    return watched;
  }

  #parts(): { stage: Stage; safety: Safety; promises: Promises } {
    const [stage, safety, promises] = [this.#stage, this.#safety, this.#promises];
    if (stage === null || safety === null || promises === null)
      throw new Error("attach comes first");
    return { stage, safety, promises };
  }
}

/** The vote that a power loss now would leave. The same object as long as it does not change. */
function voteOn(watched: WatchedDisk): Vote {
  const { hardState } = watched.watch;
  if (hardState !== watched.hardState) {
    watched.hardState = hardState;
    watched.vote = voteOf(hardState);
  }
  return watched.vote;
}

/** The places of the voters that run, by the latest committed members. */
function votersOf({ nodes }: Pick<Stage, "nodes">): number[] {
  const running = nodes.filter(({ isOutside }) => !isOutside);
  const known = running.flatMap(({ raft }) => raft ?? []);
  const [latest] = known.toSorted((a, b) => b.commitIndex - a.commitIndex);
  const voters = latest?.committedMembership.voters ?? [];
  return running
    .filter(({ raft }) => voters.some((id) => id === raft?.self))
    .map(({ place }) => place);
}
