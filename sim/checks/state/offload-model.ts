// The offloaded objects and the readers' start of each partition, as src/core/offload/README.md describes
// them. The models of topics and of checkpoints each follow the log with one of these. It shares no
// code with src/core/state/offload.ts.

import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { OffloadChange, StoredObject } from "../../../src/core/entries/offload.ts";

/** Some offsets of a partition. */
export interface Span {
  readonly id: number;
  readonly offset: number;
  readonly end: number;
}

export interface ModelObject extends StoredObject {
  /** The entry that stored it. */
  readonly index: number;
  readonly topicId: number;
  /** The records that it must have: all that no earlier object has, and that were still local. */
  readonly spans: readonly Span[];
  /** The entry that made it dead; Infinity while it is live. */
  diedIndex: number;
  isSwept: boolean;
}

export class OffloadModel {
  /** All that were ever listed, in that order. */
  readonly objects: ModelObject[] = [];
  /** The writer that an operator has asked to adopt all objects; null if there is none. */
  adopter: string | null = null;
  /** The partitions of topics with live objects: which of their offsets readers get from those. */
  readonly #offloaded = new Map<number, Span & { readonly topicId: number }>();
  readonly #localStartOf: (id: number) => number;
  /** Oldest first. */
  readonly #unswept: ModelObject[] = [];

  constructor(localStartOf: (id: number) => number) {
    this.#localStartOf = localStartOf;
  }

  startOf(id: number): number {
    const { offset = 0, end = 0 } = this.#offloaded.get(id) ?? {};
    return offset < end ? offset : this.#localStartOf(id);
  }

  /** Where the last live object with records of the partition ends; 0 if there is none. */
  endOf(id: number): number {
    return this.#offloaded.get(id)?.end ?? 0;
  }

  liveOf(topicId: number): ModelObject[] {
    return this.objects.filter((each) => each.topicId === topicId && each.diedIndex === Infinity);
  }

  /** As a checkpoint has them. */
  parts(): object {
    const rowOf = ({ name, index }: ModelObject) => ({ name, index });
    const ids = new Set([...this.#offloaded.values()].map(({ topicId }) => topicId));
    const deaths = [...new Set(this.#unswept.map(({ diedIndex }) => diedIndex))];
    return {
      partitions: [...this.#offloaded.values()]
        .sort((a, b) => a.id - b.id)
        .map(({ id, offset, end }) => ({ id, startOffset: offset, endOffset: end })),
      topics: [...ids]
        .sort((a, b) => a - b)
        .map((id) => ({ id, objects: this.liveOf(id).map(rowOf) })),
      dead: deaths.map((index) => ({
        objects: this.#unswept.filter(({ diedIndex }) => diedIndex === index).map(rowOf),
      })),
    };
  }

  apply({ control, index }: EntryHead): void {
    if (control?.kind === "offload") this.#change(control.change, index);
    else if (control?.kind === "trim" && control.partition?.discards === true)
      this.#discard(control.partition.id, control.startOffset);
  }

  /** The entry at `index` drops the objects of a topic up to `lastIndex`, or deletes the topic. */
  drop(topicId: number, index: number, lastIndex = Infinity): void {
    for (const object of this.liveOf(topicId).filter((each) => each.index <= lastIndex)) {
      object.diedIndex = index;
      this.#unswept.push(object);
    }
    if (this.liveOf(topicId).length > 0) return;
    for (const each of this.#offloaded.values())
      if (each.topicId === topicId) this.#offloaded.delete(each.id);
  }

  #change(change: OffloadChange, index: number): void {
    if (change.kind === "stored") this.#store(change, index);
    else if (change.kind === "adopting") this.adopter = change.writer;
    else if (change.kind === "dropped") {
      for (const { id, startOffset } of change.starts) this.#discard(id, startOffset);
      this.drop(change.topicId, index, change.lastIndex);
    } else if (change.kind === "swept") {
      for (const object of this.#unswept.splice(0, change.deletedCount)) object.isSwept = true;
    } else if (change.kind === "copied") {
      const object = this.liveOf(change.topicId).find((each) => each.index === change.index);
      if (object !== undefined) Object.assign(object, { name: change.name, keyId: change.keyId });
    }
  }

  #store(change: Extract<OffloadChange, { kind: "stored" }>, index: number): void {
    const { topicId, object, partitions } = change;
    const spans = partitions.map(({ id, endOffset: end }) => {
      const offset = Math.max(this.endOf(id), this.#localStartOf(id));
      this.#offloaded.set(id, { id, topicId, offset: this.startOf(id), end });
      return { id, offset, end };
    });
    this.objects.push({ ...object, index, topicId, spans, diedIndex: Infinity, isSwept: false });
  }

  #discard(id: number, offset: number): void {
    const before = this.#offloaded.get(id);
    if (before !== undefined && before.offset < offset)
      this.#offloaded.set(id, { ...before, offset });
  }
}
