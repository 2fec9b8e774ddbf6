// What the leader does for transactions: it appends the markers that are owed, and aborts
// transactions that have timed out. Both follow from the replicated state, so a new leader takes over
// without a recovery, and a proposal that fails is simply made again.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  millis,
  NEVER,
  type WallMs,
} from "../../base/ids.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Draft, EntryHead } from "../../entries/entry.ts";
import { markerDraft } from "../../entries/transaction-marker.ts";
import type { TransactionalProducer } from "../../state/transactions/checkpoint.ts";
import { OPEN_TRANSACTIONS_MAX } from "../../state/transactions/transactions.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Live } from "../live.ts";

const TIMEOUTS_EVERY = millis(250);
/** The duty pauses after this many entries in one turn, and when the log takes no more. */
const ENTRIES_MAX = 1000;
const PAUSE = millis(50);

export class TransactionDuty implements Duty {
  readonly #context: NodeContext;
  /** When each open transaction times out, by the index of its first entry. */
  #timeouts = new Map<LogIndex, Instant>();
  /** The last committed entry of an earlier term. */
  #inheritedTo = 0;
  #timeoutsAt = NEVER;
  #pausedUntil: Instant | null = null;
  #turn = { now: NEVER, entries: 0 };

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#pausedUntil ?? this.#timeoutsAt;
  }

  onControlEntry({ index, term, prevTerm }: EntryHead): void {
    if (term !== prevTerm) this.#inheritedTo = index - 1;
  }

  onLeadershipLost(): void {
    this.#timeouts.clear();
    this.#timeoutsAt = NEVER;
    this.#pausedUntil = null;
  }

  /** This duty runs before Raft's output is taken, so a decision and its markers share one fsync. */
  advance(now: Instant): void {
    const { replica, gate } = this.#context;
    if (now < (this.#pausedUntil ?? now)) return;
    this.#pausedUntil = null;
    if (!gate.isLeading) return;
    const isDue = this.deadline <= now || replica.state.transactions.owedMarkers().length > 0;
    if (isDue && !this.#proposeAll(now)) this.#pausedUntil = after(now, PAUSE);
    const { openCount } = replica.state.transactions;
    if (openCount > 0) this.#timeoutsAt = earlier(this.#timeoutsAt, after(now, TIMEOUTS_EVERY));
  }

  /** False if some entries must wait. */
  #proposeAll(now: Instant): boolean {
    const leadership = this.#context.gate.enter();
    if (leadership === null) return false;
    if (this.#turn.now !== now) this.#turn = { now, entries: 0 };
    const { markersMax = ENTRIES_MAX } = this.#context.options.logSizes ?? {};
    for (const draft of this.#dueEntries(now)) {
      if (this.#turn.entries++ >= markersMax) return false;
      if (!leadership.takesMany || !leadership.propose(now, draft)) return false;
    }
    return true;
  }

  /** Each entry is in the state before the next one is made. */
  *#dueEntries(now: Instant): Generator<Draft> {
    yield* this.#markers();
    if (this.#timeoutsAt <= now) yield* this.#aborts(now);
  }

  *#markers(): Generator<Draft> {
    const { transactions, topics, end } = this.#context.replica.state;
    for (const marker of transactions.owedMarkers()) {
      yield markerDraft(marker, topics.recordsAt(marker.partition).endOffset, end.timestamp);
    }
  }

  *#aborts(now: Instant): Generator<Draft> {
    const { replica, gate, output } = this.#context;
    const { transactions } = replica.state;
    const open = gate.hasCommitted ? transactions.open : [];
    this.#timeouts = new Map(open.map((each) => [each.index, this.#timeoutOf(now, each)]));
    for (const { id, index, timeoutMs } of open) {
      if (now < (this.#timeouts.get(index) ?? NEVER) || transactions.latest(id)?.index !== index)
        continue;
      assert(transactions.latest(id)?.phase === "open", "only an open transaction times out", id);
      yield timeoutDraft(id);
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

  checkBounds(live: Live): void {
    assertAtMost("timeouts", this.#timeouts, live.isLeading ? OPEN_TRANSACTIONS_MAX : 0);
  }
}

function timeoutDraft(id: string): Draft {
  return controlDraft({ kind: "transaction", change: { kind: "timeout", id } }, 0 as WallMs);
}
