// The leader removes idle rows from the state: those whose time is over, and the longest idle ones
// when a newcomer finds a table full. src/core/state/idle-rows.ts says which may go. All of it follows from
// the replicated state, so a new leader goes on where the last one stopped. While rows or records wait
// for time to pass, a silent leader writes entries that remove nothing, so that the log shows that time.

import { assert } from "../../base/assert.ts";
import { type Fault, PRODUCERS_FULL } from "../../base/faults.ts";
import { after, type Instant, millis, NEVER, type WallMs } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Control } from "../../entries/entry.ts";
import { IDEMPOTENCY_WINDOW_MS } from "../../entries/idempotency.ts";
import type { StoredKey } from "../../state/idempotency-keys.ts";
import { type KeyAges, LOG_AGES } from "../../state/idle-keys.ts";
import { type AgeingTable, type IdleRow, IdleRows, type Take } from "../../state/idle-rows.ts";
import { AGEING_TABLES, limitOf } from "../../state/limits.ts";
import type { State } from "../../state/state.ts";
import { IDS_FULL } from "../../state/transactions/transactions.ts";
import type { Clocks } from "../clocks.ts";
import type { Duty } from "../duty.ts";
import type { ProposalGate } from "../gate.ts";
import type { Replica } from "../replica.ts";
import type { ReportNotice } from "../retention/age-guard.ts";
import type { Retention } from "../retention/retention.ts";

const POLL_MS_MAX = 10_000;
/** The most rows that go in one step. With the longest names they take 128 KiB. */
const ROWS_MAX = 500;
const PAUSE = millis(10);
/** A full table gives up this share at once, so that few newcomers need an entry for it. */
const ROOM_SHARE = 1 / 1000;
/** Extra memory that is freed for a few more rows than the present one, for the same reason. */
const EXTRA_BYTES = 16_384;
/** Log time stands still if the clocks are this far behind it. */
const BEHIND_MS_MIN = 2000;

type FullTable = AgeingTable | "table-bytes";

export interface ExpiryParts {
  readonly replica: Pick<Replica, "state" | "logTimeSince">;
  readonly options: { readonly logSizes?: LogSizes | undefined };
  readonly gate: ProposalGate;
  readonly clocks: Pick<Clocks, "stamp" | "leadershipChangedAt">;
  /** The memory for all tables on the smallest voter. */
  tableBytesMax(): number;
  readonly retention: Pick<Retention, "needsTime">;
  readonly notice: ReportNotice;
  /** A newcomer has found a table full. */
  crowded(now: Instant): void;
}

export class ExpiryDuty implements Duty {
  readonly #parts: ExpiryParts;
  #polledAt = 0 as Instant;
  #next: Instant = NEVER;
  /** The last change of topics after which no producer of a deleted one is left. */
  #sweptIndex = -1;
  /** PERF: a search that finds nothing may pass many rows, so it is not repeated for each request. */
  #futile: { readonly table: FullTable; readonly time: WallMs } | null = null;
  /** The log time that stands still, and when this node first saw each idempotency key at that time. */
  #standstill: { readonly at: WallMs; readonly seen: WeakMap<StoredKey, Instant> } | null = null;
  /** When this node began to lead, and the log time of the newest idempotency key then. */
  #takeover: { readonly at: Instant; readonly newestKeyTime: number } | null = null;

  constructor(parts: ExpiryParts) {
    this.#parts = parts;
  }

  get deadline(): Instant {
    return this.#next;
  }

  advance(now: Instant): void {
    if (!this.#parts.gate.isLeading) {
      this.#next = NEVER;
      return;
    }
    if (this.#next === NEVER) {
      this.#polledAt = now;
      // Notes the newest key before this leader adds any.
      this.#findHeldKeys(now);
    }
    const isDue = this.#next <= now;
    if (isDue) this.#polledAt = now;
    const next = isDue && this.#poll(now) ? after(now, PAUSE) : this.#nextPoll();
    // The settings may have become shorter.
    if (isDue || next < this.#next) this.#next = Math.max(next, now + 1) as Instant;
  }

  #nextPoll(): Instant {
    const { settings, idleClock } = this.#parts.replica.state;
    const ms = Math.min(POLL_MS_MAX, idleClock.stepMs / 4, settings.latest["idle-grace-ms"] / 2);
    return after(this.#polledAt, millis(Math.ceil(ms)));
  }

  /** Removes rows because of which a request was refused. True if it is worth another try. */
  makeRoom(now: Instant, fault: Fault): boolean {
    const table = tableOf(fault);
    if (table === null) return false;
    const { size, max } = this.#measure(table);
    const wanted = Math.max(0, size - max) + Math.ceil(max * ROOM_SHARE);
    return this.#evict(now, table, wanted, table === "groups" ? size - max + 1 : wanted);
  }

  /** Evicts about `count` idempotency keys. True if any have gone. */
  evictKeys(now: Instant, count: number): boolean {
    const wanted = count + Math.floor(this.#measure("idempotency-keys").max * ROOM_SHARE);
    return this.#evict(now, "idempotency-keys", wanted, wanted);
  }

  /** Returns the time until `count` idempotency keys may be evicted. */
  findKeyWaitMs(now: Instant, count: number): number {
    return this.#idleRows(now, this.#parts.clocks.stamp(now)).keys.findWaitMs(count);
  }

  #evict(now: Instant, table: AgeingTable, wanted: number, needed: number): boolean {
    this.#parts.crowded(now);
    const time = this.#parts.clocks.stamp(now);
    if (this.#isFutile(table, time)) return false;
    const rows = this.#spareRows(this.#idleRows(now, time), table, wanted, needed);
    const isLong = table === "producers" || table === "idempotency-keys";
    this.#futile = rows.length === 0 && isLong ? { table, time } : null;
    return this.#remove(now, time, rows);
  }

  #measure(table: AgeingTable): { readonly size: number; readonly max: number } {
    const { replica, tableBytesMax } = this.#parts;
    const { size, max } = limitOf(table);
    return { size: size(replica.state), max: max(replica.state, tableBytesMax()) };
  }

  /** Removes idle rows to free this much memory. True if any have gone. */
  freeBytes(now: Instant, bytes: number, isForProducer: boolean): boolean {
    this.#parts.crowded(now);
    const time = this.#parts.clocks.stamp(now);
    if (this.#isFutile("table-bytes", time)) return false;
    const idle = this.#idleRows(now, time);
    let freed = 0;
    const rows = this.#first((take) =>
      idle.replaceable(isForProducer, (row, rowBytes) => {
        if (freed >= bytes + EXTRA_BYTES) return false;
        freed += rowBytes;
        return take(row);
      }),
    );
    this.#futile = rows.length === 0 && isForProducer ? { table: "table-bytes", time } : null;
    return this.#remove(now, time, rows);
  }

  #idleRows(now: Instant, time: WallMs): IdleRows {
    const ages = { stoodMs: this.#watchStandstill(now, time), held: this.#findHeldKeys(now) };
    return new IdleRows(this.#parts.replica.state, time, ages);
  }

  /**
   * After the clocks have gone back, log time stands still for up to a day. Idempotency keys would
   * fill their table within minutes, so they age by the monotonic clock meanwhile.
   */
  #watchStandstill(now: Instant, time: WallMs): KeyAges["stoodMs"] {
    const { end, keys } = this.#parts.replica.state;
    const at = end.timestamp;
    if (this.#standstill?.at !== at)
      this.#standstill = at - time >= BEHIND_MS_MIN ? { at, seen: new WeakMap() } : null;
    if (this.#standstill === null) return LOG_AGES.stoodMs;
    const { seen } = this.#standstill;
    for (const { order } of keys.topics())
      order.walkBack((key) => seen.getOrInsert(key, now) === now);
    return (key) => (now - seen.getOrInsert(key, now)) / 1000;
  }

  /**
   * For one window, a new leader holds the keys that were within theirs when the last key was added.
   * It may evict older ones, or every election would stop appends to a full table for two minutes.
   */
  #findHeldKeys(now: Instant): KeyAges["held"] {
    const { clocks, replica } = this.#parts;
    const at = clocks.leadershipChangedAt;
    const forMs = IDEMPOTENCY_WINDOW_MS - (now - at) / 1000;
    if (forMs <= 0) return null;
    if (this.#takeover?.at !== at) {
      const times = replica.state.keys.topics().map(({ order }) => order.newest?.timestamp ?? 0);
      this.#takeover = { at, newestKeyTime: times.reduce<number>((a, b) => Math.max(a, b), 0) };
    }
    return { after: this.#takeover.newestKeyTime - IDEMPOTENCY_WINDOW_MS, forMs };
  }

  #isFutile(table: FullTable, time: WallMs): boolean {
    return this.#futile?.table === table && Math.abs(time - this.#futile.time) < 50;
  }

  /** True if rows were removed, and more may be due. */
  #poll(now: Instant): boolean {
    const { replica, gate, retention } = this.#parts;
    if (gate.enter() === null) return false;
    const { state, logTimeSince } = replica;
    const time = this.#parts.clocks.stamp(now);
    const idle = this.#idleRows(now, time);
    const { stepMs } = state.idleClock;
    const silentMs = time - state.end.timestamp;
    // After a start or a leap, this duty is not the first to put a time into the log that may be wrong.
    if (silentMs <= stepMs && this.#remove(now, time, this.#dueRows(idle))) return true;
    const isSilent = silentMs > 0 && now - logTimeSince >= millis(Math.ceil(stepMs / 2));
    if (isSilent && (idle.isAgeing || retention.needsTime(now)))
      this.#propose(now, time, { kind: "expiry", producers: [], groups: [] });
    return false;
  }

  #dueRows(idle: IdleRows): IdleRow[] {
    const { state } = this.#parts.replica;
    const expired = this.#first((take) => idle.expired(take));
    if (expired.length > 0) return expired;
    // A limit was lowered, or transactions have committed offsets of new groups.
    for (const table of AGEING_TABLES) {
      const { size, max } = this.#measure(table);
      const excess = this.#spareRows(idle, table, size - max, size - max);
      if (excess.length > 0) return excess;
    }
    if (this.#sweptIndex === state.topics.topicsChangedIndex) return [];
    const orphans = this.#first((take) => idle.orphans(take));
    if (orphans.length === 0) this.#sweptIndex = state.topics.topicsChangedIndex;
    return orphans;
  }

  /** Rows that free `wanted` places of a table. Committed offsets go only to free `needed` places. */
  #spareRows(idle: IdleRows, table: AgeingTable, wanted: number, needed: number): IdleRow[] {
    let freed = 0;
    return this.#first((take) =>
      idle.spare(table, (row) => {
        const offsets = row.kind === "group" ? row.offsetCount : 0;
        if (freed >= (offsets > 0 ? needed : wanted)) return false;
        freed += table === "group-offsets" ? offsets : 1;
        return take(row);
      }),
    );
  }

  #first(list: (take: Take) => void): IdleRow[] {
    const { expiredRowsMax = ROWS_MAX } = this.#parts.options.logSizes ?? {};
    const taken: IdleRow[] = [];
    list((row) => taken.length < expiredRowsMax && taken.push(row) > 0);
    return taken;
  }

  /** False if there are no rows, or if the log did not take the entries. */
  #remove(now: Instant, time: WallMs, rows: readonly IdleRow[]): boolean {
    for (const row of rows)
      assert(!isInUse(this.#parts.replica.state, row), "only idle rows expire", row.kind);
    const producers = rows.flatMap((row) =>
      row.kind === "producer" ? { id: row.pair.id, partition: row.pair.partition } : [],
    );
    const groups = rows.flatMap((row) => (row.kind === "group" ? row.name : []));
    const keys = rows.flatMap((row) => (row.kind === "key" ? row.keyHash : []));
    const entries = rows.flatMap((row): Control | [] =>
      row.kind === "transactional-id"
        ? { kind: "transaction", change: { kind: "expire", id: row.id } }
        : [],
    );
    if (entries.length < rows.length)
      entries.push({ kind: "expiry", producers, groups, ...(keys.length > 0 && { keys }) });
    if (rows.length === 0 || !entries.every((control) => this.#propose(now, time, control)))
      return false;
    // It is logged before the commit, which may come under another leader.
    const names = rows.flatMap((row) =>
      row.kind === "group" && row.offsetCount > 0 ? row.name : [],
    );
    if (names.length > 0)
      this.#parts.notice("warn", "offsets-expired", { groups: names.join(", ") });
    return true;
  }

  #propose(now: Instant, time: WallMs, control: Control): boolean {
    const leadership = this.#parts.gate.enter();
    return leadership?.takesMany === true && leadership.propose(now, controlDraft(control, time));
  }
}

function tableOf(fault: Fault): AgeingTable | null {
  if (fault === PRODUCERS_FULL) return "producers";
  if (fault === IDS_FULL) return "transactional-ids";
  const limit = fault.code === "overloaded" ? fault.limit : undefined;
  return limit === "groups" || limit === "group-offsets" ? limit : null;
}

function isInUse({ groups, transactions, topics }: State, row: IdleRow): boolean {
  if (row.kind === "key") return false;
  if (row.kind === "group") return groups.hasMembers(row.name);
  if (row.kind === "transactional-id") return transactions.latest(row.id)?.phase === "open";
  return transactions.isOpen(row.pair.id) && topics.exists(row.pair.partition);
}
