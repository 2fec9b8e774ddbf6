// The readers of the fuzzer of offloading, one for each partition. They seek by offset and by time,
// read on, and ask again when they are woken.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import { type Fault, isFault } from "../../../src/core/base/faults.ts";
import type { Offset, PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { ENTRY_OBJECT_BYTES } from "../../../src/core/entries/entry.ts";
import {
  type BlockQuery,
  type FoundBlock,
  ObjectReader,
} from "../../../src/core/offload/object-reader.ts";
import type { ObjectSource } from "../../../src/core/offload/object-reads.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import type { SoloLog } from "../solo-log.ts";
import { type FuzzedOffloadTopic, type Offloaded, TOPIC } from "./offloaded-topic.ts";
import type { SlowStore } from "./slow-store.ts";

type Wish = Pick<BlockQuery, "from" | "logTime" | "recordTime" | "demand">;

const DOWNLOADS_MAX = 32;
/** The largest piece of the cache: a few blocks of the smallest entries. */
const PIECE_BLOCKS = 5;

export class ObjectReaders {
  readonly #prng: Prng;
  readonly #log: SoloLog;
  readonly #store: SlowStore;
  readonly #topic: FuzzedOffloadTopic;
  readonly #reader: ObjectReader;
  readonly #cacheBytes: number;
  /** What each partition's reader wants next. */
  readonly #wishes = new Map<PartitionId, Wish>();
  readonly #waiting = new Set<PartitionId>();
  readonly #woken = new Set<PartitionId>();
  /** The ranges that are being downloaded. */
  readonly #downloads = new Set<string>();
  /** Whether the store has been well for so long that no read may fail. */
  isWell = false;

  constructor(prng: Prng, log: SoloLog, store: SlowStore, topic: FuzzedOffloadTopic) {
    this.#prng = prng;
    this.#log = log;
    this.#store = store;
    this.#topic = topic;
    this.#cacheBytes = topic.blockBytes * prng.pick([4, 40, 1000]);
    const loaded = (_: unknown, ids: Iterable<PartitionId>): void => {
      for (const id of ids) if (this.#waiting.delete(id)) this.#woken.add(id);
    };
    const sizes = { objectBlockBytes: topic.blockBytes, objectCacheBytes: this.#cacheBytes };
    const source: ObjectSource = { submit: (...request) => this.#download(...request) };
    this.#reader = new ObjectReader(source, { loaded, failed() {} }, sizes);
  }

  get isDone(): boolean {
    return this.#wishes.size === 0;
  }

  /** Some readers go to another place. */
  seek(): void {
    const prng = this.#prng;
    const count = prng.pick([1, this.#topic.partitions.length]);
    for (const id of prng.shuffled(this.#topic.partitions).slice(0, count)) {
      const kept = this.#keptOf(id);
      if (kept.length === 0 || this.#waiting.has(id)) continue;
      const { entry, endOffset, recordTime } = prng.pick(kept);
      const place = prng.pick([
        { from: (endOffset - 1) as Offset },
        { logTime: entry.timestamp + prng.below(2) },
        { recordTime: recordTime + prng.below(2) },
        {},
      ]);
      const demand = prng.pick(["urgent", "urgent", "spare", "cached"] as const);
      this.#wishes.set(id, { from: 0 as Offset, logTime: 0, recordTime: 0, demand, ...place });
    }
  }

  /** All readers begin again. */
  rewind(): void {
    for (const id of this.#topic.partitions)
      this.#wishes.set(id, { from: 0 as Offset, logTime: 0, recordTime: 0, demand: "urgent" });
  }

  /** Each reader that does not wait asks once. */
  readOn(): void {
    for (const id of [...this.#wishes.keys()]) if (!this.#waiting.has(id)) this.#ask(id);
  }

  /** Call it after each answer of the store. */
  wake(): void {
    for (const id of this.#woken) this.#ask(id);
    this.#woken.clear();
    const waiting = [...this.#waiting];
    demand(waiting.length === 0 || this.#downloads.size > 0, "a reader waits only for a download", {
      waiting,
    });
    this.#reader.checkBounds();
    const { cachedBytes } = this.#reader;
    const pieceBytes = PIECE_BLOCKS * (this.#topic.blockBytes + 1000);
    const bytesMax = 1.5 * this.#cacheBytes + pieceBytes * (2 + ENTRY_OBJECT_BYTES / 64);
    demand(cachedBytes <= bytesMax, "the cache keeps to its size", { cachedBytes, bytesMax });
  }

  #download(...[operation, then]: Parameters<ObjectSource["submit"]>): void {
    const range = operation.kind === "get" ? `${operation.name}@${operation.position}` : "";
    demand(!this.#downloads.has(range), "no range is downloaded twice at once", { range });
    demand(this.#downloads.add(range).size <= DOWNLOADS_MAX, "downloads are limited");
    this.#store.submit(operation, (result, now) => {
      this.#downloads.delete(range);
      then(result, now);
    });
  }

  #keptOf(id: PartitionId): Offloaded[] {
    const start = this.#topic.startOf(id);
    return this.#topic.batches.get(id)?.filter(({ endOffset }) => endOffset > start) ?? [];
  }

  #ask(id: PartitionId): void {
    const { offload } = this.#log.state.topics;
    const [topic, partition] = [offload.topic(this.#topic.id), offload.partition(id)];
    const wish = this.#wishes.get(id);
    this.#wishes.delete(id);
    if (wish === undefined || topic === null || partition === null) return;
    const from = Math.max(wish.from, partition.startOffset) as Offset;
    if (from >= partition.endOffset) return;
    const query = { ...wish, from, topic, partition, place: { name: TOPIC, partition: 0 } };
    const answer = this.#reader.read(this.#log.instant, query);
    const due = this.#keptOf(id).find(
      ({ endOffset, entry, recordTime }) =>
        endOffset > from && entry.timestamp >= wish.logTime && recordTime >= wish.recordTime,
    );
    if (typeof answer === "string") {
      demand(answer !== "deferred" || wish.demand !== "urgent", "an urgent read is not deferred");
      if (answer !== "deferred") this.#waiting.add(id);
      this.#wishes.set(id, answer === "deferred" ? { ...wish, demand: "urgent" } : wish);
    } else if (typeof answer === "number") {
      const isRight = answer > from && answer <= (due?.offset ?? Infinity);
      demand(isRight, "a search advances, and passes no record that matches", { wish, answer });
      this.#wishes.set(id, { ...wish, from: answer });
    } else if (isFault(answer)) this.#checkFault(answer, due);
    else this.#take(id, { ...wish, from }, answer, due);
  }

  /** The block may end before the record that is due: its trimmed records may have the time. */
  #take(id: PartitionId, wish: Wish, block: FoundBlock, due: Offloaded | undefined): void {
    const all = this.#topic.batches.get(id) ?? [];
    const first = all.findIndex(({ entry }) => entry.index === block.entries[0]?.index);
    const batches = all.slice(first, first + block.entries.length);
    const isSame = block.entries.every(({ frame }, nth) => {
      return equalBytes(frame, batches[nth]?.entry.frame ?? new Uint8Array(0));
    });
    demand(isSame, "a block has the frames that were offloaded", { id, wish });
    const aborted = batches.flatMap((batch) => batch.aborted ?? []);
    demandSame("the aborted ranges of a block", block.aborted, aborted);
    const [offset, endOffset] = [batches[0]?.offset ?? 0, batches.at(-1)?.endOffset ?? 0];
    const isRight = endOffset > wish.from && offset <= (due?.offset ?? Infinity);
    demand(isRight, "a read passes no record that matches", { id, wish, offset, endOffset });
    const isFinished = this.#prng.chance(3, 4);
    const bytes = block.entries.reduce((sum, { frame }) => sum + frame.length, 0);
    block.delivered(bytes, isFinished);
    const next = { ...wish, from: endOffset as Offset, logTime: 0, recordTime: 0 };
    if (this.isWell || !this.#prng.chance(1, 12)) this.#wishes.set(id, isFinished ? next : wish);
  }

  #checkFault(fault: Fault, due: Offloaded | undefined): void {
    const { hasFailed, suspects } = this.#store;
    const isTrue =
      fault.code === "damaged"
        ? [...suspects].some((name) => fault.file.endsWith(` ${name}`))
        : fault.code === "store-unavailable" && hasFailed;
    demandAll(
      { isTrue, hasStoreFaults: !this.isWell },
      "a read fails only by a fault of the store",
      {
        fault,
        due: due?.object,
      },
    );
  }
}
