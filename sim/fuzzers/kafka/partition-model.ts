// What one partition holds, according to everything that its clients were told. An acknowledgement
// or a read gives a batch its offset, and nothing may contradict that later. Producers retry until
// they are answered, so in the end every offset has its record.

import { demand } from "../expectations.ts";

export interface SentRecord {
  /** Unique in the partition. It travels in a header, so tombstones have it too. */
  readonly id: number;
  readonly key: string;
  /** Null is a tombstone. */
  readonly value: string | null;
}

export interface ProducedBatch {
  readonly records: readonly SentRecord[];
  readonly sentAtMs: number;
  /** The batch that its producer has sent before. */
  readonly previous: ProducedBatch | null;
  /** Null until a client learns it. */
  offset: number | null;
}

/** When a reader has found an offset empty, and where the partition ended then. */
interface Absence {
  readonly atMs: number;
  readonly endOffset: number;
}

export class KafkaPartitionModel {
  readonly topic: string;
  readonly index: number;
  /** Null if the topic is not compacted. */
  readonly tombstoneMs: number | null;
  /** The partition ends here or later. */
  knownEnd = 0;
  /** The partition begins here or later. */
  knownStart = 0;
  /** The highest trim that was asked for. */
  askedStart = 0;
  /** By the id of each record. */
  readonly #batches: ProducedBatch[] = [];
  /** These three are by offset. */
  readonly #records: (SentRecord | undefined)[] = [];
  readonly #lastReadAtMs: (number | undefined)[] = [];
  readonly #absences: (Absence | undefined)[] = [];

  constructor(topic: string, index: number, tombstoneMs: number | null) {
    this.topic = topic;
    this.index = index;
    this.tombstoneMs = tombstoneMs;
  }

  get sentCount(): number {
    return this.#batches.length;
  }

  /** Gives the records their ids. A batch that the model has not made must never be stored. */
  newBatch(
    contents: readonly Omit<SentRecord, "id">[],
    previous: ProducedBatch | null,
    sentAtMs: number,
  ): ProducedBatch {
    const records = contents.map((content, nth) => ({ ...content, id: this.sentCount + nth }));
    const batch = { records, sentAtMs, previous, offset: null };
    this.#batches.push(...records.map(() => batch));
    return batch;
  }

  stored(batch: ProducedBatch, offset: number): void {
    this.#demand((batch.offset ?? offset) === offset, "a batch has one offset", {
      before: batch.offset,
      offset,
    });
    batch.offset = offset;
    for (const [nth, record] of batch.records.entries()) {
      const known = this.#records[offset + nth] ?? record;
      this.#demand(known === record, "an offset keeps its record", {
        offset: offset + nth,
        known,
        record,
      });
      this.#records[offset + nth] = record;
    }
    this.knownEnd = Math.max(this.knownEnd, offset + batch.records.length);
  }

  /** A request that was sent at `askedAtMs` has returned this record. */
  read(offset: number, { id, key, value }: SentRecord, askedAtMs: number): void {
    const batch = this.#batches[id];
    const nth = batch?.records.findIndex((sent) => sent.id === id) ?? -1;
    const sent = batch?.records[nth];
    const isSent = batch !== undefined && sent?.key === key && sent.value === value;
    this.#demand(isSent, "a record is read as it was sent", {
      offset,
      read: { id, key, value },
      sent,
    });
    this.stored(batch, offset - nth);
    this.#lastReadAtMs[offset] = askedAtMs;
  }

  /** A reader has got no record for the offsets from `from` to before `to`. */
  missed(from: number, to: number, absence: Absence): void {
    if (from >= to) return;
    const isAllowed = this.tombstoneMs !== null || to <= this.askedStart;
    this.#demand(isAllowed, "only a trim or compaction removes records", { from, to });
    for (let offset = from; offset < to; offset++) this.#absences[offset] ??= absence;
  }

  /** Whether a reader has missed a record at `offset` or later. */
  hasGapFrom(offset: number): boolean {
    return this.#absences.length > offset;
  }

  /** Checks the whole history, once each batch is acknowledged. Returns the records that are gone. */
  audit(endOffset: number): SentRecord[] {
    this.#demand(endOffset === this.sentCount, "each record is stored once", {
      endOffset,
      sentCount: this.sentCount,
    });
    this.#demand(endOffset === this.knownEnd, "offsets have no gaps", {
      endOffset,
      knownEnd: this.knownEnd,
    });
    for (const { offset, previous } of this.#batches) {
      const isOrdered = offset !== null && (previous?.offset ?? -1) < offset;
      this.#demand(isOrdered, "a producer's batches keep their order", {
        previous: previous?.offset,
        offset,
      });
    }
    if (this.tombstoneMs === null) return [];
    const byKey = new Map<string, number[]>();
    for (const [offset, { key } = { key: "" }] of this.#records.entries())
      byKey.set(key, [...(byKey.get(key) ?? []), offset]);
    return [...byKey.values()].flatMap((offsets) => this.#auditKey(offsets, this.tombstoneMs ?? 0));
  }

  /** `offsets` are those of one key. Returns its records that are gone, without replaced tombstones. */
  #auditKey(offsets: readonly number[], tombstoneMs: number): SentRecord[] {
    return offsets.flatMap((offset, nth) => {
      const [record, absence] = [this.#records[offset], this.#absences[offset]];
      if (record === undefined || absence === undefined) return [];
      const isReplaced = (offsets[nth + 1] ?? Infinity) < absence.endOffset;
      if (isReplaced) return record.value === null ? [] : [record];
      this.#demand(record.value === null, "the latest value of a key stays", {
        offset,
        record,
        absence,
      });
      // This also finds a deleted key that comes back, because that read is later still.
      const readAtMs = offsets.slice(0, nth).map((older) => this.#lastReadAtMs[older] ?? 0);
      const sinceMs = Math.max(this.#batches[record.id]?.sentAtMs ?? 0, ...readAtMs);
      const promise = "a tombstone stays for its time after the last read of the deleted value";
      this.#demand(absence.atMs - sinceMs >= tombstoneMs, promise, {
        offset,
        record,
        sinceMs,
        absence,
      });
      return [record];
    });
  }

  #demand(isKept: boolean, promise: string, facts: object): asserts isKept {
    if (!isKept) demand(false, `${promise}, in ${this.topic}/${this.index}`, facts);
  }
}
