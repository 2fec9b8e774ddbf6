// The membership of one process in a consumer group: joins, heartbeats, and the lease under which
// it may work. The lease runs from when an answered request was sent, so it ends before the server
// gives the partitions to others.

import type { WorkerCondition } from "../../core/base/group-stalls.ts";
import { isAborted } from "../abort-signals.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { GroupShare, type ShareChange } from "./group-share.ts";
import type {
  GroupCalls,
  GroupMemberId,
  GroupPartition,
  MemberClock,
  OwnedPartitions,
} from "./member-ports.ts";

export interface MemberTerms {
  readonly group: string;
  readonly instance: string | null;
  readonly memberPrefix?: string;
  readonly topics: readonly string[];
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly batchTimeoutMs: number;
  /** A worker times each call of its handler itself, and has several batches at once. */
  readonly isWorker: boolean;
  /** The pause after a commit, unless something waits for the next one. */
  readonly commitIntervalMs?: number;
  /** What a worker says about itself in each heartbeat. */
  readonly report?: () => WorkerCondition;
}

export interface SessionListener {
  assigned(change: ShareChange<number>, places: readonly GroupPartition[]): void;
  /** All partitions are lost. The session sends no heartbeats until `resume`. */
  suspended(why: string): void;
  /** No retry can help. */
  failed(error: unknown): void;
}

/** The pause before a call that failed after all its retries is made again. */
const PAUSE_MS = 500;
/** A worker that gets no partition is ready after this time. */
const FIRST_WAIT_MS = 2000;
/** The server's clock may run faster than this one. */
export const LEASE_SHARE = 0.9;
/** The member times nothing shorter, whatever its rebalance timeout. */
export const TIMEOUT_MS_MIN = 1000;

export class GroupSession {
  readonly #calls: GroupCalls;
  readonly #clock: MemberClock;
  readonly #terms: MemberTerms;
  readonly #listener: SessionListener;
  readonly #leaseMs: number;
  #id: GroupMemberId;
  #share = new GroupShare<number>();
  /** The last answer under this id; null until it has joined. */
  #last: OwnedPartitions | null = null;
  /** A member that gets no partition belongs to no generation, so an answered heartbeat counts, too. */
  #isAccepted = false;
  #lease: { readonly until: number; readonly cancel: () => void } | null = null;
  #state: "active" | "suspended" | "ended" = "active";
  /** Ends the request that is under way. */
  #request = new AbortController();
  /** The next heartbeat must not wait. */
  #isUrgent = false;
  #wake: () => void = () => undefined;
  readonly #isEnded: Promise<void>;

  constructor(
    calls: GroupCalls,
    clock: MemberClock,
    terms: MemberTerms,
    listener: SessionListener,
  ) {
    const { group, instance, sessionTimeoutMs, rebalanceTimeoutMs } = terms;
    this.#calls = calls;
    this.#clock = clock;
    this.#terms = terms;
    this.#listener = listener;
    // The server also removes a member that has not heard its request to give up a partition.
    const timeoutMs = Math.min(sessionTimeoutMs, rebalanceTimeoutMs);
    this.#leaseMs = LEASE_SHARE * timeoutMs;
    this.#id = { group, member: this.#drawId(), instance };
    this.#isEnded = this.#run();
  }

  get id(): GroupMemberId {
    return this.#id;
  }

  get share(): GroupShare<number> {
    return this.#share;
  }

  /** Whether the leader has accepted the member, and it has a lease. */
  get isMember(): boolean {
    return this.#lease !== null && this.#isAccepted;
  }

  /** Whether more than half of the lease has passed. */
  get isOverdue(): boolean {
    return this.#lease !== null && this.#lease.until - this.#clock.now() < this.#leaseMs / 2;
  }

  /** Ends a lease that has run out. Its alarm is late if the program has blocked the event loop. */
  checkLease(): void {
    if (this.#lease !== null && this.#clock.now() >= this.#lease.until) this.#expire();
  }

  /** Gives up a partition. A new heartbeat replaces the waiting one, to report it. */
  release(partition: number): void {
    this.#share.ended(partition);
    this.#isUrgent = true;
    this.#request.abort();
  }

  /** Gives all partitions to the other members, and joins again at `resume`. */
  withdraw(why: string, signal: AbortSignal): void {
    this.#calls.leave(this.#id, signal).catch(() => undefined);
    this.#startAnew(why);
  }

  resume(): void {
    if (this.#state !== "suspended") return;
    this.#state = "active";
    this.#wake();
  }

  async end(signal: AbortSignal): Promise<void> {
    this.#stop("ended");
    this.#wake();
    await this.#isEnded;
    // A static member keeps its partitions while it restarts.
    if (this.#id.instance !== null) return;
    const report = this.#terms.report?.();
    const farewell = report?.state === "stopped" ? { worker: report } : {};
    await this.#calls.leave({ ...this.#id, ...farewell }, signal).catch(() => undefined);
  }

  /** After a failed call: warns and pauses if it may be made again, else reports the failure. */
  async mayRetry(what: string, error: unknown): Promise<boolean> {
    if (!(error instanceof CairnError) || remedyOf(error) === "give-up") {
      this.#listener.failed(error);
      return false;
    }
    const cause = `${error.code}: ${error.message}`;
    this.#calls.emitWarning("CAIRN_GROUP_STALLED", `cannot ${what}, and keeps trying (${cause})`);
    await this.#clock.pause(PAUSE_MS);
    return true;
  }

  async #run(): Promise<void> {
    while (this.#state !== "ended") {
      if (this.#state === "suspended") {
        await new Promise<void>((wake) => {
          this.#wake = wake;
        });
        continue;
      }
      this.#request = new AbortController();
      const { signal } = this.#request;
      const sentAt = this.#clock.now();
      try {
        const answer = await this.#send(sentAt, signal);
        if (!isAborted(signal)) this.#accept(answer, sentAt + this.#leaseMs);
      } catch (error) {
        if (!isAborted(signal) && !(await this.#recovers(error))) return;
      }
    }
  }

  #send(now: number, signal: AbortSignal): Promise<OwnedPartitions> {
    if (this.#last === null) return this.#calls.join({ ...this.#terms, ...this.#id }, signal);
    const { generation, version, released } = this.#share;
    // Most of the lease is left for finding a new leader.
    const leftMs = this.#isUrgent ? 0 : (this.#lease?.until ?? 0) - now;
    const mostMs = this.#terms.isWorker && !this.#isAccepted ? FIRST_WAIT_MS : Infinity;
    const waitMs = Math.max(0, Math.min(mostMs, Math.floor(leftMs / 4)));
    this.#isUrgent = false;
    const call = { ...this.#id, generation, version, released, waitMs };
    const worker = this.#terms.report?.();
    return this.#calls.heartbeat(worker ? { ...call, worker } : call, signal);
  }

  #accept(answer: OwnedPartitions, until: number): void {
    this.#isAccepted = answer.since !== null || (this.#last !== null && answer.generation > 0);
    this.#last = answer;
    const leftMs = until - this.#clock.now();
    // The answer is too old to rely on.
    if (leftMs <= 0) return;
    this.#lease?.cancel();
    this.#lease = { until, cancel: this.#clock.alarm(leftMs, () => this.#expire()) };
    const partitions = answer.partitions.map(({ id }) => id);
    this.#listener.assigned(this.#share.accept({ ...answer, partitions }), answer.partitions);
  }

  async #recovers(error: unknown): Promise<boolean> {
    const code = error instanceof CairnError ? error.code : null;
    // A new leader knows only committed joins, so the "other" process may be the one that this
    // one has replaced. If it is a live one, its join is committed during the pause.
    if (code === "instance-replaced" && this.#last?.since === null)
      await this.#clock.pause(PAUSE_MS);
    else if (code !== "unknown-member") {
      return this.mayRetry(this.#last === null ? "join" : "send heartbeats", error);
    }
    this.#startAnew("the cluster has removed it from the group");
    return true;
  }

  /** The id stays: a new leader may still know it, and then returns the partitions at once. */
  #expire(): void {
    const why = `no heartbeat was answered for ${Math.round(this.#leaseMs)} ms`;
    this.#suspend(`${why}; the leader is out of reach, or the event loop was blocked`);
  }

  #drawId(): string {
    return `${this.#terms.memberPrefix ?? ""}${crypto.randomUUID()}`;
  }

  #startAnew(why: string): void {
    this.#id = { ...this.#id, member: this.#drawId() };
    this.#last = null;
    this.#suspend(why);
  }

  #suspend(why: string): void {
    if (this.#state === "ended") return;
    this.#stop("suspended");
    this.#share = new GroupShare();
    this.#listener.suspended(why);
  }

  #stop(state: "suspended" | "ended"): void {
    this.#state = state;
    this.#lease?.cancel();
    this.#lease = null;
    this.#request.abort();
  }
}
