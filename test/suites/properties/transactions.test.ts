// The transactions of the state against a model that keeps every record with its transaction, and
// finds everything by searching. Commits lag, tails are truncated, and checkpoints are restored.

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import {
  type LogIndex,
  NO_INDEX,
  type Offset,
  type PartitionId,
  type Term,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import {
  type AbortList,
  abortListDraft,
  decodeAbortList,
  findRange,
} from "../../../src/core/entries/abort-list.ts";
import { controlDraft, decodeControl, draftIn, trimOf } from "../../../src/core/entries/control.ts";
import {
  type Control,
  clockDraft,
  type Draft,
  type EntryHead,
  FRAME_HEADER_BYTES,
  headOf,
} from "../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { markerDraft } from "../../../src/core/entries/transaction-marker.ts";
import type {
  Outcome,
  ProducerEpoch,
  TransactionChange,
} from "../../../src/core/entries/transactions.ts";
import { State } from "../../../src/core/state/state.ts";
import {
  ABORTED_RANGES_MAX,
  EPOCH_MAX,
} from "../../../src/core/state/transactions/transactions.ts";

const NOW = 1000 as WallMs;
const TOPICS = ["s", "t"] as const;

interface Transaction {
  outcome: Outcome | null;
  offset: number | null;
}

interface Topic {
  readonly id: PartitionId;
  start: number;
  /** By offset. A marker has no transaction. */
  readonly entries: { readonly head: EntryHead; readonly of: Transaction | null }[];
  readonly lists: AbortList[];
}

interface Model {
  producers: Record<string, { producerId: number; epoch: number; open: Transaction | null }>;
  topics: Record<string, Topic>;
  topicsCreated: number;
  groupOffset: number | null;
}

class Log {
  state = State.empty(10);

  /** Returns the entry, or the code of the refusal. */
  append(draft: Draft, id = ""): EntryHead | string {
    const admission = this.state.admit(draft, {
      expectedEndOffset: null,
      transaction: { id, isImplicit: true },
    });
    return admission.kind === "refused" ? admission.fault.code : this.force(draft);
  }

  force(draft: Draft): EntryHead {
    const { end } = this.state;
    const head = headOf(draft, (end.index + 1) as LogIndex, 1 as Term, end);
    this.state.append(head);
    return head;
  }

  /** True if it is admitted. The state gets what a follower would decode. */
  control(control: Control): boolean {
    const draft = controlDraft(control, NOW);
    const decoded = decodeControl(draft.kind, draft.bytes.subarray(FRAME_HEADER_BYTES)) as Control;
    return typeof this.append({ ...draft, control: decoded }) !== "string";
  }

  change(change: TransactionChange): boolean {
    return this.control({ kind: "transaction", change });
  }
}

const KINDS = [
  "init",
  "init",
  "records",
  "records",
  "records",
  "records",
  "records",
  "offsets",
  "commit",
  "commit",
  "abort",
  "abort",
  "timeout",
  "marker",
  "marker",
  "marker",
  "trim",
  "list",
  "list",
  "rare",
  "replicate",
  "replicate",
  "truncate",
] as const;
const STEP = fc.record({
  kind: fc.constantFrom(...KINDS),
  id: fc.constantFrom("a", "b"),
  name: fc.constantFrom(...TOPICS),
  n: fc.nat(59),
});
type Step = typeof STEP extends fc.Arbitrary<infer Value> ? Value : never;

class Run extends Log {
  model: Model = { producers: {}, topics: {}, topicsCreated: 0, groupOffset: null };
  /** The model after each step, from the last committed one on. */
  versions: { index: LogIndex; model: Model }[] = [];

  constructor() {
    super();
    this.control({ kind: "feature-level", level: 3 });
    for (const name of TOPICS) this.create(name);
    this.versions.push({ index: this.state.end.index, model: structuredClone(this.model) });
    this.replicate(0);
  }

  create(name: string): void {
    this.control({
      kind: "topic",
      change: { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS },
    });
    this.model.topics[name] = {
      id: ++this.model.topicsCreated as PartitionId,
      start: 0,
      entries: [],
      lists: [],
    };
  }

  step(step: Step): void {
    const { kind, id, name, n } = step;
    if (kind === "replicate") this.replicate(n % this.versions.length);
    else if (kind === "truncate") this.truncate(n % this.versions.length, n < 30);
    else if (kind === "marker") this.marker();
    else if (kind === "list") this.list(this.model.topics[name] as Topic, 1 + (n % 3));
    else if (kind === "trim") this.trim(this.model.topics[name] as Topic, n);
    else if (kind === "rare" && n < 15) {
      this.force({ ...clockDraft(NOW), kind: "recovered" });
      for (const each of Object.keys(this.model.producers)) this.decide(each, "abort", true);
      this.model.producers = {};
    } else if (kind === "rare") {
      this.control({ kind: "topic", change: { kind: "delete", name } });
      this.create(name);
    } else if (kind === "init" || this.model.producers[id] === undefined) {
      const newProducerId = this.state.end.index;
      this.change({ kind: "init", id, by: null, timeoutMs: 1, newProducerId });
      this.decide(id, "abort", true);
      this.model.producers[id] ??= { producerId: newProducerId, epoch: 0, open: null };
    } else this.request(step);
    this.versions.push({ index: this.state.end.index, model: structuredClone(this.model) });
  }

  /** Every fifth request is a late one, of the epoch before. It must have no effect. */
  request({ kind, id, name, n }: Step): void {
    const producer = this.model.producers[id] as Model["producers"][string];
    const isLate = n % 5 === 4 && producer.epoch > 0;
    const by = { producerId: producer.producerId, epoch: producer.epoch - Number(isLate) };
    if (kind === "timeout") {
      this.change({ kind, id });
      this.decide(id, "abort", true);
    } else if (kind === "commit" || kind === "abort") {
      const raisesEpoch = n % 2 === 0;
      const isAdmitted = this.change({
        kind: "end",
        id,
        by,
        outcome: kind,
        raisesEpoch,
        commits: [],
      });
      if (producer.open !== null) expect(isAdmitted).toBe(!isLate);
      if (isAdmitted && !isLate) this.decide(id, kind, raisesEpoch);
    } else {
      const owes = this.state.transactions
        .owedMarkers()
        .some((each) => each.producerId === by.producerId);
      const open = producer.open ?? { outcome: null, offset: null };
      const offsets = [{ partition: 0 as PartitionId, offset: n as Offset, metadata: "" }];
      const isAdmitted =
        kind === "offsets"
          ? this.change({ kind, id, by, commit: { kind: "commit", group: "g", by: null, offsets } })
          : this.records(id, by, this.model.topics[name] as Topic, open);
      expect(isAdmitted).toBe(!isLate && !owes);
      if (isAdmitted) producer.open = open;
      if (isAdmitted && kind === "offsets") open.offset = n;
    }
  }

  records(id: string, by: ProducerEpoch, topic: Topic, of: Transaction): boolean {
    const own = topic.entries.filter(({ head }) => head.producerId === by.producerId);
    const sequence = own.filter((each) => each.of !== null && each.head.epoch === by.epoch).length;
    const draft: Draft = {
      ...clockDraft(NOW),
      ...by,
      kind: "records",
      count: 1,
      sequence,
      transaction: "records",
    };
    const head = this.append(
      draftIn(draft, topic.id, topic.entries.length as Offset, NO_INDEX),
      id,
    );
    if (typeof head === "string") return false;
    expect(own.at(-1)?.of ?? of, "a marker is between two transactions").toBe(of);
    topic.entries.push({ head, of });
    return true;
  }

  decide(id: string, outcome: Outcome, raisesEpoch: boolean): void {
    const producer = this.model.producers[id];
    if (producer === undefined) return;
    if (producer.open !== null) producer.open.outcome = outcome;
    if (outcome === "commit")
      this.model.groupOffset = producer.open?.offset ?? this.model.groupOffset;
    producer.open = null;
    producer.epoch += Number(raisesEpoch);
  }

  marker(): void {
    const [marker] = this.state.transactions.owedMarkers();
    if (marker === undefined) return;
    const { entries } = Object.values(this.model.topics).find(
      ({ id }) => id === marker.partition,
    ) as Topic;
    expect(marker.outcome).toBe(
      entries.filter(({ head }) => head.producerId === marker.producerId).at(-1)?.of?.outcome,
    );
    entries.push({
      head: this.force(markerDraft(marker, entries.length as Offset, NOW)),
      of: null,
    });
  }

  /** False if there is nothing to list. */
  list({ id, lists }: Topic, rangesMax: number): boolean {
    const { topics } = this.state;
    const list = topics.ranges.nextList(id, topics.recordsAt(id), rangesMax);
    if (list === null) return false;
    const draft = abortListDraft(list);
    const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
    lists.push(decodeAbortList(this.force(draft), body) as AbortList);
    return true;
  }

  trim(topic: Topic, n: number): void {
    const start = n % (topic.entries.length + 1);
    if (this.control(trimOf(topic.id, start as Offset, NO_INDEX)))
      topic.start = Math.max(topic.start, start);
  }

  /** Commits that many steps, and compares what readers see. */
  replicate(count: number): void {
    this.versions.splice(0, count);
    const { index, model } = this.versions[0] as Run["versions"][0];
    const { topics, groups } = this.state;
    this.state.commit(index, () => undefined);
    this.state.release(index);
    expect(groups.get("g", NOW)?.offsets[0]?.offset ?? null).toBe(model.groupOffset);
    for (const [name, { start, entries, lists }] of Object.entries(model.topics)) {
      const firstOpen = entries.findIndex(({ of }) => of?.outcome === null);
      const stableOffset = firstOpen < 0 ? entries.length : Math.max(start, firstOpen);
      expect(topics.committedPartition({ name, partition: 0 })).toMatchObject({ stableOffset });
      const kept = entries.slice(start);
      const isAborted = (head: EntryHead) => {
        const { partition: span, producerId, transaction } = head;
        if (span === undefined || transaction !== "records" || !topics.ranges.isListed(span))
          return topics.ranges.abortedRangeOf(head) !== null;
        const list = lists.find(({ offset, count }) => span.offset < offset + count) as AbortList;
        expect(list.offset).toBeLessThanOrEqual(span.offset);
        return findRange(list.ranges, producerId, span.offset) !== null;
      };
      expect(kept.map(({ head }) => isAborted(head))).toEqual(
        kept.map(({ of }) => of?.outcome === "abort"),
      );
    }
  }

  truncate(kept: number, restarts: boolean): void {
    this.versions.length = restarts ? 1 : kept + 1;
    const { index, model } = this.versions.at(-1) as Run["versions"][0];
    const bytes = this.state.encodeCommitted();
    this.state.truncate((index + 1) as LogIndex);
    this.model = structuredClone(model);
    if (!restarts) return;
    expect(this.state.encodeLatest()).toEqual(bytes);
    this.state = State.restore(10, this.state.committed, bytes) as State;
    expect(this.state.encodeCommitted()).toEqual(bytes);
  }
}

test("readers see what the model says, and lists and trims empty the aborted index", async () => {
  let aborted = 0;
  const property = fc.property(fc.array(STEP, { maxLength: 120, size: "max" }), (steps) => {
    const run = new Run();
    for (const step of steps) run.step(step);
    run.replicate(run.versions.length - 1);
    aborted += run.state.topics.ranges.abortedCount;
    for (const id of Object.keys(run.model.producers)) run.change({ kind: "timeout", id });
    const { s, t } = run.model.topics as Record<"s" | "t", Topic>;
    while (run.list(s, 2));
    run.trim(t, t.entries.length);
    expect(run.state.topics.ranges.abortedCount).toBe(0);
  });
  await fc.assert(property, { numRuns: 150 });
  expect(aborted).toBeGreaterThan(0);
}, 60_000);

test("ranges behind an open transaction stop only their own partition, until it ends", () => {
  const run = new Run();
  const { s, t } = run.model.topics as Record<"s" | "t", Topic>;
  const begin = (id: string, newProducerId: number, topic: Topic) => {
    run.change({ kind: "init", id, by: null, timeoutMs: 1, newProducerId });
    const { epoch = 0 } = run.state.transactions.latest(id) ?? {};
    return run.records(id, { producerId: newProducerId, epoch }, topic, {
      outcome: null,
      offset: null,
    });
  };
  begin("stalled", 1, s);
  begin("failing", 2, s);
  run.change({ kind: "timeout", id: "failing" });
  // That one range counts as the whole table.
  const { ranges } = run.state.topics;
  vi.spyOn(ranges, "abortedCount", "get").mockImplementation(
    () => ranges.producersIn(s.id) * ABORTED_RANGES_MAX,
  );
  expect(run.list(s, 10)).toBe(false);
  expect([begin("same", 3, s), begin("other", 4, t)]).toEqual([false, true]);
  run.change({ kind: "timeout", id: "stalled" });
  expect(run.list(s, 10)).toBe(true);
  expect(begin("same", 3, s)).toBe(true);
});

test("a new producer id follows the highest epoch, and a retry still gets its answer", () => {
  const log = new Log();
  log.change({ kind: "init", id: "a", by: null, timeoutMs: 1, newProducerId: 7 });
  log.change({ kind: "init", id: "b", by: null, timeoutMs: 1, newProducerId: 8 });
  const end = (epoch: number, outcome: Outcome) =>
    log.change({
      kind: "end",
      id: "a",
      by: { producerId: 7, epoch },
      outcome,
      raisesEpoch: true,
      commits: [],
    });
  for (let epoch = 0; epoch <= EPOCH_MAX; epoch++) end(epoch, "abort");
  expect([end(EPOCH_MAX, "abort"), end(EPOCH_MAX, "commit"), end(0, "abort")]).toEqual([
    true,
    false,
    false,
  ]);
  expect(log.state.transactions.latest("a")).toMatchObject({ producerId: 9, epoch: 0 });
}, 60_000);
