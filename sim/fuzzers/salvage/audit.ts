// Compares what a recovered node serves with the model. The model then becomes what was found, so
// that the next recovery is checked as strictly.

import { decodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import type { Offset } from "../../../src/core/base/ids.ts";
import { bodyOf, isMarker, type PartitionSpan, spanOf } from "../../../src/core/entries/entry.ts";
import { decodeBatch } from "../../../src/core/entries/record-batch.ts";
import { DEFAULT_TOPIC, type RecordBounds } from "../../../src/core/entries/topics.ts";
import { demand, demandAll } from "../expectations.ts";
import {
  type Fact,
  GROUP,
  type Model,
  type SalvagePartition,
  type SalvageTopic,
  type StoredRecord,
} from "./model.ts";
import type { SalvageSituation } from "./situations.ts";
import type { SoleNode } from "./sole-node.ts";
import type { Survivors } from "./survivors.ts";
import { appendOf } from "./workload.ts";

/** What the recovery has told the operator. */
export interface SalvageReport {
  readonly gaps: readonly PartitionSpan[];
  readonly hidden: readonly PartitionSpan[];
  readonly notes: readonly string[];
  /** The last entry that it has kept. */
  readonly lastIndex: number;
  /** Where it has ended `default`, if it has left out later records. */
  readonly earlyEnd?: number | undefined;
}

type Server = Pick<SoleNode, "ask" | "get" | "access">;

export class Audit {
  readonly #node: Server;
  readonly #survivors: Survivors;
  readonly #report: SalvageReport;
  readonly #reached: Set<SalvageSituation>;

  constructor(
    node: Server,
    survivors: Survivors,
    report: SalvageReport,
    reached: Set<SalvageSituation>,
  ) {
    this.#node = node;
    this.#survivors = survivors;
    this.#report = report;
    this.#reached = reached;
  }

  run(model: Model): void {
    this.#checkTopics(model);
    this.#checkUsers(model);
    this.checkEarlyEnd(model.default);
    const [group] = this.#node.get("groups", { kind: "read-groups", names: [GROUP] }).groups;
    for (const partition of [...model.partitions, model.default]) {
      const { id, place, commits } = partition;
      const offset = group?.offsets.find((each) => each.id === id)?.offset ?? -1;
      partition.commits = this.#settle(`the group's offset in ${id}`, commits, -1, offset);
      const found = readPartition(this.#node, partition);
      this.checkRecords(partition, found);
      demand(offset <= found.endOffset, "a group skips no new record", { place, offset });
      this.#retry(partition);
    }
  }

  #checkTopics(model: Model): void {
    const survivors = this.#survivors;
    const { topics } = this.#node.get("topics", { kind: "read-topics", names: null });
    for (const { name } of topics)
      demand(name === DEFAULT_TOPIC || model.topics.has(name), "no topic is invented", { name });
    for (const [name, facts] of model.topics) {
      const info = topics.find((topic) => topic.name === name);
      const isIt = ({ value }: Fact<SalvageTopic | null>): boolean =>
        value?.id === info?.id && value?.partitions.length === info?.partitions.length;
      const topic = info && facts.findLast(isIt)?.value;
      const possible = survivors.possible(facts, null);
      // A topic or partition that was created after a lost entry may be left out.
      for (const [nth, { index, value }] of facts.entries()) {
        if (value === null || index <= survivors.doubtIndex) continue;
        const before = facts[nth - 1]?.value ?? null;
        const isGrown = before?.id === value.id;
        if (!isGrown || possible.some((each) => each?.id === value.id))
          possible.push(isGrown ? before : null);
      }
      const ids = { id: info?.id, possibleIds: possible.map((each) => each?.id) };
      const found = info === undefined ? null : topic;
      demand(found !== undefined && possible.includes(found), `${name} is as it was`, ids);
      model.topics.set(name, this.#rebased(facts, found));
    }
  }

  #checkUsers({ users }: Model): void {
    const { mode, rules } = this.#node.access;
    const { doubtIndex, tornIndex, knowsEnd } = this.#survivors;
    const isExact = doubtIndex === Infinity && (knowsEnd || this.#report.notes.length === 0);
    demand(mode === "on" || !isExact, "users stay in force", { mode });
    demand(mode !== "on" || doubtIndex >= tornIndex, "users are suspended after a lost entry");
    for (const [user, facts] of users) {
      const hasRule = rules.some(({ principal }) => principal === `User:${user}`);
      users.set(user, this.#settle(`the rule of ${user}`, facts, false, hasRule));
    }
  }

  /** `default` may end at a lost record, if that keeps more. The model then forgets the rest. */
  checkEarlyEnd(partition: SalvagePartition): void {
    const { earlyEnd, gaps } = this.#report;
    if (earlyEnd === undefined) return;
    const { records, ends, commits } = partition;
    const isSupplied = ({ index, offset }: StoredRecord): boolean =>
      index <= this.#survivors.backupIndex && !isIn(gaps, 0, offset);
    const isLost = (record: StoredRecord): boolean =>
      this.#isGone(record.index) && !isSupplied(record);
    const earlier = records.filter(({ offset }) => offset < earlyEnd);
    const next = records[earlier.length];
    const isAtLoss = next?.offset === earlyEnd && isLost(next) && isIn(gaps, 0, earlyEnd);
    demand(isAtLoss, "default ends at a lost record", { earlyEnd });
    const lastRunOf = (all: StoredRecord[]): number => all.length - 1 - all.findLastIndex(isLost);
    const later = records
      .slice(earlier.length)
      .filter(({ index }) => index < this.#survivors.tornIndex);
    demand(lastRunOf(earlier) > lastRunOf(later), "default keeps its longer run", { earlyEnd });
    const limited = ({ index, value }: Fact<number>) => ({
      index,
      value: Math.min(value, earlyEnd),
    });
    partition.records = earlier;
    partition.ends = ends.map(limited);
    partition.commits = commits.map(limited);
    this.#reached.add("default ends early");
  }

  checkRecords(partition: SalvagePartition, found: Found): void {
    const survivors = this.#survivors;
    const { id, place, records, isCompacted } = partition;
    const { startOffset, endOffset } = found;
    const read = new Set(found.records.map(({ offset }) => offset));
    const known = [...partition.trimmed, ...records];
    const stored = new Map(known.map((record) => [record.offset, record]));
    for (const { offset, key, value } of found.records) {
      const own = stored.get(offset);
      demand(own?.key === key && own.value === value, "a record is at its offset", {
        place,
        read: { offset, key, value },
        written: own,
      });
      demand(!isIn(this.#report.gaps, id, offset), "a listed gap has no record", { place, offset });
      const outcome = own.transaction?.outcome ?? "commit";
      demand(outcome === "commit", "no aborted record is read", { place, own });
      if (!survivors.isWhole(own.index) && own.index <= survivors.backupIndex)
        this.#reached.add("a backup supplies a record");
    }
    const visible = records.filter(
      ({ transaction }) => (transaction?.outcome ?? "commit") === "commit",
    );
    const latest = new Map(visible.map((record) => [record.key, record]));
    for (const record of isCompacted ? latest.values() : visible) {
      if ((record.offset < startOffset && !isCompacted) || read.has(record.offset)) continue;
      const isDeleted = isCompacted && record.value === "";
      const isTrimmed = isDeleted && record.offset < startOffset;
      if (!isTrimmed && this.#mayLack(partition, record)) continue;
      demand(isDeleted, "an intact record is kept", { place, record });
      const older = found.records.find(({ key }) => key === record.key);
      demand(older === undefined, "a deleted key does not return", { place, record, older });
      this.#reached.add("a deleted key stays deleted");
    }
    // `default` has no gaps, so it begins after the last one before its end, and cannot skip offsets at its end.
    const gapEnds = this.#report.gaps.flatMap((gap) =>
      id === 0 && gap.id === 0 && gap.offset < endOffset ? gap.offset + gap.count : [],
    );
    const isCut = gapEnds.at(-1) === startOffset;
    const lastLost = records.findLast(({ index }) => this.#isGone(index));
    if (isCut)
      demand(startOffset <= (lastLost?.offset ?? -1) + 1, "default loses no later record", {
        startOffset,
      });
    // Compaction trims the records that it has removed.
    const starts = isCut || isCompacted ? [{ index: 0, value: startOffset }] : partition.starts;
    partition.starts = this.#settle(`the start of ${id}`, starts, 0, startOffset);
    const knownIndex = id === 0 ? survivors.doubtIndex : survivors.tornIndex;
    const used = partition.ends.findLast(({ index }) => index < knownIndex)?.value ?? 0;
    demand(endOffset >= used, "no offset is used twice", { place, used, endOffset });
    partition.ends = [{ index: this.#report.lastIndex, value: endOffset }];
    partition.hadGaps ||= this.#report.gaps.some((gap) => gap.id === id);
    partition.trimmed = known.filter(({ offset }) => offset < startOffset);
    partition.records = known.filter(({ offset }) => read.has(offset));
  }

  #isGone(index: number): boolean {
    return !this.#survivors.isWhole(index) || this.#survivors.hasLostRemovalOf(index);
  }

  /** Whether a missing record has a reason, and the operator was told. */
  #mayLack({ id, place, isCompacted, hadGaps }: SalvagePartition, record: StoredRecord): boolean {
    const survivors = this.#survivors;
    const { index, offset, transaction, isUnanswered } = record;
    if (isUnanswered || Math.max(index, transaction?.endIndex ?? 0) >= survivors.tornIndex)
      return true;
    // A backup cannot tell whether a purged tombstone has deleted a key.
    if (!survivors.isWhole(index) && (isCompacted || index > survivors.backupIndex)) {
      const isListed =
        isIn(this.#report.gaps, id, offset) || (id === 0 && index >= survivors.doubtIndex);
      const isSupplied = transaction !== undefined && index <= survivors.backupIndex;
      demand(isListed || isSupplied, "a lost record is in a listed gap", {
        place,
        record,
        gaps: this.#report.gaps,
      });
      this.#reached.add("a record is lost");
      if (isListed) return true;
    }
    if (survivors.hasLostRemovalOf(index)) return true;
    if (transaction === undefined) return false;
    // Only a transaction's own markers decide it after a lost entry, or without its abort list.
    const isPurged =
      isCompacted && !hadGaps && survivors.knowsCompactionOf(index) && !survivors.hadMarker(record);
    const lacksList = survivors.lost.some(({ kind }) => kind === "abort-list");
    const isUndecided = survivors.doubtIndex < Infinity || (lacksList && !isPurged);
    const mayHide =
      isUndecided &&
      isIn(this.#report.hidden, id, offset) &&
      survivors.hasGapInTransaction(id, record);
    if (mayHide) this.#reached.add("a committed transaction is hidden");
    return mayHide;
  }

  /** The producer sends its last batches again, in their order. */
  #retry(partition: SalvagePartition): void {
    const { place, sent } = partition;
    const isKept = ({ first }: (typeof sent)[number]): boolean =>
      first !== null && (first.offset < partition.start || partition.records.includes(first));
    const hasAll = sent.every(isKept);
    for (const batch of sent.splice(0).slice(-3)) {
      const { first } = batch;
      if (first !== null && first.offset < partition.start) continue;
      if (first !== null && this.#survivors.hasLostRemovalOf(first.index)) continue;
      const answer = this.#node.ask(appendOf(batch.draft, place));
      if (answer.kind !== "appended") {
        demand(!hasAll, "a producer without a lost batch goes on", { place, answer });
        continue;
      }
      const { index, offset, duplicate } = answer;
      if (isKept(batch)) {
        demandAll(
          { duplicate, hasFirstOffset: offset === batch.first?.offset },
          "a retry is not doubled",
          {
            place,
            answer,
          },
        );
        this.#reached.add("an intact batch is repeated");
      } else {
        demand(!duplicate, "an acknowledged retry is stored", { place, answer });
        demand(offset >= partition.end, "no offset is used twice", { place, answer });
        partition.add({ index, offset }, batch.records);
        this.#reached.add("a lost batch is stored again");
      }
    }
  }

  #settle<Value>(what: string, facts: Fact<Value>[], first: Value, found: Value): Fact<Value>[] {
    const possible = this.#survivors.possible(facts, first);
    demand(possible.includes(found), `${what} is as it was`, { found, possible });
    return this.#rebased(facts, found);
  }

  #rebased<Value>(facts: Fact<Value>[], value: Value): Fact<Value>[] {
    const { lastIndex } = this.#report;
    const kept = facts.filter(({ index }) => index <= lastIndex);
    return kept.at(-1)?.value === value ? kept : [...kept, { index: lastIndex, value }];
  }
}

function isIn(spans: readonly PartitionSpan[], id: number, offset: number): boolean {
  return spans.some(
    (span) => span.id === id && span.offset <= offset && offset < span.offset + span.count,
  );
}

export interface Found extends RecordBounds {
  readonly records: readonly Pick<StoredRecord, "offset" | "key" | "value">[];
}

/** Reads as a consumer does, which gets only committed records. */
export function readPartition(node: Server, { place }: Pick<SalvagePartition, "place">): Found {
  const [bounds] = node.get("partitions", {
    kind: "read-partitions",
    partitions: [place],
  }).partitions;
  demand(bounds !== undefined && !isFault(bounds), "a partition exists", { place });
  const { startOffset, endOffset } = bounds;
  const records: Found["records"][number][] = [];
  for (let from: number = startOffset; from < endOffset;) {
    const parts = [{ topic: place, from: from as Offset, bytesMax: 8192, wait: false }];
    const request = { kind: "fetch-partitions", parts, bytesMax: Infinity } as const;
    const result = node.get("fetched-partitions", request).parts[0]?.result;
    // Only a gap is left, at which a consumer waits for the next record.
    if (result !== undefined && isFault(result) && result.code === "offset-out-of-range") break;
    demand(result !== undefined && !isFault(result), "a partition can be read", {
      place,
      from,
      result,
    });
    let next: number = result.nextOffset ?? 0;
    for (const entry of result.entries) {
      demand(entry.kind !== "joined", "batches are joined only on request");
      const { offset, count } = spanOf(entry) as PartitionSpan;
      next = Math.max(next, offset + count);
      for (const { offsetDelta, key, value } of (!isMarker(entry) && decodeBatch(bodyOf(entry))) ||
        []) {
        const texts = {
          key: decodeUtf8(key ?? new Uint8Array()) ?? "",
          value: decodeUtf8(value) ?? "",
        };
        if (offset + offsetDelta >= from) records.push({ offset: offset + offsetDelta, ...texts });
      }
    }
    demand(next > from, "a reader makes progress", { place, from, result });
    from = next;
  }
  return { startOffset, endOffset, records };
}
