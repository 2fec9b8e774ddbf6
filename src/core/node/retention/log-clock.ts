// Sets log time back after wrong clocks were corrected. If most clocks are months ahead for so long
// that nodes accept the time, all later records get that time until the real time has reached it.
//
// Log time is set back if it is more than a day ahead of most voters' clocks, and these have been
// steady for a twelfth of the time after which a leap forward is accepted. So short a time is safe:
// retention assumes the latest time that a record can have (src/core/log/retention/retention.ts), and if the
// clocks leap forward once more, that is again ignored at first.

import { assert } from "../../base/assert.ts";
import { utcText } from "../../base/encoding/utc.ts";
import { after, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import { clockDraft, type EntryHead, type LogPoint } from "../../entries/entry.ts";
import { LEAP_MS } from "../../log/retention/retention.ts";
import { CLOCK_TOLERANCE_MS, type Clocks } from "../clocks.ts";
import type { Duty } from "../duty.ts";
import type { ProposalGate } from "../gate.ts";
import type { Replica } from "../replica.ts";
import type { ReportNotice } from "./age-guard.ts";

export class LogClock implements Duty {
  readonly #replica: Replica;
  readonly #gate: ProposalGate;
  readonly #clocks: Clocks;
  readonly #notice: ReportNotice;
  readonly #timeout: Micros;
  /**
   * Since when log time has been far ahead of the clocks; and wall time minus monotonic time, ms.
   */
  #disagreement: { readonly since: Instant; readonly offset: number } | null = null;

  constructor(replica: Replica, gate: ProposalGate, clocks: Clocks, notice: ReportNotice) {
    this.#replica = replica;
    this.#gate = gate;
    this.#clocks = clocks;
    this.#notice = notice;
    this.#timeout = millis(Math.ceil(clocks.gracePeriodMs / 12));
  }

  get deadline(): Instant {
    return this.#disagreement === null ? NEVER : after(this.#disagreement.since, this.#timeout);
  }

  /** Whether clocks are in doubt: each time that is read may settle it. */
  get awaitsEntries(): boolean {
    return this.#disagreement !== null || this.#clocks.isSuspect;
  }

  advance(now: Instant): void {
    const { state } = this.#replica;
    const time = this.#clocks.time(now);
    const offset = this.#clocks.offset(now);
    const { timestamp } = state.end;
    const isAhead = timestamp - time > LEAP_MS && this.#gate.isLeading;
    if (!isAhead || offset === null || !this.#clocks.isAhead(now, timestamp)) {
      this.#disagreement = null;
      return;
    }
    const isSteady = Math.abs(offset - (this.#disagreement?.offset ?? offset)) < CLOCK_TOLERANCE_MS;
    if (this.#disagreement === null || !isSteady) this.#disagreement = { since: now, offset };
    if (now < this.deadline) return;
    this.#disagreement = { since: now, offset };
    // A log has an identity only when every member can read this entry, too.
    if (state.committedMembership.founding === undefined) return;
    assert(this.#clocks.isCompared, "only a majority of the clocks sets log time back", time);
    // If the entry is refused, the clocks must be steady for the same time again.
    this.#gate.enter()?.propose(now, clockDraft(time));
  }

  onControlEntry({ kind, index, timestamp }: EntryHead, before: LogPoint): void {
    if (kind !== "clock") return;
    const facts = { from: utcText(before.timestamp), to: utcText(timestamp), index };
    this.#notice("warn", "log-time-set-back", facts);
  }
}
