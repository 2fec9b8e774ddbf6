// What is true of one log: what each disk would keep in a power loss, which entries are committed,
// and the topics and groups that they describe. Raft's safety is checked on the way, because an
// entry counts as committed only if its commit was allowed. It sees each event before the checkers
// that read it.

import { assert } from "../../src/core/base/assert.ts";
import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type NodeId, type Term } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { BATCH_BYTES_MAX } from "../../src/core/entries/topics.ts";
import { HARD_STATE_FILE } from "../../src/core/log/format/file-names.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../src/core/raft/protocol.ts";
import type { LoggedRecord } from "../clients/history.ts";
import type { ShortRequest } from "../cluster/requests.ts";
import type { Computer, Stage } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import { copiesIn } from "./answers/compacted-topics.ts";
import { TopicAnswers } from "./answers/topic-answers.ts";
import { Checker } from "./checker.ts";
import { type DiskListener, DiskWatch } from "./disk/disk-watch.ts";
import type { OldEntry } from "./old-history.ts";
import type { CommittedLog } from "./raft/committed-log.ts";
import { DurabilityChecker } from "./raft/durability-checker.ts";
import { LostEntries } from "./raft/lost-entries.ts";
import { type Durability, Safety } from "./raft/safety.ts";
import { type Vote, voteOf } from "./raft/vote.ts";
import { GroupModel } from "./state/group-model.ts";
import { checkReplay } from "./state/replayed-state.ts";
import { ReplicatedState } from "./state/replicated-state.ts";
import { TopicContents } from "./state/topic-contents.ts";
import { TopicModel } from "./state/topic-model.ts";

/** A member that one of the old clusters once had. */
const REMOVED_MEMBER = "n3" as NodeId;

export class GroundTruth extends Checker implements Durability {
  readonly safety: Safety = new Safety(this, this.report);
  readonly committed: CommittedLog = this.safety.committed;
  readonly topics: TopicModel = new TopicModel(this.committed, this.report);
  readonly contents: TopicContents = new TopicContents(this.committed);
  readonly groups: GroupModel = new GroupModel(this.committed, this.topics, this.report);
  readonly topicAnswers: TopicAnswers = new TopicAnswers(
    this.committed,
    this.topics,
    this.report,
    () => this.stage.now,
  );
  readonly state: ReplicatedState;
  readonly #termBefore = this.safety.lineage.termAt.bind(this.safety.lineage);
  readonly #promises = new DurabilityChecker(this.safety, this, this.report);
  readonly #losses = new LostEntries(this.committed, this.#termBefore, this.report);
  readonly #disks = new Map<NodeId, { readonly computer: Computer; readonly watch: DiskWatch }>();
  readonly #listeners: ((node: Computer) => DiskListener)[] = [(node) => this.#listenerFor(node)];
  readonly #down = new Set<NodeId>();
  /** The node whose Raft was already checked in this turn. */
  #looked: Computer | null = null;

  constructor({ options, discovery }: Plan) {
    super();
    this.state = new ReplicatedState(this.committed, options.producersMax, this.report);
    // Gossip removes members that have failed for long, without an operator.
    if (discovery !== null)
      this.safety.memberships.wished({ kind: "set", voters: [], learners: [] });
  }

  override attach(stage: Stage): void {
    super.attach(stage);
    for (const node of stage.nodes) this.meet(node);
    stage.history.loggedRecords = (topic) => this.recordsOf(topic);
  }

  /** The run begins with these committed entries, and with disks that have a part of them. */
  inherit(history: readonly OldEntry[]): void {
    const { nodes } = this.stage;
    const writer = nodes[0] as Computer;
    const listeners = this.#listeners.map((make) => make(writer));
    this.safety.memberships.wished({ kind: "remove", name: REMOVED_MEMBER });
    for (const { head, frame } of history) {
      for (const each of listeners) each.wrote?.(head, frame);
      if (head.kind === "topic-records") this.topicAnswers.sent(head, frame);
      this.committed.extend(head, writer.name, head.term);
      for (const each of listeners) each.leaves?.(head, frame);
    }
    for (const node of nodes) this.#wentDown(node);
  }

  recordsOf(topic: string): LoggedRecord[] {
    const partitions = this.topics.topicAt(topic, Infinity)?.partitions ?? [];
    return partitions.flatMap((each) => this.contents.of(each));
  }

  /** The committed members that run and have not failed for good. */
  get members(): Computer[] {
    const members = this.safety.memberships.committed?.members ?? [];
    return this.stage.nodes.filter(
      ({ raft, isOutside }) => !isOutside && members.some(({ id }) => id === raft?.self),
    );
  }

  /** The places of those that vote. */
  get voterPlaces(): number[] {
    const voters = this.safety.memberships.committed?.voters ?? [];
    return this.members
      .filter(({ raft }) => voters.some((id) => id === raft?.self))
      .map(({ place }) => place);
  }

  get voterCount(): number {
    return this.safety.memberships.committed?.voters.length ?? 0;
  }

  // ---- disks ----

  /** Adds a listener to each disk. Call it before the run begins. */
  listen(listenerFor: (node: Computer) => DiskListener): void {
    this.#listeners.push(listenerFor);
  }

  /** Follows the disk of a computer from now on, instead of an earlier one with this name. */
  meet(computer: Computer): void {
    const watch = new DiskWatch(computer.disk, ...this.#listeners.map((make) => make(computer)));
    this.#disks.set(computer.name, { computer, watch });
  }

  diskOf(node: NodeId): DiskWatch {
    const watch = this.#disks.get(node)?.watch;
    assert(watch !== undefined, "the node is in the plan", node);
    return watch;
  }

  get disks(): DiskWatch[] {
    return [...this.#disks.values()].map(({ watch }) => watch);
  }

  holds(node: NodeId, index: LogIndex, term: Term): boolean {
    return (
      this.diskOf(node).keptTermAt(index, this.#termBefore) === term ||
      this.#confirmedTermAt(node, index) === term ||
      this.#losses.owedTermAt(node, index, this.#termBefore) === term ||
      this.#losses.hasForgotten(node, index, term)
    );
  }

  termAt(node: NodeId, index: LogIndex): Term | null {
    return (
      this.#confirmedTermAt(node, index) ?? this.diskOf(node).keptTermAt(index, this.#termBefore)
    );
  }

  /** Like `termAt`, but null if the disk lacks an earlier entry. */
  gaplessTermAt(node: NodeId, index: LogIndex): Term | null {
    return (
      this.#confirmedTermAt(node, index) ?? this.diskOf(node).certainTermAt(index, this.#termBefore)
    );
  }

  hardState(node: NodeId): Vote {
    return voteOf(this.diskOf(node).hardState);
  }

  /**
   * The term of an entry that a disk has confirmed to its running node, if the disk has lied; else
   * null. The node cannot know that a write or a truncation was lost.
   */
  #confirmedTermAt(node: NodeId, index: LogIndex): Term | null {
    const computer = this.#disks.get(node)?.computer;
    const raft = computer?.disk.hasLied === true ? computer.raft : null;
    return raft === null || raft.durableIndex < index
      ? null
      : this.#termBefore(index, raft.lastTerm);
  }

  #listenerFor(node: Computer): DiskListener {
    const { name } = node;
    return {
      wrote: (head, frame) => {
        this.safety.wrote(name, head);
        this.contents.wrote(head, frame);
      },
      checkpointed: (checkpoint, isInstall) => {
        const [{ at }, disk] = [checkpoint, this.diskOf(name)];
        this.state.checkpointed(name, checkpoint);
        if (isInstall) this.safety.installs(name, at, disk.find(at.index)?.head ?? null, disk.base);
        else this.topicAnswers.checkpointed(name, at.index);
      },
      vanished: (file, last) => this.safety.vanished(name, file, last),
      outlived: (index, older) => {
        // A node that is opening its log removes checkpoints that it cannot read.
        if (node.raft !== null) this.safety.outlived(name, index, older);
      },
    };
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    const { name } = node;
    const disk = this.diskOf(name);
    // A write that failed may be partly done. The disk is read again when the node is down.
    if (result.kind === "failed") {
      disk.failed();
      return;
    }
    const hasLostEntries = disk.completed(operation);
    if ("file" in operation && operation.file === HARD_STATE_FILE) {
      this.#losses.noted(node, disk);
      if (operation.kind === "sync") this.safety.raiseFloor(name, this.hardState(name), "stored");
    }
    if (hasLostEntries) this.safety.auditCommitted();
    const leftover = disk.takeLeftover();
    if (leftover !== null) this.safety.truncated(name, leftover);
  }

  diskTampered({ name }: Computer): void {
    this.#losses.tampered(name, this.diskOf(name));
    this.safety.crashed(name, this.diskOf(name).reload());
  }

  diskReplaced({ name, isRolledBack = false, hasOldVolume = false }: Computer): void {
    const isOlder = isRolledBack || hasOldVolume;
    this.safety.replaced(name, isOlder);
    this.#losses.replaced(name, isOlder ? this.diskOf(name) : null);
  }

  // ---- starts and crashes ----

  nodeStarted(node: Computer): void {
    // A node that stopped cleanly did not crash, so its end is handled now.
    if (node.life > 1 && !this.#down.has(node.name)) this.#wentDown(node);
    this.#down.delete(node.name);
    this.topicAnswers.started(
      node.name,
      node.isRolledBack || node.hasOldVolume || node.disk.hasLied,
    );
  }

  nodeCrashed(node: Computer): void {
    this.#wentDown(node);
    this.safety.auditCommitted();
  }

  #wentDown(node: Computer): void {
    if (this.#looked === node) this.#looked = null;
    this.#down.add(node.name);
    // First forgets the commit index, which the node had only in memory. A power loss may bring
    // back truncated entries at indexes that the node knew to be committed.
    this.safety.crashed(node.name, null);
    const disk = this.diskOf(node.name);
    const reloaded = disk.reload();
    this.#losses.wentDown(node, disk);
    this.safety.crashed(node.name, reloaded);
  }

  // ---- turns ----

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind === "change-membership") this.safety.memberships.wished(request.change);
  }

  frameTaken({ name }: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "append-request") this.topicAnswers.received(name, message.entries);
  }

  frameSent(
    from: Computer,
    to: NodeId,
    _lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    this.#poll(from);
    if (message === null) {
      this.topicAnswers.received(to, copiesIn(frame, BATCH_BYTES_MAX));
      return;
    }
    this.#losses.sent(from.name, to, message, from.isRolledBack);
    this.#promises.sent(from.name, to, message);
  }

  noticed(node: Computer, { what, facts }: Notice): void {
    if (what === "copy-caught-up") this.#losses.caughtUp(node.name, this.diskOf(node.name));
    if (what !== "peer-reply-ignored") return;
    const speaker = this.stage.nodes.find(({ raft }) => raft?.self === facts.from)?.raft;
    if (speaker != null) this.safety.drops(node, speaker);
  }

  operationSubmitted(node: Computer): void {
    this.#poll(node);
  }

  answered(node: Computer): void {
    this.#poll(node);
  }

  afterTurn(node: Computer): void {
    this.#poll(node);
    this.#looked = null;
  }

  /** Checks the state of Raft once per turn, before any output of the turn is checked. */
  #poll(node: Computer): void {
    if (this.#looked === node) return;
    this.#looked = node;
    const raft = node.raft ?? this.#lastOfLeader(node);
    if (raft !== null) this.safety.observe(node.name, node.life, raft);
  }

  /**
   * A leader may commit and stop in the same turn. Then its state is gone when its outputs are
   * checked, but only the leader could know of that commit.
   */
  #lastOfLeader({ name, host }: Computer): RaftStatus | null {
    const last = this.safety.lastSeen(name);
    if (last?.role !== "leader") return null;
    const commitIndex = host?.status().commitIndex ?? NO_INDEX;
    if (commitIndex <= this.committed.lastIndex) return null;
    const committedMembership =
      this.safety.memberships.at(commitIndex, last.lastTerm) ?? last.committedMembership;
    return { ...last, commitIndex, committedMembership };
  }

  /** Also for a cluster that could not recover: nodes agree as far as they have got. */
  atEnd(): void {
    this.safety.auditCommitted();
    this.groups.follow();
    for (const { name, host, raft } of this.stage.nodes) {
      const state = host?.committedState() ?? null;
      if (state !== null) this.state.applied(name, state.index, state.bytes);
      const last = Math.min(raft?.commitIndex ?? 0, raft?.durableIndex ?? 0) as LogIndex;
      for (let index = last; index > 0; index--) {
        const term = this.termAt(name, index);
        if (term !== null) this.committed.compare(index, term, name);
      }
    }
    if (this.state.isDefined)
      this.report(checkReplay(this.committed.heads, this.stage.plan.options.producersMax));
  }
}
