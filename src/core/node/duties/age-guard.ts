// Says whether records may be removed by their age. Wrong clocks could make all records look old at
// once, so age limits are ignored until the members' clocks are compared, and for a while after
// they have leapt. src/core/log/retention/retention.ts guards against leaps that are already in the log.

import type { Instant } from "../../base/ids.ts";
import type { Notice } from "../../base/notice.ts";
import { HOLD_MS_MAX, LEAP_MS } from "../../log/retention/retention.ts";
import type { Replica } from "../replica.ts";
import { type Clocks, describeSpan } from "./clocks.ts";

export type ReportNotice = (level: Notice["level"], what: string, facts: Notice["facts"]) => void;

/** An age limit is ignored because the clocks are `aheadMs` ahead. It counts again after `leftMs`. */
export interface Hold {
  readonly aheadMs: number;
  readonly leftMs: number;
}

export class AgeGuard {
  readonly #replica: Pick<Replica, "state">;
  readonly #clocks: Clocks;
  readonly #notice: ReportNotice;
  /** When this node started or the clocks leapt, and the log time of the newest record then. */
  #begun: { readonly at: Instant; readonly newest: number } | null = null;
  /** Wall time minus monotonic time at the last check, in ms. */
  #offset: number | null = null;
  /** The differing clocks that were last logged. */
  #deviating = "";
  #isHeld = false;

  constructor(replica: Pick<Replica, "state">, clocks: Clocks, notice: ReportNotice) {
    this.#replica = replica;
    this.#clocks = clocks;
    this.#notice = notice;
  }

  /** The log is open: its entries were written before this start. */
  start(now: Instant): void {
    this.#begun = { at: now, newest: this.#replica.state.end.timestamp };
  }

  /** A new leader waits for the clocks of the others, because its own may be hours ahead. */
  get areClocksCompared(): boolean {
    return this.#clocks.isCompared;
  }

  /** Followers watch the clocks, too: one of them leads next. */
  watchLeaps(now: Instant): void {
    const offset = this.#clocks.offset(now);
    if (offset === null) return;
    if (this.#offset !== null && offset - this.#offset > LEAP_MS) {
      this.#begun = { at: now, newest: this.#offset + now / 1000 };
    }
    this.#offset = offset;
  }

  /**
   * Null unless the clocks are far ahead of the newest record at the last start or leap. Such a gap
   * is normal after a long time without records, but it may also come from wrong clocks. When the
   * hold ends, the records are old enough in both cases.
   */
  holdOf(now: Instant, ageMsMax: number): Hold | null {
    const begun = this.#begun;
    if (begun === null || begun.newest === 0) return null;
    const upMs = (now - begun.at) / 1000;
    const aheadMs = this.#clocks.time(now) - upMs - begun.newest;
    const leftMs = Math.min(ageMsMax, HOLD_MS_MAX) - upMs;
    return aheadMs > LEAP_MS && leftMs > 0 ? { aheadMs, leftMs } : null;
  }

  /** Logs when a hold begins and when it ends. */
  reportHold(hold: Hold | null): void {
    if (hold !== null && !this.#isHeld) {
      const why =
        `the clocks are ${describeSpan(hold.aheadMs)} ahead of the newest record, or have leapt: ` +
        "if they are wrong, set them right before retention by age goes on";
      this.#notice("warn", "retention-held", { why, goesOnIn: describeSpan(hold.leftMs) });
    } else if (hold === null && this.#isHeld) this.#notice("info", "retention-resumed", {});
    this.#isHeld = hold !== null;
  }

  /** Logs the clocks that differ from the others, whenever that list changes. */
  reportDeviations(): void {
    const deviating = this.#clocks.deviating.join(", ");
    if (deviating === this.#deviating) return;
    this.#deviating = deviating;
    if (deviating !== "") this.#notice("warn", "clocks-differ", { clocks: deviating });
  }
}
