// What the leader does for transactions: it appends the markers that are owed, aborts transactions
// that have timed out, and expires idle ids. All of that follows from the replicated state, so a
// new leader takes over without a recovery, and a proposal that fails is simply made again.

import { controlDraft } from "../../base/control.ts";
import type { Draft, EntryHead } from "../../base/entry.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  millis,
  NEVER,
  type WallMs,
} from "../../base/ids.ts";
import { markerDraft } from "../../base/transaction-marker.ts";
import type { TransactionalProducer } from "../../state/transactions/checkpoint.ts";
import { TRANSACTIONAL_IDS_MAX } from "../../state/transactions/transactions.ts";
import type { NodeContext } from "../context.ts";
import type { DiskGuard } from "./disk-guard.ts";
import type { Duty } from "./duties.ts";

/** An id expires when it was idle for this long in log time. */
export const ID_IDLE_MS: number = 7 * 24 * 3_600_000;
/** The same while the table is nearly full. */
const CROWDED_IDLE_MS = 15 * 60_000;
const CROWDED = 0.8 * TRANSACTIONAL_IDS_MAX;

const TIMEOUTS_EVERY = millis(250);
const EXPIRY_EVERY = millis(30_000);
/** The duty pauses after this many entries in one turn, and when the log takes no more. */
const ENTRIES_MAX = 1000;
const PAUSE = millis(50);

export class Transactions implements Duty {
  readonly #context: NodeContext;
  readonly #diskGuard: DiskGuard;
  /** When each open transaction times out, by the index of its first entry. */
  #timeouts = new Map<LogIndex, Instant>();
  /** The last committed entry of an earlier term. */
  #inheritedTo = 0;
  #timeoutsAt = NEVER;
  #expiryAt = NEVER;
  #pausedUntil: Instant | null = null;
  #turn = { now: NEVER, entries: 0 };

  constructor(context: NodeContext, diskGuard: DiskGuard) {
    this.#context = context;
    this.#diskGuard = diskGuard;
  }

  get deadline(): Instant {
    return this.#pausedUntil ?? earlier(this.#timeoutsAt, this.#expiryAt);
  }

  onControlEntry({ index, term, prevTerm }: EntryHead): void {
    if (term !== prevTerm) this.#inheritedTo = index - 1;
  }

  onLeadershipLost(): void {
    this.#timeouts.clear();
    this.#timeoutsAt = this.#expiryAt = NEVER;
    this.#pausedUntil = null;
  }

  /** It runs before Raft's output is taken, so a decision and its markers share one fsync. */
  advance(now: Instant): void {
    const { replica } = this.#context;
    if (now < (this.#pausedUntil ?? now)) return;
    this.#pausedUntil = null;
    if (replica.raft?.role !== "leader") return;
    const isDue = this.deadline <= now || replica.state.transactions.owedMarkers().length > 0;
    if (isDue && !this.#proposeAll(now)) this.#pausedUntil = after(now, PAUSE);
    const { openCount, size } = replica.state.transactions;
    if (openCount > 0) this.#timeoutsAt = earlier(this.#timeoutsAt, after(now, TIMEOUTS_EVERY));
    if (size > 0) this.#expiryAt = earlier(this.#expiryAt, after(now, EXPIRY_EVERY));
  }

  /** False if some entries must wait. */
  #proposeAll(now: Instant): boolean {
    const { replica } = this.#context;
    replica.settleEvents();
    if (this.#turn.now !== now) this.#turn = { now, entries: 0 };
    for (const draft of this.#dueEntries(now)) {
      if (this.#turn.entries++ >= ENTRIES_MAX || this.#diskGuard.refusal(now) !== null)
        return false;
      const { end } = replica.state;
      replica.propose(now, draft, () => undefined);
      if (replica.state.end === end) return false;
    }
    return true;
  }

  /** Each entry is in the state before the next one is made. */
  *#dueEntries(now: Instant): Generator<Draft> {
    yield* this.#markers();
    if (this.#timeoutsAt <= now) yield* this.#aborts(now);
    if (this.#expiryAt <= now) yield* this.#expiries(now);
  }

  *#markers(): Generator<Draft> {
    const { transactions, topics, end } = this.#context.replica.state;
    for (const marker of transactions.owedMarkers()) {
      yield markerDraft(marker, topics.recordsAt(marker.partition).endOffset, end.timestamp);
    }
  }

  *#aborts(now: Instant): Generator<Draft> {
    const { replica, output } = this.#context;
    const { transactions, committed } = replica.state;
    const open = committed.term === replica.raft?.term ? transactions.open : [];
    this.#timeouts = new Map(open.map((each) => [each.index, this.#timeoutOf(now, each)]));
    for (const { id, index, timeoutMs } of open) {
      if (now < (this.#timeouts.get(index) ?? NEVER) || transactions.latest(id)?.index !== index)
        continue;
      yield draftOf("timeout", id);
      output.notice("warn", "transaction-timed-out", { id, timeoutMs });
      yield* this.#markers();
    }
    this.#timeoutsAt = NEVER;
  }

  /**
   * The monotonic clock measures a timeout. Only the time under earlier leaders is taken from the
   * wall clock; without it, frequent elections would keep a transaction open for ever.
   */
  #timeoutOf(now: Instant, { index, timestamp, timeoutMs }: TransactionalProducer): Instant {
    const ageMs = index > this.#inheritedTo ? 0 : this.#context.clocks.time(now) - timestamp;
    const leftMs = Math.max(0, timeoutMs - Math.max(0, ageMs));
    return this.#timeouts.get(index) ?? after(now, millis(leftMs));
  }

  *#expiries(now: Instant): Generator<Draft> {
    const { transactions, end } = this.#context.replica.state;
    // A full table refuses new ids, and then no entry may come that advances log time.
    const time = transactions.size > CROWDED ? this.#context.clocks.time(now) : 0;
    const before = Math.max(end.timestamp - ID_IDLE_MS, time - CROWDED_IDLE_MS);
    for (const { id, index, phase, timestamp } of transactions.all) {
      const isIdle = phase !== "open" && timestamp <= before;
      if (isIdle && transactions.latest(id)?.index === index) yield draftOf("expire", id);
    }
    this.#expiryAt = NEVER;
  }
}

function draftOf(kind: "timeout" | "expire", id: string): Draft {
  return controlDraft({ kind: "transaction", change: { kind, id } }, 0 as WallMs);
}
