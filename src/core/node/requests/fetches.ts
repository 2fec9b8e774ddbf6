// Clients' reads of committed records from this node's own log. A fetch names any number of
// partitions, and is answered once: as soon as one of them has records or a fault.
//
// A partition at its end costs nothing until an entry for it is committed. Of the others, the first
// is read alone. It shows how large records are, and so how many more partitions fit into the answer.
// Those are read concurrently, in waves that double in size. Each wave is one round trip to the disk.

import { assert, assertAtMost, assertOnlyLive } from "../../base/assert.ts";
import { type Fault, isFault } from "../../base/faults.ts";
import {
  after,
  type Instant,
  millis,
  NEVER,
  type PartitionId,
  type RequestId,
} from "../../base/ids.ts";
import {
  type EntryHead,
  FRAME_HEADER_BYTES,
  KAFKA_CODEC,
  partitionOf,
} from "../../entries/entry.ts";
import { unpackedLengthOf } from "../../entries/entry-records.ts";
import { frameBytesOf } from "../../entries/joining/joined-batch.ts";
import type { Demand, ObjectReader } from "../../offload/object-reader.ts";
import type { ClientRequest, FetchedPart, FetchPart } from "../../ports/client-requests.ts";
import type { FoundPartition } from "../../state/topic-state.ts";
import type { Live } from "../live.ts";
import type { AnswerOutput } from "../output.ts";
import type { NodeOptions } from "../protocol.ts";
import { Outcomes } from "../replica/outcomes.ts";
import { type FetchSource, PartitionScan, type ScanResult } from "../replica/partition-scan.ts";

export type NodeFetchRequest = Extract<ClientRequest, { kind: "fetch-partitions" }>;

/** An answer has records of at most this many partitions, which bounds the work of a turn. */
const READS_MAX = 512;
/** With this many reads in progress for all fetches, a wave has only one read. The log runs 16 at once. */
const SIDE_BY_SIDE_MAX = 12;
/** After its first read, a fetch reads further partitions for this long. It bounds the delay on a slow disk. */
const GATHER = millis(100);
/** While unanswered fetches hold more than this together, each is answered with what it has. */
const GATHERED_BYTES_MAX = 16 * 1024 * 1024;

interface Fetch {
  request: NodeFetchRequest;
  /** One for each partition of the request, in its order. A slot becomes null when its result is in `results`. */
  readonly slots: (Slot | null)[];
  /** The slots that may have something to report, in the order in which they get their turn. */
  readonly ready: Set<Slot>;
  /** The numbers of the slots that hold an offloaded block in the cache. The next fetch continues with them. */
  readonly holding: Set<number>;
  /** Waiting slots that need an offloaded block, in the order in which they get one. */
  readonly deferred: Set<Slot>;
  results: FetchedPart[];
  /** The frame bytes in `results`, and the number of partitions that they are from. */
  bytes: number;
  reads: number;
  /** The number of offsets that those bytes span. It gives the average size of a record. */
  records: number;
  /** The reads of the current wave that have not ended. */
  pending: number;
  /** When the fetch stops reading further partitions, and answers with what it has. */
  dueAt: Instant;
  /** A fetch that is "cancelled" during a read still gets the result of that read, but waits for no records. */
  phase: "waiting" | "reading" | "cancelled" | "answered";
}

/** One partition of a fetch. */
interface Slot {
  readonly fetch: Fetch;
  readonly nth: number;
  readonly scan: PartitionScan;
}

interface PlannedRead {
  readonly slot: Slot;
  readonly found: FoundPartition;
  readonly bytesMax: number;
}

export const FETCHES_FULL = { code: "overloaded", what: "fetches", retryAfterMs: 100 } as const;

export class Fetches {
  readonly #source: FetchSource;
  readonly #outcomes: Outcomes;
  readonly #objects: Pick<ObjectReader, "read">;
  readonly #output: AnswerOutput;
  readonly #openMax: number;
  readonly #gatheredBytesMax: number;
  readonly #readsMax: number;
  readonly #sideBySideMax: number;
  readonly #open = new Map<RequestId, Fetch>();
  /** Answered, and kept for the fetch that continues them. */
  readonly #kept = new Map<RequestId, Fetch>();
  /** The slots that wait for each partition. */
  readonly #waiting = new Map<PartitionId, Set<Slot>>();
  /** Fetches with a partition that the current commit has changed. */
  readonly #woken = new Set<Fetch>();
  #gatheredBytes = 0;
  #pendingReads = 0;

  constructor(
    source: FetchSource,
    output: AnswerOutput,
    openMax: number,
    objects: Pick<ObjectReader, "read">,
    limits: Pick<NodeOptions, "gatheredBytesMax" | "logSizes"> = {},
  ) {
    this.#gatheredBytesMax = limits.gatheredBytesMax ?? GATHERED_BYTES_MAX;
    this.#readsMax = limits.logSizes?.fetchReadsMax ?? READS_MAX;
    this.#sideBySideMax = limits.logSizes?.sideBySideMax ?? SIDE_BY_SIDE_MAX;
    this.#objects = objects;
    this.#output = output;
    this.#source = source;
    this.#outcomes = new Outcomes(source, limits.logSizes?.cachedRangesMax);
    this.#openMax = openMax;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Between two turns, nothing is left of the fetches that have ended. */
  check(): void {
    const live = new Set([...this.#open.values(), ...this.#kept.values()]);
    for (const [id, slots] of this.#waiting) {
      const areLive = [...slots].every(
        (slot) => slot.fetch.slots[slot.nth] === slot && live.has(slot.fetch),
      );
      assert(slots.size > 0 && areLive, "only parts of live fetches wait for a partition", id);
    }
    const bytes = [...live].reduce((sum, fetch) => sum + fetch.bytes, 0);
    assert(this.#gatheredBytes === bytes, "only live fetches hold records", this.#gatheredBytes);
  }

  request(now: Instant, request: NodeFetchRequest): void {
    const { requestId, parts } = request;
    if (this.size >= this.#openMax) {
      this.#output.answer({ kind: "fault", requestId, fault: FETCHES_FULL });
      return;
    }
    const fetch = this.#begin(request);
    const { slots } = fetch;
    for (const slot of slots.splice(parts.length)) this.#drop(slot);
    for (const nth of fetch.holding) if (nth >= parts.length) fetch.holding.delete(nth);
    for (let nth = 0; nth < parts.length; nth++) {
      const part = parts[nth] as FetchPart;
      if (isSame(slots[nth]?.scan.part, part)) continue;
      this.#drop(slots[nth] ?? null);
      const slot = { fetch, nth, scan: new PartitionScan(this.#source, this.#outcomes, part) };
      slots[nth] = slot;
      // An unknown name is reported before a topic of that name can be created.
      if (slot.scan.id === undefined) this.#settle(slot, slot.scan.find() as Fault);
      else fetch.ready.add(slot);
    }
    this.#open.set(requestId, fetch);
    this.#serve(now, fetch);
  }

  #begin(request: NodeFetchRequest): Fetch {
    const id = request.continues;
    const kept = id === undefined ? undefined : this.#kept.get(id);
    if (kept === undefined) {
      return {
        request,
        slots: [],
        ready: new Set(),
        holding: new Set(),
        deferred: new Set(),
        results: [],
        bytes: 0,
        reads: 0,
        records: 0,
        pending: 0,
        dueAt: NEVER,
        phase: "waiting",
      };
    }
    this.#kept.delete(kept.request.requestId);
    return Object.assign(kept, { request, reads: 0, records: 0, phase: "waiting" });
  }

  /** Called for each committed entry, before `advanced`. */
  entryCommitted(head: EntryHead): void {
    if (this.#waiting.size === 0) return;
    const { control } = head;
    if (control === undefined || control.kind === "trim") this.#wake(partitionOf(head));
    else if (control.kind === "offload" && control.change.kind === "dropped") {
      for (const { id } of control.change.starts) this.#wake(id);
    } else if (control.kind === "topic" && control.change.kind !== "create") {
      for (const [id, [slot]] of this.#waiting) {
        if (slot?.scan.part.topic.name === control.change.name) this.#wake(id);
      }
    }
  }

  /** What these partitions waited for has come from the object store, or has failed. */
  loaded(now: Instant, partitions: Iterable<PartitionId>): void {
    for (const id of partitions) this.#wake(id);
    this.advanced(now);
  }

  /** A snapshot may have changed any partition. */
  wakeAll(): void {
    for (const id of this.#waiting.keys()) this.#wake(id);
  }

  #wake(id: PartitionId): void {
    const slots = this.#waiting.get(id);
    if (slots === undefined) return;
    this.#waiting.delete(id);
    for (const slot of slots) {
      slot.fetch.ready.add(slot);
      this.#woken.add(slot.fetch);
    }
  }

  /** More is committed: serves the fetches that waited for it. */
  advanced(now: Instant): void {
    if (this.#woken.size === 0) return;
    for (const fetch of this.#woken) if (fetch.phase === "waiting") this.#serve(now, fetch);
    this.#woken.clear();
  }

  /** Goes through the ready partitions until it has a wave of reads, and answers after the last. */
  #serve(now: Instant, fetch: Fetch): void {
    const { request, reads, bytes } = fetch;
    const isFull =
      reads > 0 &&
      (bytes >= request.bytesMax ||
        reads >= this.#readsMax ||
        now >= fetch.dueAt ||
        this.#gatheredBytes - bytes > this.#gatheredBytesMax);
    const wave: PlannedRead[] = [];
    const waveMax = Math.min(
      reads,
      this.#readsMax - reads,
      this.#sideBySideMax - this.#pendingReads,
    );
    let bytesLeft = request.bytesMax - bytes;
    for (const slot of fetch.ready) {
      // The remaining slots stay ready, so they come first in the next answer.
      if (isFull && request.isKept === true) break;
      const found = slot.scan.find();
      const result = this.#look(now, slot, found, "cached");
      if (isFault(found) || result !== "read") this.#settle(slot, result);
      else if (isFull) {
        const { startOffset, endOffset } = found;
        this.#settle(slot, { entries: [], startOffset, endOffset });
      } else {
        const { scan } = slot;
        const recordBytes = fetch.records === 0 ? Infinity : bytes / fetch.records;
        const expected = Math.min(
          scan.part.bytesMax,
          Math.ceil(recordBytes * scan.unreadOf(found)),
        );
        // Reading an offloaded block consumes it, so its bytes must not be dropped from a full answer.
        const isAlone = scan.blockState === "held";
        if (wave.length > 0 && (isAlone || expected > bytesLeft)) break;
        wave.push({ slot, found, bytesMax: Math.min(scan.part.bytesMax, bytesLeft) });
        bytesLeft -= expected;
        if (isAlone || wave.length >= waveMax) break;
      }
    }
    if (wave.length > 0) this.#read(now, fetch, wave);
    else if (fetch.deferred.size > 0 && this.#loadDeferred(now, fetch) && !isFull)
      this.#serve(now, fetch);
    else if (fetch.results.length > 0 || fetch.slots.length === 0) this.#answer(fetch);
    else if (fetch.phase === "cancelled") this.#refuse(fetch, { code: "cancelled" });
    else fetch.phase = "waiting";
  }

  #read(now: Instant, fetch: Fetch, wave: readonly PlannedRead[]): void {
    if (fetch.phase === "waiting") fetch.phase = "reading";
    fetch.pending = wave.length;
    this.#pendingReads += wave.length;
    for (const { slot, found, bytesMax } of wave)
      slot.scan.read(now, found, bytesMax, (read, later) => this.#onRead(later, slot, read));
  }

  #look(now: Instant, slot: Slot, found: FoundPartition | Fault, demand: Demand): ScanResult {
    if (isFault(found)) return found;
    const { fetch, nth, scan } = slot;
    const result = scan.look(now, found, this.#objects, demand);
    if (scan.blockState === "held") fetch.holding.add(nth);
    else fetch.holding.delete(nth);
    if (scan.blockState === "deferred") fetch.deferred.add(slot);
    else fetch.deferred.delete(slot);
    return result;
  }

  /**
   * Loads offloaded blocks while the cache has free space, and always one if the fetch holds none. The other
   * partitions wait until a block is consumed. Returns whether a slot has become ready.
   */
  #loadDeferred(now: Instant, fetch: Fetch): boolean {
    for (const slot of fetch.deferred) {
      const demand = fetch.holding.size === 0 ? "urgent" : "spare";
      if (this.#look(now, slot, slot.scan.find(), demand) !== "wait") {
        this.#drop(slot);
        fetch.ready.add(slot);
      } else if (slot.scan.blockState === "deferred") break;
    }
    return fetch.ready.size > 0;
  }

  #onRead(now: Instant, slot: Slot, result: ScanResult): void {
    const { fetch } = slot;
    fetch.pending--;
    this.#pendingReads--;
    // It may have been refused meanwhile, because this node stops.
    if (fetch.phase === "answered") return;
    const entries = typeof result === "object" && "entries" in result ? result.entries : [];
    for (const entry of entries) {
      const isUnpacked =
        fetch.request.convertsKafka === true &&
        entry.kind !== "joined" &&
        entry.codec === KAFKA_CODEC;
      const bytes = isUnpacked ? FRAME_HEADER_BYTES + unpackedLengthOf(entry) : frameBytesOf(entry);
      fetch.bytes += bytes;
      fetch.records +=
        entry.kind === "joined" ? entry.partition.count : (entry.partition ?? entry).count;
      this.#gatheredBytes += bytes;
    }
    // A read counts even if all its entries were hidden, such as those of aborted transactions.
    const hasRead = typeof result === "object" && "entries" in result && result.isHeld !== true;
    if (hasRead && ++fetch.reads === 1) fetch.dueAt = after(now, GATHER);
    // Only the first entry of an answer may exceed its limit.
    if (fetch.reads <= 1 || fetch.bytes <= fetch.request.bytesMax) this.#settle(slot, result);
    if (fetch.pending === 0) this.#serve(now, fetch);
  }

  #settle(slot: Slot, result: ScanResult): void {
    if (result === "read") return;
    const { fetch, nth, scan } = slot;
    fetch.ready.delete(slot);
    if (result === "wait") {
      const id = scan.id as PartitionId;
      this.#waiting.set(id, (this.#waiting.get(id) ?? new Set()).add(slot));
    } else {
      if (isFault(result)) fetch.holding.delete(nth);
      fetch.deferred.delete(slot);
      fetch.slots[nth] = null;
      fetch.results.push({ nth, result });
    }
  }

  #drop(slot: Slot | null): void {
    slot?.fetch.deferred.delete(slot);
    if (slot === null || slot.fetch.ready.delete(slot)) return;
    const id = slot.scan.id as PartitionId;
    const slots = this.#waiting.get(id);
    if (slots?.delete(slot) === true && slots.size === 0) this.#waiting.delete(id);
  }

  /** Returns whether the request is a known fetch. One that waits for records is answered as cancelled. */
  maybeCancel(requestId: RequestId): boolean {
    const fetch = this.#open.get(requestId) ?? this.#kept.get(requestId);
    if (fetch === undefined) return false;
    if (fetch.phase === "answered") this.#close(fetch, false);
    else if (fetch.phase === "waiting") this.#refuse(fetch, { code: "cancelled" });
    else fetch.phase = "cancelled";
    return true;
  }

  /** The node stops: refuses everything that waits. */
  refuseAll(fault: Fault): void {
    for (const fetch of this.#open.values()) this.#refuse(fetch, fault);
  }

  #answer(fetch: Fetch): void {
    const { request, results, phase } = fetch;
    this.#close(fetch, request.isKept === true && phase !== "cancelled");
    this.#output.answer({
      kind: "fetched-partitions",
      requestId: request.requestId,
      parts: results,
    });
  }

  #refuse(fetch: Fetch, fault: Fault): void {
    this.#close(fetch, false);
    this.#output.answer({ kind: "fault", requestId: fetch.request.requestId, fault });
  }

  #close(fetch: Fetch, keeps: boolean): void {
    const { requestId } = fetch.request;
    fetch.phase = "answered";
    fetch.results = [];
    this.#gatheredBytes -= fetch.bytes;
    fetch.bytes = 0;
    if (!this.#open.delete(requestId)) this.#kept.delete(requestId);
    if (keeps) this.#kept.set(requestId, fetch);
    else for (const slot of fetch.slots) this.#drop(slot);
  }

  checkBounds(live: Live): void {
    assertOnlyLive("fetches", this.#open.keys(), live.isOpen);
    assertAtMost("kept fetches", this.#kept, this.#openMax);
    assertAtMost("woken fetches", this.#woken, 0);
    this.#outcomes.checkBounds();
  }
}

/** Equal parts count as the same, because a replayed recording does not keep their identity. */
function isSame(a: FetchPart | undefined, b: FetchPart): boolean {
  return (
    a === b ||
    (a?.from === b.from && a.partition === b.partition && JSON.stringify(a) === JSON.stringify(b))
  );
}
