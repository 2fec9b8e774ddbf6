// A member of a consumer group: takes part in the group while the program works, and gives it one
// batch after the other. The offsets of a batch are committed once the program asks for the next
// one, and a partition is given up only after that.

import { GroupShare } from "../../base/group-share.ts";
import { aborted, isAborted, onAbort, within } from "../abort-signals.ts";
import type { ClientTime } from "../client-time.ts";
import { CairnError, remedyOf } from "../errors.ts";
import type { ReadRecord } from "../reads/reader.ts";

/** One partition of a topic. */
export interface GroupPartition {
  /**
   * The partition's number in the log. It is never used again, not even for a topic of the same
   * name.
   */
  readonly id: number;
  readonly topic: string;
  readonly partition: number;
}

export interface GroupMemberId {
  readonly group: string;
  readonly member: string;
  readonly instance: string | null;
}

/** What a member owns, as the server says. */
export interface OwnedPartitions {
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly GroupPartition[];
  /** The ids of those that others wait for. */
  readonly givesUp: readonly number[];
}

/**
 * The calls of a member. Each rejects with a CairnError, after retries on all servers where that
 * helps, and ends when its signal is aborted.
 */
export interface GroupCalls<Item extends ReadRecord = ReadRecord> {
  join(
    call: GroupMemberId & {
      readonly topics: readonly string[];
      readonly sessionTimeoutMs: number;
      readonly rebalanceTimeoutMs: number;
    },
    signal: AbortSignal,
  ): Promise<OwnedPartitions>;
  /** The answer comes when something has changed, or after `waitMs`. */
  heartbeat(
    call: GroupMemberId & {
      readonly generation: number;
      readonly version: number;
      readonly released: readonly number[];
      readonly waitMs: number;
    },
    signal: AbortSignal,
  ): Promise<OwnedPartitions>;
  leave(call: GroupMemberId, signal: AbortSignal): Promise<void>;
  /** `offsets` are those that the group reads next, by the partition's id. */
  commit(
    call: GroupMemberId & {
      readonly generation: number;
      readonly offsets: ReadonlyMap<number, number>;
    },
    signal: AbortSignal,
  ): Promise<void>;
  /** The committed offset of a partition; null if the group has none. */
  committed(group: string, partition: GroupPartition, signal: AbortSignal): Promise<number | null>;
  /** Batches from this offset on, or from the first record; it waits for new ones. */
  read(
    partition: GroupPartition,
    from: number | null,
    signal: AbortSignal,
  ): AsyncIterable<readonly Item[]>;
}

export interface ConsumeOptions {
  /**
   * A name for this process that stays the same when it restarts. It then gets its partitions back
   * if it returns within the session timeout. Default: none.
   */
  readonly instance?: string | undefined;
  /** A process that sends nothing for this long loses its partitions. Default 30,000. */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * How long the program may work on a batch after another process waits for its partition.
   * Default 300,000.
   */
  readonly rebalanceTimeoutMs?: number | undefined;
  /** The most records of a batch. Default 500. */
  readonly batchRecordsMax?: number | undefined;
  /**
   * Where to go on in a partition whose next records were deleted before the group read them: at
   * the first one that is left (default), at the end, or not at all: then the loop throws
   * "offset-out-of-range". The first two emit a process warning, CAIRN_RECORDS_MISSED.
   */
  readonly ifTrimmed?: "earliest" | "latest" | "error" | undefined;
  readonly signal?: AbortSignal;
}

/** Consecutive records of one partition. */
export interface GroupBatch<Item extends ReadRecord = ReadRecord> {
  readonly topic: string;
  readonly partition: number;
  readonly records: readonly Item[];
  /**
   * Aborted when this process has lost the partition: another one gets the same records, so the
   * work on them may stop.
   */
  readonly lost: AbortSignal;
}

/** The work on one partition. */
interface Work<Item extends ReadRecord> {
  readonly place: GroupPartition;
  readonly over: AbortController;
  /** Records that were read, but not yet given to the program. */
  next: { readonly records: readonly Item[]; readonly taken: () => void } | null;
  /** The program has the last batch. */
  isInUse: boolean;
  /** The offset after the last batch that the program has finished; null if there was none. */
  done: number | null;
  /** What the server has stored, as far as this member knows. */
  committed: number | null;
}

/** Finished work on a partition that was lost before the commit. */
interface Uncommitted {
  readonly done: number;
  readonly committed: number | null;
}

/** A commit is refused with these when the member's partitions have changed. */
const OUTDATED: ReadonlySet<string> = new Set([
  "old-generation",
  "partition-not-owned",
  "unknown-member",
]);
const DEFAULTS = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 300_000, batchRecordsMax: 500 };
/** The pause before a call that failed after all its retries is made again. */
const PAUSE_MS = 500;
/** How long the last commit and leaving the group may take. */
const FAREWELL_MS = 5_000;

/**
 * Works on the records of these topics together with the other members of the group. Each batch is
 * given to one member, and again to another one if this one does not finish it. A loop that is left
 * has not finished its last batch.
 */
export async function* consumeGroup<Item extends ReadRecord>(
  calls: GroupCalls<Item>,
  time: ClientTime,
  group: string,
  topics: readonly string[],
  options: ConsumeOptions = {},
): AsyncGenerator<GroupBatch<Item>, void, undefined> {
  const member = new GroupMember(calls, time, group, topics, options);
  try {
    for (;;) {
      const work = await member.take();
      const { topic, partition } = work.place;
      const records = work.next?.records ?? [];
      work.next?.taken();
      work.next = null;
      yield { topic, partition, records, lost: work.over.signal };
      member.finish(work, (records.at(-1)?.offset ?? 0) + 1);
    }
  } finally {
    await member.leave();
  }
}

class GroupMember<Item extends ReadRecord> {
  readonly #calls: GroupCalls<Item>;
  readonly #time: ClientTime;
  readonly #topics: readonly string[];
  readonly #options: typeof DEFAULTS;
  readonly #signal: AbortSignal | undefined;
  #id: GroupMemberId;
  #share = new GroupShare<number>();
  /** In the order in which the program gets batches. */
  readonly #work = new Map<number, Work<Item>>();
  /** By the partition's id; see `#resumed`. */
  readonly #uncommitted = new Map<number, Uncommitted>();
  #hasLeft = false;
  /** Ends the waiting heartbeat, because this member has something to report. */
  #heartbeat = new AbortController();
  #failure: unknown = null;
  /** Commits that are under way. */
  #commits: Promise<void> | null = null;
  readonly #commitsOver = new AbortController();
  #wake: () => void = () => undefined;
  readonly #isEnded: Promise<void>;
  #settled: () => void = () => undefined;

  constructor(
    calls: GroupCalls<Item>,
    time: ClientTime,
    group: string,
    topics: readonly string[],
    { instance, signal, ...given }: ConsumeOptions,
  ) {
    this.#calls = calls;
    this.#time = time;
    this.#topics = topics;
    this.#options = {
      sessionTimeoutMs: given.sessionTimeoutMs ?? DEFAULTS.sessionTimeoutMs,
      rebalanceTimeoutMs: given.rebalanceTimeoutMs ?? DEFAULTS.rebalanceTimeoutMs,
      batchRecordsMax: Math.max(1, given.batchRecordsMax ?? DEFAULTS.batchRecordsMax),
    };
    this.#signal = signal;
    this.#id = { group, member: crypto.randomUUID(), instance: instance ?? null };
    if (signal !== undefined) this.#settled = onAbort(signal, () => this.#wake());
    this.#isEnded = this.#takePart();
  }

  // ---- membership ----

  async #takePart(): Promise<void> {
    let last = null as OwnedPartitions | null;
    while (!this.#hasLeft) {
      this.#heartbeat = new AbortController();
      const { signal } = this.#heartbeat;
      try {
        last = last === null ? await this.#join(signal) : await this.#beat(signal);
        this.#accept(last);
      } catch (error) {
        if (isAborted(signal)) continue;
        const code = error instanceof CairnError ? error.code : null;
        // A new leader knows only committed joins, so the "other" process may be the one that this
        // one has replaced. If it is a live one, its join is committed during the pause.
        const mayBeForgotten = code === "instance-replaced" && last?.since === null;
        if (mayBeForgotten) await this.#time.pause(PAUSE_MS);
        if (mayBeForgotten || code === "unknown-member") {
          this.#startAnew();
          last = null;
        } else if (error instanceof CairnError && remedyOf(error) !== "give-up") {
          await this.#time.pause(PAUSE_MS);
        } else {
          this.#fail(error);
          return;
        }
      }
    }
  }

  #join(signal: AbortSignal): Promise<OwnedPartitions> {
    const { sessionTimeoutMs, rebalanceTimeoutMs } = this.#options;
    const timeouts = { sessionTimeoutMs, rebalanceTimeoutMs };
    return this.#calls.join({ ...this.#id, ...timeouts, topics: this.#topics }, signal);
  }

  #beat(signal: AbortSignal): Promise<OwnedPartitions> {
    const { generation, version, released } = this.#share;
    const waitMs = Math.floor(this.#options.sessionTimeoutMs / 3);
    return this.#calls.heartbeat({ ...this.#id, generation, version, released, waitMs }, signal);
  }

  #accept(answer: OwnedPartitions): void {
    const places = new Map(answer.partitions.map((place) => [place.id, place]));
    const partitions = [...places.keys()];
    const { begins, ends, lost } = this.#share.accept({ ...answer, partitions });
    for (const id of lost) this.#drop(id);
    for (const id of begins) {
      const place = places.get(id);
      if (place !== undefined) this.#begin(place);
    }
    for (const id of ends) this.#maybeEnd(id);
  }

  /** The server has removed this member: others own its partitions. */
  #startAnew(): void {
    for (const id of [...this.#work.keys()]) this.#drop(id);
    this.#share = new GroupShare();
    this.#id = { ...this.#id, member: crypto.randomUUID() };
  }

  #drop(id: number): void {
    const work = this.#work.get(id);
    if (work === undefined) return;
    work.over.abort();
    work.next?.taken();
    this.#work.delete(id);
    this.#keepUncommitted(work);
  }

  #keepUncommitted({ place, done, committed }: Work<Item>): void {
    if (done !== null && done !== committed) this.#uncommitted.set(place.id, { done, committed });
  }

  /**
   * Where to begin with a partition. A program that blocks its event loop for longer than the
   * session timeout loses its partitions before it can commit. If it gets one back and nobody has
   * committed since, it continues after its finished work: otherwise it would get the same batch
   * again and again.
   */
  #resumed(work: Work<Item>, committed: number | null): number | null {
    const left = this.#uncommitted.get(work.place.id);
    this.#uncommitted.delete(work.place.id);
    work.committed = committed;
    work.done = left?.committed === committed ? left.done : committed;
    if (work.done !== committed) this.#commits ??= this.#commit();
    return work.done;
  }

  /** Gives up a partition that others wait for, once all finished work on it is committed. */
  #maybeEnd(id: number): void {
    const work = this.#work.get(id);
    if (work === undefined || !this.#share.isAsked(id)) return;
    if (work.isInUse || work.done !== work.committed) return;
    this.#drop(id);
    this.#share.ended(id);
    this.#heartbeat.abort();
  }

  #fail(error: unknown): void {
    this.#failure = error;
    this.#wake();
  }

  // ---- records ----

  #begin(place: GroupPartition): void {
    const over = new AbortController();
    const work = { place, over, next: null, isInUse: false, done: null, committed: null };
    this.#work.set(place.id, work);
    void this.#read(work);
  }

  async #read(work: Work<Item>): Promise<void> {
    const { place, over } = work;
    let from: number | null | undefined;
    while (!isAborted(over.signal)) {
      try {
        if (from === undefined) {
          const committed = await this.#calls.committed(this.#id.group, place, over.signal);
          if (isAborted(over.signal)) return;
          from = this.#resumed(work, committed);
        }
        for await (const received of this.#calls.read(place, from, over.signal)) {
          const { batchRecordsMax } = this.#options;
          for (let at = 0; at < received.length; at += batchRecordsMax) {
            if (isAborted(over.signal)) return;
            const records = received.slice(at, at + batchRecordsMax);
            await this.#offer(work, records);
            from = (records.at(-1)?.offset ?? 0) + 1;
          }
        }
      } catch (error) {
        if (isAborted(over.signal)) return;
        if (error instanceof CairnError && remedyOf(error) === "give-up") {
          // When a topic is deleted, the server takes its partitions away from the group's members.
          if (error.code !== "topic-deleted" && error.code !== "unknown-topic") this.#fail(error);
          return;
        }
        await this.#time.pause(PAUSE_MS);
      }
    }
  }

  /** Resolves once the program has taken the batch, or the partition is lost. */
  #offer(work: Work<Item>, records: readonly Item[]): Promise<void> {
    return new Promise((taken) => {
      work.next = { records, taken };
      this.#wake();
    });
  }

  /** The partition with the next batch; they take turns. */
  async take(): Promise<Work<Item>> {
    for (;;) {
      if (this.#failure !== null) throw this.#failure;
      if (this.#signal !== undefined && isAborted(this.#signal)) throw aborted(this.#signal);
      for (const [id, work] of this.#work) {
        if (work.next === null || this.#share.isAsked(id)) continue;
        this.#work.delete(id);
        this.#work.set(id, work);
        work.isInUse = true;
        return work;
      }
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    }
  }

  // ---- commits ----

  /** The program has finished a batch. */
  finish(work: Work<Item>, next: number): void {
    work.isInUse = false;
    work.done = next;
    if (isAborted(work.over.signal)) this.#keepUncommitted(work);
    this.#commits ??= this.#commit();
  }

  /** One commit at a time, each with everything that was finished meanwhile. */
  async #commit(): Promise<void> {
    // The caller must store this promise before the last line clears it, also if nothing is open.
    await Promise.resolve();
    const { signal } = this.#commitsOver;
    for (;;) {
      const open = [...this.#work].filter(([, { done, committed }]) => done !== committed);
      if (open.length === 0 || isAborted(signal) || this.#failure !== null) break;
      const offsets = new Map(open.map(([id, { done }]) => [id, done ?? 0]));
      const { generation } = this.#share;
      try {
        await this.#calls.commit({ ...this.#id, generation, offsets }, signal);
        for (const [id, work] of open) {
          work.committed = offsets.get(id) ?? null;
          this.#maybeEnd(id);
        }
      } catch (error) {
        if (!isAborted(signal)) await this.#commitFailed(error);
      }
    }
    this.#commits = null;
  }

  async #commitFailed(error: unknown): Promise<void> {
    if (error instanceof CairnError && OUTDATED.has(error.code)) {
      // The next answer to a heartbeat says what this member still owns.
      this.#heartbeat.abort();
      await this.#time.pause(PAUSE_MS / 10);
    } else if (error instanceof CairnError && remedyOf(error) !== "give-up") {
      await this.#time.pause(PAUSE_MS);
    } else this.#fail(error);
  }

  /** Commits finished work, and releases the partitions at once for the other members. */
  async leave(): Promise<void> {
    this.#settled();
    await within(FAREWELL_MS, undefined, async (late) => {
      const settled = onAbort(late, () => this.#commitsOver.abort());
      await this.#commits;
      settled();
      this.#hasLeft = true;
      this.#heartbeat.abort();
      for (const id of [...this.#work.keys()]) this.#drop(id);
      await this.#isEnded;
      // A static member keeps its partitions while it restarts.
      if (this.#id.instance !== null) return;
      await this.#calls.leave(this.#id, late).catch(() => undefined);
    });
  }
}
