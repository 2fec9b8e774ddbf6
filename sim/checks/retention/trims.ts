// Checks that records are removed only for a reason: a disk drops only what a trim covers or its
// archive has, also when it installs a snapshot. And a
// trim was requested by a client or follows from a limit. A leader announces only committed trims to
// members with full disks. A leader of 0.6, which links cannot refuse, announces
// others too, so plans that imitate it allow those.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type NodeId, type Offset } from "../../../src/core/base/ids.ts";
import type { Control, EntryHead, LogPoint } from "../../../src/core/entries/entry.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { mayFoundAgain, type Plan } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { readOldHistory } from "../old-history.ts";
import { describePartition, type PartitionModel, type TopicBatch } from "../state/topic-model.ts";
import { AnsweringVoters } from "./answering-voters.ts";
import { findShortDefault } from "./default-size.ts";
import { TopicRetentionModel } from "./topic-retention.ts";

export class TrimsChecker extends Checker {
  readonly #truth: GroundTruth;
  readonly #retention: TopicRetentionModel;
  readonly #answering = new AnsweringVoters();
  /** Whether a leader may trim the default topic by itself. */
  #hasLimits: boolean;
  /** How often a node is restarted with a limit. */
  readonly #shortenings: number;
  /** The furthest trim of each partition that was requested or proposed, committed or not. */
  readonly #requested = new Map<number, number>();
  /** The topics that a client has asked to delete. */
  readonly #deleted = new Set<string>();
  /** The highest index that a leader has announced as the first entry that topics need. */
  #announced = NO_INDEX;
  /** Nodes whose archives may have gaps. They must be complete again in the end (progress.ts). */
  readonly #damaged = new Set<Computer>();

  constructor(truth: GroundTruth, plan: Plan) {
    super();
    const { retentionBytes, retentionMs } = plan.options;
    this.#shortenings = plan.mishaps.filter(({ kind }) => kind === "shorten-retention").length;
    this.#hasLimits = this.#shortenings > 1 || retentionBytes !== null || retentionMs !== null;
    this.#truth = truth;
    this.#retention = new TopicRetentionModel(truth.topics, truth.committed, plan);
    for (const { head } of readOldHistory(plan))
      if (head.control?.kind === "trim")
        this.#request(head.control.partition?.id ?? 0, head.control.startOffset);
    truth.listen((node) => ({
      wrote: (head) => this.#proposed(node, head),
      trimmed: (base) => this.#checkDropped(node, base),
      unarchived: (heads) => this.#checkUnarchived(node, heads),
    }));
  }

  inherit(former: TrimsChecker): void {
    this.#retention.inherit(former.#retention);
  }

  nodeStarted(): void {
    this.#retention.nodeStarted(this.stage.now);
  }

  bitsRotted(node: Computer): void {
    this.#damaged.add(node);
  }

  diskTampered(node: Computer): void {
    this.#damaged.add(node);
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    // The limit of a single node applies only if there is no other voter.
    if (this.#shortenings > 0 && raft.membership.voters.length === 1) this.#hasLimits = true;
    this.#answering.raftChanged(this.stage, node, raft);
  }

  frameTaken(_node: Computer, from: NodeId, message: RaftMessage | null): void {
    this.#answering.frameTaken(from, message);
  }

  /** The places of the voters that run, and whose clocks this node must know if it leads. */
  #knownClocks({ raft }: Computer): number[] {
    const running = this.#truth.voterPlaces;
    if (raft?.role !== "leader") return running;
    return this.#answering.placesFor(this.stage, raft).filter((place) => running.includes(place));
  }

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind !== "append") return;
    this.#retention.offered(request, this.stage.now, () => [
      this.#knownClocks(node),
      this.#truth.voterCount,
    ]);
    const [{ topic }, { control }] = [request, request.draft];
    const partitionsOf = (name: string): readonly PartitionModel[] =>
      this.#truth.topics.topicAt(name, Infinity)?.partitions ?? [];
    if (control?.kind === "topic" && control.change.kind === "delete") {
      this.#deleted.add(control.change.name);
      for (const { id } of partitionsOf(control.change.name)) this.#request(id, Infinity);
    }
    if (control?.kind !== "trim") return;
    const id = topic === undefined ? 0 : partitionsOf(topic.name)[topic.partition ?? 0]?.id;
    if (id !== undefined) this.#request(id, control.startOffset);
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message?.kind !== "append-request") return;
    const { startOffset, keptFrom = NO_INDEX, entries } = message;
    for (const { control } of entries)
      if (control?.kind === "trim" && control.partition !== undefined)
        this.#request(control.partition.id, control.startOffset);
    if (startOffset === undefined) return;
    this.#checkRequested(from, startOffset);
    if (this.stage.plan.options.announcesEarly !== true)
      this.#checkCommitted(from, startOffset, keptFrom);
    if (keptFrom > this.#announced) this.#announced = keptFrom;
    this.#truth.state.reported(startOffset);
  }

  #checkCommitted(leader: Computer, startOffset: Offset, keptFrom: LogIndex): void {
    const { state } = this.#truth;
    if (!state.isDefined) return;
    const what =
      startOffset > state.startOffset
        ? `the records before ${startOffset}`
        : keptFrom > (state.keptFrom ?? Infinity)
          ? `the entries before ${keptFrom}`
          : null;
    if (what === null) return;
    const first = `${leader.name} lets a full member delete ${what}`;
    this.fail("trim-agreed", leader, first, "no committed entry trims them");
  }

  atEnd(): void {
    this.report(this.#retention.findEarlyTrim());
    this.report(this.#retention.findLostKey(this.#truth.topicAnswers));
    const { plan } = this.stage;
    const { retentionBytes, retentionMs } = plan.options;
    const hasOtherReasons = retentionMs !== null || this.#shortenings > 0 || mayFoundAgain(plan);
    if (retentionBytes === null || hasOtherReasons) return;
    this.report(
      findShortDefault(this.#truth.committed.heads, retentionBytes, this.#requested.get(0) ?? 0),
    );
  }

  #request(partition: number, startOffset: number): void {
    this.#requested.set(partition, Math.max(startOffset, this.#requested.get(partition) ?? 0));
  }

  #proposed(node: Computer, head: EntryHead): void {
    this.#retention.seen(head, this.stage.now, this.#announced);
    if (head.control?.kind !== "trim") return;
    const { partition, startOffset } = head.control;
    if (head.index > readOldHistory(this.stage.plan).length)
      this.#checkUnlimited(node, head.control);
    if (partition !== undefined) this.#request(partition.id, startOffset);
    // A restored log has the trims of an earlier cluster.
    else if (!mayFoundAgain(this.stage.plan)) this.#checkRequested(node, startOffset);
  }

  /**
   * In a topic that never had limits, a trim goes only as far as a client has asked, or as committed
   * objects reach. That holds before its commit too, because full members do not wait for it.
   */
  #checkUnlimited(node: Computer, trim: Extract<Control, { kind: "trim" }>): void {
    const { topics } = this.#truth;
    const { plan } = this.stage;
    const partition = trim.partition && topics.partition(trim.partition.id);
    if (!partition || !plan.store || mayFoundAgain(plan) || topics.hadLimits(partition)) return;
    const isLocal = trim.partition?.discards !== true;
    if (isLocal && this.#deleted.has(partition.topic)) return;
    const spans = isLocal ? topics.offload.objects.flatMap((object) => object.spans) : [];
    const offloaded = spans.findLast(({ id }) => id === partition.id)?.end ?? 0;
    const allowed = Math.max(offloaded, this.#retention.furthestRequested(partition));
    if (trim.startOffset <= allowed) return;
    const reason = isLocal ? "no client and no committed object allows" : "no client has asked for";
    const first = `${reason} a trim of ${describePartition(partition)} beyond offset ${allowed}`;
    const second = `${node.name} ${isLocal ? "trims" : "discards"} the records before ${trim.startOffset}`;
    this.fail("trim-agreed", node, first, second);
  }

  #checkRequested(node: Computer, startOffset: Offset): void {
    const requested = Math.max(this.#requested.get(0) ?? 0, this.#truth.state.startOffset);
    if (this.#hasLimits || startOffset <= requested) return;
    const first = `the log has no limits, and no client asked for a trim beyond offset ${requested}`;
    this.fail("trim-agreed", node, first, `${node.name} trims the records before ${startOffset}`);
  }

  /** A disk drops the entries up to this point. No reader may need any of them. */
  #checkDropped(node: Computer, { index }: LogPoint): void {
    this.#checkNeedless(node, `the entries up to ${index}`, (each) => each <= index);
  }

  /** Frames after the start of the log are of a snapshot that was not installed. */
  #checkUnarchived(node: Computer, heads: readonly EntryHead[]): void {
    const logBegins = this.#truth.diskOf(node.name).stores[0]?.base ?? 0;
    const indexes = new Set(heads.map(({ index }) => index));
    this.#checkNeedless(node, "an archive file", (each) => each < logBegins && indexes.has(each));
  }

  #checkNeedless(node: Computer, what: string, isGone: (index: LogIndex) => boolean): void {
    const { state, topics, topicAnswers } = this.#truth;
    const disk = this.#truth.diskOf(node.name);
    const mayHaveGaps = this.#damaged.has(node) || node.disk.hasLied || node.disk.hasMisread;
    if (mayHaveGaps && node.disk.files.some((file) => file.includes("archive"))) return;
    const archived = disk.archivedIndexes;
    for (const partition of [topics.default, ...topics.partitions]) {
      const { id, batches, lists } = partition;
      const start = id === 0 ? state.furthestStart : topics.localStartOf(id);
      const isAnnounced = ({ index, end }: Pick<TopicBatch, "index" | "end">): boolean =>
        id !== 0 && index < this.#announced && end <= (this.#requested.get(id) ?? 0);
      const isLost = (each: Pick<TopicBatch, "index" | "end">): boolean =>
        each.end > start && isGone(each.index) && !archived.has(each.index) && !isAnnounced(each);
      const kept =
        batches.find((batch) => isLost(batch) && !topicAnswers.isReplaced(partition, batch)) ??
        lists.find(isLost);
      if (kept === undefined) continue;
      const first = `entry ${kept.index} has records or outcomes that ${describePartition(partition)} keeps`;
      this.fail("trim-agreed", node, first, `${node.name} removes ${what}`);
      return;
    }
  }
}
