// Appends to a topic: chooses a partition for each record, and has one producer for each partition.
// The number of partitions is looked up again now and then. If the topic was deleted and another
// one has its name, appends that are certainly not in the old one go there.

import type { TopicDescription, TopicTarget } from "../../api/proto/rpc-messages.ts";
import { partitionOfKey } from "../../core/base/partitioner.ts";
import type { NewRecord } from "../../core/entries/record-batch.ts";
import { unlessAborted } from "../abort-signals.ts";
import type { AppendResult } from "../calls.ts";
import type { ClientTime } from "../client-time.ts";
import { CairnError } from "../errors.ts";
import { bytesOf, type WaitingBytes } from "./append-queue.ts";
import { copyRecords, type EncodedRecords } from "./encoded-records.ts";
import type { AppendOptions, Producer } from "./producer.ts";

/** Records of one append that went to the same partition: all or none, at consecutive offsets. */
export interface PartitionAppend extends AppendResult {
  /** The partition, counted from 0. */
  readonly partition: number;
}

/** One element for each partition that got records, by number. */
export type TopicAppendResult = readonly [PartitionAppend, ...PartitionAppend[]];

/** The options of `topic.append`. */
export interface TopicAppendOptions extends AppendOptions {
  /** From 0. Default: that of each record's key; records without keys go to all in turn. */
  readonly partition?: number;
}

/** How appends to topics use the client. */
export interface TopicAppendPorts {
  readonly time: ClientTime;
  /** The bytes of all appends of the client that wait. */
  readonly waiting: WaitingBytes;
  describe(name: string): Promise<TopicDescription>;
  producerOf(topic: TopicTarget): Producer;
}

/** The topic as it was at the time `at`. */
interface Layout {
  readonly id: number;
  readonly partitions: number;
  readonly at: number;
  /** By partition; made when they are needed. */
  readonly producers: Map<number, Producer>;
}

/** After this time the topic is looked up again, while appends continue. */
const LAYOUT_MS = 5_000;
/** After this time appends wait until the topic has been looked up. */
const STALE_LAYOUT_MS = 30_000;
export const NEVER: AbortSignal = new AbortController().signal;

export class TopicAppends {
  readonly #name: string;
  readonly #ports: TopicAppendPorts;
  #layout: Layout | null = null;
  #lookup: Promise<Layout> | null = null;
  /** Appends that wait for the lookup. Later ones wait, too, so that they stay in order. */
  #waiting = 0;
  /**
   * Records without keys go to the next partition with each call. The first one is random, so that
   * programs which append only once use all partitions.
   */
  #turn: number = Math.floor(Math.random() * 2 ** 20);

  constructor(name: string, ports: TopicAppendPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  /** Copies the records before it returns. Throws if there are none. */
  append(given: readonly NewRecord[], options: TopicAppendOptions): Promise<TopicAppendResult> {
    if (given.length === 0) throw new CairnError("malformed", "append: at least one record");
    const known = this.#known();
    if (known !== null) return this.#appendTo(known, given, options);
    // Copies the records here, because they must wait for the topic's metadata. Otherwise the producers
    // copy them.
    const records = copyRecords(given);
    const lookup = this.#lookedUp(records, options.signal);
    return lookup.then((layout) => this.#appendTo(layout, records, options));
  }

  /** The layout, if appends need not wait for another one. */
  #known(): Layout | null {
    const layout = this.#layout;
    if (layout === null || this.#waiting > 0) return null;
    const ageMs = this.#ports.time.now() - layout.at;
    // A failed lookup is repeated by a later append, which then waits for it.
    if (ageMs >= LAYOUT_MS) this.#fetchLayout().catch(() => undefined);
    return ageMs < STALE_LAYOUT_MS ? layout : null;
  }

  async #lookedUp(records: readonly NewRecord[], signal: AbortSignal | undefined): Promise<Layout> {
    const { waiting } = this.#ports;
    const bytes = bytesOf(records);
    const refusal = waiting.refusal(bytes);
    if (refusal !== null) throw refusal;
    this.#waiting++;
    waiting.count(bytes, 1);
    try {
      // Every append gets a signal: one without a signal would overtake those with one.
      return await unlessAborted(this.#fetchLayout(), signal ?? NEVER);
    } finally {
      this.#waiting--;
      waiting.count(bytes, -1);
      if (this.#waiting === 0) this.#lookup = null;
    }
  }

  #fetchLayout(): Promise<Layout> {
    this.#lookup ??= this.#describe().finally(() => {
      if (this.#waiting === 0) this.#lookup = null;
    });
    return this.#lookup;
  }

  async #describe(): Promise<Layout> {
    const { id, partitions } = await this.#ports.describe(this.#name);
    const before = this.#layout;
    const producers = before?.id === id ? before.producers : new Map<number, Producer>();
    const at = this.#ports.time.now();
    this.#layout = { id, partitions: partitions.length, at, producers };
    return this.#layout;
  }

  #appendTo(
    layout: Layout,
    records: readonly NewRecord[],
    options: TopicAppendOptions,
  ): Promise<TopicAppendResult> {
    return new Promise((resolve, reject) => {
      const parts = this.#partsOf(layout, records, options.partition);
      if (parts.length > 1 && options.expectedEndOffset !== undefined) {
        const what = "append: expectedEndOffset: the records belong to several partitions";
        throw new CairnError("malformed", what);
      }
      const outcomes = new PartOutcomes(parts.length, records.length, resolve, reject);
      const now = this.#ports.time.now();
      for (const [partition, part] of parts) {
        this.#producer(layout, partition).enqueue(part, options, now, {
          resolve: ({ offset, count, term }) => outcomes.add([{ partition, offset, count, term }]),
          reject: (error, copy) => outcomes.follow(this.#appendAnew(layout, copy, options, error)),
        });
      }
    });
  }

  #partsOf(
    layout: Layout,
    records: readonly NewRecord[],
    partition: number | undefined,
  ): (readonly [partition: number, records: readonly NewRecord[]])[] {
    if (partition !== undefined) return [[partition, records]];
    if (layout.partitions === 1) return [[0, records]];
    let unkeyed: number | undefined;
    const choose = ({ key }: NewRecord): number => {
      if (key !== undefined) return partitionOfKey(key, layout.partitions);
      unkeyed ??= ++this.#turn % layout.partitions;
      return unkeyed;
    };
    // PERF: many programs append each record by itself.
    if (records.length === 1) return [[choose(records[0] as NewRecord), records]];
    return [...Map.groupBy(records, choose)];
  }

  /** Throws `error`, unless the records can go to a new topic of the same name. */
  async #appendAnew(
    layout: Layout,
    copy: EncodedRecords,
    options: TopicAppendOptions,
    error: CairnError,
  ): Promise<TopicAppendResult> {
    // A condition was meant for the old topic.
    const isConditional =
      options.expectedEndOffset !== undefined || options.fencingToken !== undefined;
    if (error.code !== "topic-deleted" || error.isOutcomeUnknown) throw error;
    if (this.#layout?.id === layout.id) {
      this.#layout = null;
      this.#lookup = null;
    }
    if (isConditional) throw error;
    const records = copy.decode();
    const fresh = this.#known() ?? (await this.#lookedUp(records, options.signal));
    if (fresh.id === layout.id) throw error;
    return this.#appendTo(fresh, records, options);
  }

  #producer({ id, producers }: Layout, partition: number): Producer {
    let producer = producers.get(partition);
    if (producer === undefined) {
      producer = this.#ports.producerOf({ name: this.#name, partition, id });
      producers.set(partition, producer);
    }
    return producer;
  }
}

/** Collects the outcomes of the parts of one append. PERF: a part that succeeds needs no promise. */
class PartOutcomes {
  #appended: PartitionAppend[] = NOTHING;
  #errors: unknown[] = NOTHING;
  #open: number;
  readonly #parts: number;
  readonly #records: number;
  readonly #resolve: (result: TopicAppendResult) => void;
  readonly #reject: (error: unknown) => void;

  constructor(
    parts: number,
    records: number,
    resolve: (result: TopicAppendResult) => void,
    reject: (error: unknown) => void,
  ) {
    this.#open = parts;
    this.#parts = parts;
    this.#records = records;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  /** Adds the result of one part, and settles the append after the last. It takes ownership of the array. */
  add(appended: PartitionAppend[]): void {
    if (this.#appended === NOTHING) this.#appended = appended;
    else this.#appended.push(...appended);
    if (--this.#open > 0) return;
    const [all, errors] = [this.#appended, this.#errors];
    if (errors.length > 0)
      this.#reject(this.#parts === 1 ? errors[0] : partly(errors, all, this.#records));
    else {
      if (all.length > 1) all.sort((a, b) => a.partition - b.partition);
      this.#resolve(all as [PartitionAppend, ...PartitionAppend[]]);
    }
  }

  follow(part: Promise<TopicAppendResult>): void {
    part.then(
      (appended) => this.add([...appended]),
      (error) => {
        this.#errors = [...this.#errors, error];
        this.add([]);
      },
    );
  }
}

const NOTHING: never[] = [];

/** The error of an append to several partitions, of which not all succeeded. */
function partly(
  errors: readonly unknown[],
  appended: readonly PartitionAppend[],
  records: number,
): unknown {
  const [first] = errors;
  if (!(first instanceof CairnError)) return first;
  const { code, retryAfterMs, cause } = first;
  const isOutcomeUnknown = errors.some((error) => (error as CairnError).isOutcomeUnknown);
  const done = appended.reduce((sum, { count }) => sum + count, 0);
  const places = appended.map(({ partition }) => partition).join(", ");
  const rest = `${done} of ${records} records were appended, to partition ${places}`;
  return new CairnError(code, done === 0 ? first.message : `${first.message}; ${rest}`, {
    facts: { ...first.facts, appended: `${done}`, appendedTo: places },
    retryAfterMs,
    cause,
    isOutcomeUnknown: isOutcomeUnknown || done > 0,
  });
}
