// The topic of the fuzzer of offloading. It appends records, uploads them as a leader does, and
// remembers which object has each.

import type { LogIndex, Offset, PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft, draftIn } from "../../../src/core/entries/control.ts";
import type { Control, Entry } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import type { AbortedRange } from "../../../src/core/entries/transactions.ts";
import { sealFrame, withFrame } from "../../../src/core/log/format/frame.ts";
import { ObjectBuilder } from "../../../src/core/offload/object-builder.ts";
import type { SoloLog } from "../solo-log.ts";
import type { SlowStore } from "./slow-store.ts";

export const TOPIC = "orders";

/** A batch in an object. */
export interface Offloaded {
  readonly entry: Entry;
  readonly object: string;
  readonly offset: number;
  readonly endOffset: number;
  readonly recordTime: number;
  readonly aborted: AbortedRange | null;
}

export class FuzzedOffloadTopic {
  readonly id: number;
  readonly partitions: readonly PartitionId[];
  readonly blockBytes: number;
  /** By partition, ascending. */
  readonly batches = new Map<PartitionId, Offloaded[]>();
  /** The offsets before which a client has trimmed. */
  readonly trims = new Map<PartitionId, number>();
  readonly #prng: Prng;
  readonly #log: SoloLog;
  readonly #store: SlowStore;

  constructor(prng: Prng, log: SoloLog, store: SlowStore, retentionMs: number | null) {
    this.#prng = prng;
    this.#log = log;
    this.#store = store;
    this.blockBytes = prng.pick([100, 400, 2000]);
    // A node has at most 32 downloads, so with 40 partitions some readers wait for their turn.
    log.changeTopic(TOPIC, prng.pick([1, 2, 4, 40]), { retentionMs });
    log.commit();
    this.id = log.entries.length;
    this.partitions = log.state.topics.withId(this.id)?.partitions ?? [];
    for (const id of this.partitions) this.batches.set(id, []);
  }

  startOf(id: PartitionId): Offset {
    return this.#log.state.topics.offload.startOf(id);
  }

  /** Appends to some partitions, lists one object with those records, and trims the disk. */
  upload(writer: string): void {
    const [prng, log] = [this.#prng, this.#log];
    const name = `${writer}/${this.id}/${log.entries.length}`;
    const builder = new ObjectBuilder(this.blockBytes);
    const chosen = prng.shuffled(this.partitions).slice(prng.below(this.partitions.length));
    for (const id of chosen)
      for (let left = prng.between(1, Math.ceil(12 / chosen.length)); left > 0; left--) {
        const batch = this.#append(id, name);
        builder.add(batch.entry, batch.recordTime, batch.aborted);
        this.batches.get(id)?.push(batch);
      }
    log.commit();
    const { offload } = log.state.topics;
    const topic = { name: TOPIC, id: this.id, partitions: this.partitions };
    const { parts, ...built } = builder.finish({
      ...topic,
      reachOf: (id) => offload.partition(id),
    });
    this.#store.put(name, parts);
    const object = { ...built.object, name, keyId: "" };
    const change = { ...built, kind: "stored", topicId: this.id, address: "s", object } as const;
    this.#commit({ kind: "offload", change });
    for (const { id, endOffset } of built.partitions) this.#trim(id, endOffset, {});
  }

  /** A client trims each partition up to about the same time. */
  trim(): void {
    const perMille = this.#prng.pick([200, 500, 1000]);
    for (const [id, batches] of this.batches) {
      const start = this.startOf(id);
      const keptCount = (batches.at(-1)?.endOffset ?? 0) - start;
      const offset = (start + Math.floor((keptCount * perMille) / 1000)) as Offset;
      if (offset === start) continue;
      this.trims.set(id, offset);
      this.#trim(id, offset, { discards: true });
    }
  }

  #append(id: PartitionId, object: string): Offloaded {
    const [prng, log] = [this.#prng, this.#log];
    const offset = (this.batches.get(id)?.at(-1)?.endOffset ?? 0) as Offset;
    const records = Array(prng.between(1, 3)).fill({ value: new Uint8Array(prng.pick([1, 60])) });
    const draft = draftIn(draftOf(records, log.time), id, offset, 0 as LogIndex);
    log.append(draft);
    const head = log.entries.at(-1) as Entry;
    const entry = withFrame(head, sealFrame(head, draft.bytes));
    const endOffset = (offset + records.length) as Offset;
    const aborted = prng.chance(1, 4) ? { producerId: 7, firstOffset: offset, endOffset } : null;
    // Clients choose the times of their records.
    const recordTime = log.time + prng.pick([0, 0, -60_000, 5000]);
    return { entry, object, offset, endOffset, recordTime, aborted };
  }

  #trim(id: PartitionId, startOffset: Offset, flags: { readonly discards?: true }): void {
    const keptFrom = (this.#log.entries.length + 1) as LogIndex;
    this.#commit({ kind: "trim", startOffset, partition: { id, keptFrom, ...flags } });
  }

  #commit(control: Control): void {
    this.#log.append(controlDraft(control, this.#log.time));
    this.#log.commit();
  }
}
