// Background work is done on a cluster that never runs for long: it stops or sleeps again and again,
// each time for hours or days. The other outcomes let the cluster run until the work is done, so this
// one is judged before the faults end. Its times leave out the rests, which take no simulated time.

import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { isEmptied } from "../../../src/core/entries/entry.ts";
import { WINDOW_PARTS } from "../../../src/core/node/wire/snapshot-wire.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Plan } from "../../plan/plan.ts";
import { clockErrorMs } from "../retention/retention.ts";
import {
  describePartition,
  type PartitionModel,
  type TopicBatch,
  type TopicVersion,
} from "../state/topic-model.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

/** Work is due after twice its limit and this time. Each run loses its beginning and its end. */
const SLACK_MS = 9000;
/** A node must doubt a longer rest, because it looks like a wrong clock. */
const DOUBTED_MS = 25 * 3_600_000;

export class RestingWork extends OutcomeChecker {
  /** When each entry was first committed, in ms, by index. */
  readonly #committedAt: number[] = [0];
  /** When each batch was first sent, by its checksum. */
  readonly #offeredAt = new Map<number, number>();

  readonly #starts = new Map<Computer, number>();
  /** When each running backup began, in ms. */
  readonly #backups = new Map<Computer, number>();
  /** Whether a node awaited a snapshot until it failed for good, just before the judgement. */
  #outsiderAwaitedSnapshot = false;

  nodeStarted(node: Computer): void {
    this.#starts.set(node, (this.#starts.get(node) ?? 0) + 1);
    this.#backups.delete(node);
  }

  nodeLeftOutside(node: Computer): void {
    this.#outsiderAwaitedSnapshot ||= this.#awaitsSnapshot(node);
  }

  noticed(node: Computer, { what }: Notice): void {
    if (what === "backup-began") this.#backups.set(node, this.stage.now / 1000);
    if (what === "backup-ended") this.#backups.delete(node);
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind === "append" && !this.#offeredAt.has(request.draft.bodyCrc))
      this.#offeredAt.set(request.draft.bodyCrc, this.stage.now / 1000);
  }

  raftChanged(_node: Computer, { commitIndex }: RaftStatus): void {
    while (this.#committedAt.length <= commitIndex) this.#committedAt.push(this.stage.now / 1000);
  }

  healed(): void {
    const topics = this.truth.topics
      .topicsAt(Infinity)
      .filter((topic) => this.#isPlainAndUnchanged(topic));
    const ofTopic = ({ partitions, settings }: TopicVersion): CheckFinding | null =>
      firstOf(partitions, (partition) => {
        const { cleanup, tombstoneMs, compactAfterMs, retentionMs, retentionBytes } = settings;
        if (cleanup === "compact")
          return this.#findReplaced(partition, tombstoneMs + compactAfterMs);
        if (cleanup !== "delete" || retentionMs === null || retentionBytes !== null) return null;
        return this.#findEarly(partition, retentionMs) ?? this.#findExpired(partition, retentionMs);
      });
    this.report(firstOf(topics, ofTopic) ?? this.#findIdleGroup());
  }

  #isPlainAndUnchanged({ name, id, settings, local }: TopicVersion): boolean {
    return local === null && this.truth.topics.topicAt(name, id)?.settings === settings;
  }

  #findEarly(partition: PartitionModel, limitMs: number): CheckFinding | null {
    const { plan } = this.stage;
    if (restsOf(plan).some((ms) => ms <= DOUBTED_MS)) return null;
    return firstOf(partition.starts, ({ index, value }) => {
      const youngest = partition.batches.findLast(({ offset }) => offset < value);
      const offeredAt = this.#offeredAt.get(youngest?.bodyCrc ?? 0) ?? -Infinity;
      const ageMs = Math.ceil((this.#committedAt[index] ?? Infinity) - offeredAt);
      if (ageMs + clockErrorMs(plan) >= limitMs) return null;
      const first = `${describePartition(partition)} keeps records for ${limitMs} ms`;
      const second = `entry ${index} removes one that is ${ageMs} ms old, if the clocks were wrong`;
      return violated("topic-retention-keeps", first, second);
    });
  }

  #findExpired(partition: PartitionModel, limitMs: number): CheckFinding | null {
    const due = partition.batches.filter(({ index }) => this.#isOverdue(index, limitMs));
    return this.#findOnDisks(
      partition,
      due,
      limitMs,
      `has expired, with a retention of ${limitMs} ms`,
    );
  }

  /**
   * The last record of a partition always stays. The manual allows a running node another day for few
   * tombstones, which no plan lasts, so this needs a restart after each rest.
   */
  #findReplaced(partition: PartitionModel, limitMs: number): CheckFinding | null {
    const rests = restsOf(this.stage.plan).length / this.stage.nodes.length;
    if (this.truth.members.some((node) => (this.#starts.get(node) ?? 0) <= rests)) return null;
    const old = partition.batches.filter(({ index }) => this.#isOverdue(index, limitMs));
    // Tombstones wait for all members.
    const tombstonesWait =
      this.#outsiderAwaitedSnapshot ||
      this.truth.members.some((member) => this.#awaitsSnapshot(member));
    const end = old.at(-1)?.offset ?? 0;
    const records = this.truth.contents.of(partition).filter(({ offset }) => offset <= end);
    const latest = new Map(records.map((record) => [record.key?.join(), record]));
    const needed = records.filter((record) => {
      if (record.key === null) return true;
      return (
        latest.get(record.key.join()) === record && (record.value.length > 0 || tombstonesWait)
      );
    });
    const due = old.filter(
      (batch) =>
        batch.end <= end &&
        !needed.some(({ offset }) => batch.offset <= offset && offset < batch.end),
    );
    return this.#findOnDisks(
      partition,
      due,
      limitMs,
      "has only replaced records and old tombstones",
    );
  }

  /** A link that drops most of each window of parts may need longer for a snapshot than a leader lasts. */
  #awaitsSnapshot({ raft }: Computer): boolean {
    const { linkFramesMax, transitFramesMax } = this.stage.plan.network;
    if (Math.min(linkFramesMax, transitFramesMax || Infinity) >= WINDOW_PARTS || raft === null)
      return false;
    return this.truth.members.some(
      ({ host }) => (host?.log().startIndex ?? 0) > raft.lastIndex + 1,
    );
  }

  /** A backup keeps its files. If its client has lost the answer, it lasts until its timeout. */
  #hasLongBackup(member: Computer): boolean {
    return this.stage.now / 1000 - (this.#backups.get(member) ?? Infinity) > SLACK_MS;
  }

  #findOnDisks(
    partition: PartitionModel,
    due: readonly TopicBatch[],
    limitMs: number,
    why: string,
  ): CheckFinding | null {
    // A member needs its time after it has joined, and tombstones wait for all members.
    const joined = this.truth.committed.heads.findLast(({ kind }) => kind === "membership");
    if (joined === undefined || !this.#isOverdue(joined.index, limitMs)) return null;
    const members = this.truth.members.filter(
      (member) => !this.#awaitsSnapshot(member) && !this.#hasLongBackup(member),
    );
    return firstOf(members, ({ name }) => {
      const { stores, archive } = this.truth.diskOf(name);
      const files = [...stores.map(({ watch }) => watch), ...archive.map(([, watch]) => watch)];
      const heads = files.flatMap(({ archived }) => archived.map(({ head }) => head));
      const kept = new Set(heads.filter((head) => !isEmptied(head)).map(({ index }) => index));
      const batch = due.find(({ index }) => kept.has(index));
      if (batch === undefined) return null;
      const first = `the batch at offset ${batch.offset} of ${describePartition(partition)} ${why}`;
      const second = `${name} still has it after ${this.#ageOf(batch.index)} ms of uptime`;
      return violated("rests-delay-only", first, second, name);
    });
  }

  #findIdleGroup(): CheckFinding | null {
    const { committed, topics } = this.truth;
    const limitMs = topics.settingAt("offsets-expiry-ms", Infinity);
    const usedAt = new Map<string, LogIndex>();
    for (const { control, index } of committed.heads) {
      if (control?.kind === "group") usedAt.set(control.change.group, index);
      if (control?.kind === "expiry") for (const name of control.groups) usedAt.delete(name);
    }
    return firstOf([...usedAt], ([name, index]) => {
      // The raise of an old log removes the groups that had expired in it.
      const isGone = this.truth.groups.at(name, committed.lastIndex) === null;
      if (isGone || !this.#isOverdue(index, limitMs)) return null;
      const first = `idle groups expire after ${limitMs} ms`;
      const second = `${name} is still there after ${this.#ageOf(index)} ms of uptime`;
      return violated("rests-delay-only", first, second);
    });
  }

  #isOverdue(index: LogIndex, limitMs: number): boolean {
    return this.#ageOf(index) > 2 * limitMs + SLACK_MS;
  }

  #ageOf(index: LogIndex): number {
    return Math.round(this.stage.now / 1000 - (this.#committedAt[index] ?? Infinity));
  }
}

/** Whether the whole cluster rests repeatedly. Any other fault may keep a member from its work. */
export function onlyRests(plan: Plan): boolean {
  const isRest = (fault: Plan["mishaps"][number]): boolean =>
    fault.kind === "interrupt"
      ? fault.request === "repair"
      : ["wall-step", "stop", "crash", "crash-at-moment"].includes(fault.kind);
  return plan.hasRests === true && plan.mishaps.every(isRest);
}

function restsOf({ mishaps }: Plan): number[] {
  return mishaps.flatMap((each) => (each.kind === "wall-step" ? each.byMs : []));
}
