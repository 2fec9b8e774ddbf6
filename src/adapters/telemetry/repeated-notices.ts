// Keeps repeated notices from flooding the log. Of each kind, the first ones in a time window are
// logged; of the rest only the last, with the number of those left out. The metrics count every
// notice.

import type { Notice } from "../../core/base/notice.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { SharedInterval } from "../shared-interval.ts";

/** Notices of one kind that are logged per window. */
const LOGGED_MAX = 20;
const WINDOW_MS = 10_000;
/** Kinds that are counted separately. More are counted together. */
const KINDS_MAX = 256;
/** The actions of administrators are always logged. */
const ALWAYS_LOGGED = new Set(["admin-act", "access-changed"]);

interface Kind {
  logged: number;
  skipped: number;
  last: Notice | null;
}

export class RepeatedNotices implements Telemetry {
  readonly #next: Telemetry;
  readonly #kinds = new Map<string, Kind>();
  /** Null while no window is open. */
  #interval: SharedInterval | null = null;

  constructor(next: Telemetry) {
    this.#next = next;
  }

  notice(notice: Notice): void {
    if (notice.level === "debug" || ALWAYS_LOGGED.has(notice.what)) {
      this.#next.notice(notice);
      return;
    }
    this.#interval ??= new SharedInterval(WINDOW_MS, () => this.endWindow());
    const kind = this.#kindOf(notice);
    if (kind.logged < LOGGED_MAX) {
      kind.logged++;
      this.#next.notice(notice);
    } else {
      kind.skipped++;
      kind.last = notice;
    }
  }

  /** Logs the last notice of each kind that was left out, and ends the window. */
  endWindow(): void {
    this.#interval?.stop();
    this.#interval = null;
    const kinds = [...this.#kinds.values()];
    this.#kinds.clear();
    for (const { skipped, last } of kinds) {
      if (last === null) continue;
      const others = Number(last.facts["untold"] ?? 0) + skipped - 1;
      this.#next.notice({ ...last, facts: { ...last.facts, untold: others } });
    }
  }

  /** Logs what was left out and stops the timer. */
  close(): void {
    this.endWindow();
  }

  #kindOf({ what, facts }: Notice): Kind {
    const name = `${what} ${facts["subject"] ?? ""}`;
    const key = this.#kinds.has(name) || this.#kinds.size < KINDS_MAX ? name : what;
    const known = this.#kinds.get(key);
    if (known !== undefined) return known;
    const kind: Kind = { logged: 0, skipped: 0, last: null };
    this.#kinds.set(key, kind);
    return kind;
  }
}
