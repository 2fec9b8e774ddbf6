// The clients of one life of the node. They note in the model what it acknowledges.

import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { millis, type Offset } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { type AccessChange, NO_CHANGE } from "../../../src/core/entries/access.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Control, Draft } from "../../../src/core/entries/entry.ts";
import type { GroupCommit } from "../../../src/core/entries/groups.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicPlace } from "../../../src/core/entries/topics.ts";
import type { ProducerChange, ProducerEpoch } from "../../../src/core/entries/transactions.ts";
import { demand } from "../expectations.ts";
import { drawWeighted } from "../weights.ts";
import {
  GROUP,
  type Model,
  note,
  type SalvageBatch,
  SalvagePartition,
  type SalvageTransaction,
} from "./model.ts";
import type { SoleNode, SoleRequest } from "./sole-node.ts";

const TOPICS = ["orders", "clicks", "table", "scratch"];
const COMPACTED = "table";
const PARTITIONS_MAX = 3;
const WEIGHTS = {
  append: 10,
  produce: 8,
  appendInTransaction: 12,
  endTransaction: 6,
  commit: 3,
  trim: 1,
  changeTopic: 1,
  addPartition: 1,
  changeUser: 1,
  churn: 1,
  rest: 2,
};

export interface SalvageWriter {
  readonly id: string;
  by: ProducerEpoch;
  open: SalvageTransaction | null;
  readonly sequences: Map<SalvagePartition, number>;
}

export class SalvageWorkload {
  readonly #prng: Prng;
  readonly #node: SoleNode;
  readonly #model: Model;
  readonly #life: number;
  readonly #usesDefault: boolean;
  /** Only then can a recovery keep an earlier run of `default`. */
  readonly #usesOnlyDefault: boolean;
  readonly #writers: SalvageWriter[];
  /** Some lives have few changes, so that many entries follow their last checkpoint. */
  readonly #weights: typeof WEIGHTS;
  #values = 0;

  constructor(prng: Prng, node: SoleNode, model: Model, life: number) {
    this.#prng = prng;
    this.#node = node;
    this.#model = model;
    this.#life = life;
    this.#usesDefault = prng.chance(1, 4);
    this.#usesOnlyDefault = this.#usesDefault && prng.chance(1, 2);
    const calm = { changeTopic: 0, addPartition: 0, changeUser: 0, churn: 0, rest: 0 };
    this.#weights = {
      ...WEIGHTS,
      ...(prng.chance(1, 4) && calm),
      ...(this.#usesOnlyDefault && { appendInTransaction: 0, churn: 0 }),
    };
    const { mode } = node.access;
    if (mode !== "on") this.#changeAccess({ act: mode === "off" ? "enable" : "resume" });
    for (const name of TOPICS) if (model.topic(name) === null) this.#create(name);
    this.#writers = startWriters(node, prng);
  }

  get hasOpenTransaction(): boolean {
    return this.#writers.some(({ open }) => open !== null);
  }

  /** A recovery has aborted the open transactions, and may have lost some of their records. */
  checkFenced(recovered: SoleNode): void {
    for (const { id, by } of this.#writers.filter(({ open }) => open !== null)) {
      const change = {
        kind: "end",
        id,
        by,
        outcome: "commit",
        raisesEpoch: false,
        commits: [],
      } as const;
      const answer = recovered.ask(
        appendOf(controlDraft({ kind: "transaction", change }, recovered.now)),
      );
      demand(answer.kind === "fault", "an open transaction cannot commit after a recovery", { id });
    }
  }

  step(): void {
    this[drawWeighted(this.#prng, this.#weights)]();
  }

  append(): void {
    const isDefault = this.#usesDefault && this.#prng.chance(1, 3);
    const partition = isDefault ? this.#model.default : this.#pick();
    const { draft, records } = this.#batchFor(partition);
    const { index, offset } = this.#append(draft, partition.place);
    partition.add({ index, offset }, records);
  }

  produce(): void {
    const { partition, batch } = this.#nextOfProducer();
    const { index, offset } = this.#append(batch.draft, partition.place);
    batch.first = partition.add({ index, offset }, batch.records);
  }

  /** The node will crash before it answers, or before the producer hears it. */
  produceUnanswered(): void {
    const { partition, batch } = this.#nextOfProducer();
    this.#node.offer(appendOf(batch.draft, partition.place));
    this.#node.wait(this.#prng.below(1500));
  }

  appendInTransaction(): void {
    const [writer, partition] = [this.#prng.pick(this.#writers), this.#pick()];
    const { draft, records } = this.#batchFor(partition);
    const sequence = writer.sequences.get(partition) ?? 0;
    writer.sequences.set(partition, sequence + records.length);
    writer.open ??= { outcome: "open", endIndex: Infinity };
    const { index, offset } = this.#node.get("appended", {
      ...appendOf({ ...draft, ...writer.by, sequence, transaction: "records" }, partition.place),
      transaction: { id: writer.id, isImplicit: true },
    });
    partition.add({ index, offset, transaction: writer.open }, records);
  }

  endTransaction(): void {
    const writer = this.#prng.pick(this.#writers);
    const { id, by, open } = writer;
    if (open === null) return;
    const outcome = this.#prng.pick(["commit", "abort"] as const);
    const read = outcome === "commit" && this.#prng.chance(1, 3) ? [this.#pick()] : [];
    const [commits, raisesEpoch] = [read.map(commitOf), this.#prng.chance(1, 2)];
    const end = { kind: "end", id, by, outcome, raisesEpoch, commits } as const;
    const { index, producer = by } = this.#transact(end);
    for (const partition of read) partition.commits.push({ index, value: partition.end });
    Object.assign(open, { outcome, endIndex: index });
    Object.assign(writer, { by: producer, open: null });
    if (producer.epoch !== by.epoch) writer.sequences.clear();
  }

  commit(): void {
    const partition = this.#pick();
    const { index } = this.#control({ kind: "group", change: commitOf(partition) });
    partition.commits.push({ index, value: partition.end });
  }

  trim(): void {
    const partition = this.#prng.chance(1, 5) ? this.#model.default : this.#pick();
    const offset = this.#prng.pick([...partition.records, null])?.offset ?? partition.end;
    if (partition.isCompacted || offset <= partition.start) return;
    const trim = { kind: "trim", startOffset: offset as Offset } as const;
    partition.starts.push({ index: this.#control(trim, partition.place).index, value: offset });
  }

  changeTopic(): void {
    const name = this.#prng.pick(["scratch", "scratch", "clicks"]);
    if (this.#model.topic(name) === null) this.#create(name);
    else this.#delete(name);
    if (this.#model.topic(name) === null && this.#prng.chance(1, 2)) this.#create(name);
  }

  addPartition(): void {
    const name = this.#prng.pick(TOPICS);
    const known = this.#model.topic(name)?.partitions ?? [];
    if (known.length === 0 || known.length === PARTITIONS_MAX) return;
    const change = { kind: "configure", name, partitions: known.length + 1, settings: {} } as const;
    this.#noteTopic(name, this.#control({ kind: "topic", change }).index, known);
  }

  changeUser(): void {
    const user = this.#prng.pick(["ann", "bob"]);
    const value = this.#model.users.get(user)?.at(-1)?.value !== true;
    const resource = { resourceType: "topic", name: "*", patternType: "literal" } as const;
    const right = { operation: "read", permission: "allow", host: "*" } as const;
    const addRules = [{ principal: `User:${user}`, ...resource, ...right }];
    const index = this.#changeAccess(value ? { addRules } : { removeUsers: [user] });
    note(this.#model.users, user, { index, value });
  }

  #changeAccess(change: Partial<AccessChange>): number {
    return this.#control({ kind: "access", change: { ...NO_CHANGE, ...change } }).index;
  }

  /** Dead records make the archive merge its files. */
  churn(): void {
    const [partition] = this.#create("busy") as [SalvagePartition];
    for (let left = this.#prng.between(2, 6); left > 0; left--) {
      const { draft, records } = this.#batchFor(partition, 900);
      const { index, offset } = this.#append(draft, partition.place);
      partition.add({ index, offset }, records);
    }
    this.#delete("busy");
  }

  rest(): void {
    this.#node.wait(millis(this.#prng.pick([20, 300, 1500])));
  }

  #create(name: string): SalvagePartition[] {
    if (this.#model.topic(name) !== null) this.#delete(name);
    const cleanup = name === COMPACTED ? "compact" : "delete";
    const settings = { ...TOPIC_SETTINGS, retentionMs: null, cleanup, tombstoneMs: 100 } as const;
    const change = {
      kind: "create",
      name,
      partitions: this.#prng.between(1, 2),
      settings,
    } as const;
    return this.#noteTopic(name, this.#control({ kind: "topic", change }).index, []);
  }

  #noteTopic(name: string, index: number, known: readonly SalvagePartition[]): SalvagePartition[] {
    const [info] = this.#node.get("topics", { kind: "read-topics", names: [name] }).topics;
    const partitions = (info?.partitions ?? []).map(
      ({ id }, partition) =>
        known[partition] ?? new SalvagePartition(id, { name, partition }, name === COMPACTED),
    );
    note(this.#model.topics, name, { index, value: { id: info?.id ?? 0, partitions } });
    return partitions;
  }

  #delete(name: string): void {
    const { index } = this.#control({ kind: "topic", change: { kind: "delete", name } });
    note(this.#model.topics, name, { index, value: null });
  }

  #pick(): SalvagePartition {
    return this.#prng.pick(this.#partitions);
  }

  get #partitions(): readonly SalvagePartition[] {
    return this.#usesOnlyDefault ? [this.#model.default] : this.#model.partitions;
  }

  #nextOfProducer(): { partition: SalvagePartition; batch: SalvageBatch } {
    const partition = this.#prng.pick(this.#partitions.filter((each) => !each.isCompacted));
    const { draft, records } = this.#batchFor(partition);
    const sequence = partition.sent.reduce((sum, each) => sum + each.records.length, 0);
    const stamp = { producerId: 1 + this.#life, epoch: 0, sequence };
    const batch = { draft: { ...draft, ...stamp }, records, first: null };
    partition.sent.push(batch);
    return { partition, batch };
  }

  #batchFor({ isCompacted }: SalvagePartition, bytes?: number): Omit<SalvageBatch, "first"> {
    const prng = this.#prng;
    const records = Array.from({ length: prng.pick([1, 1, 3]) }, () => {
      const value = `${this.#life}.${this.#values++}`.padEnd(bytes ?? prng.pick([0, 30, 200]), "-");
      return { key: `k${prng.below(12)}`, value: isCompacted && prng.chance(1, 3) ? "" : value };
    });
    const encoded = records.map(({ key, value }) => ({
      key: encodeUtf8(key),
      value: encodeUtf8(value),
    }));
    return { draft: draftOf(encoded, this.#node.now), records };
  }

  #transact(change: ProducerChange) {
    return this.#control({ kind: "transaction", change });
  }

  #control(control: Control, place?: TopicPlace) {
    return this.#append(controlDraft(control, this.#node.now), place);
  }

  #append(draft: Draft, place?: TopicPlace) {
    return this.#node.get("appended", appendOf(draft, place));
  }
}

/** This aborts the transactions that the earlier producers of these ids have left open. */
export function startWriters(node: SoleNode, prng: Prng): SalvageWriter[] {
  return ["left", "right"].map((id) => {
    const newProducerId = 1_000_000 + prng.uint32();
    const change = { kind: "init", id, by: null, timeoutMs: 600_000, newProducerId } as const;
    const request = appendOf(controlDraft({ kind: "transaction", change }, node.now));
    const by = node.get("appended", request).producer as ProducerEpoch;
    return { id, by, open: null, sequences: new Map() };
  });
}

/** The node writes its header into the bytes of a draft, so a retry needs its own. */
export function appendOf(
  draft: Draft,
  topic?: TopicPlace,
): Extract<SoleRequest, { kind: "append" }> {
  const own = { ...draft, bytes: new Uint8Array(draft.bytes) };
  return { kind: "append", draft: own, expectedEndOffset: null, ...(topic && { topic }) };
}

function commitOf({ id, end }: SalvagePartition): GroupCommit {
  const offsets = [{ partition: id, offset: end as Offset, metadata: "" }];
  return { kind: "commit", group: GROUP, by: null, offsets };
}
