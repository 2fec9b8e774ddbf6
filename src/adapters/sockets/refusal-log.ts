// Logs refused connections without flooding the log. The first is logged for each reason, then at
// most one per second, and less and less often while refusals continue.

import type { Telemetry } from "../../core/ports/telemetry.ts";

const QUIET_MS = 1000;
const QUIET_MS_MAX = 60_000;
/** Reasons that are counted separately. Some contain text from the other end. */
const REASONS_MAX = 64;

interface Logged {
  readonly atMs: number;
  readonly quietMs: number;
  skipped: number;
}

export class RefusalLog {
  readonly #telemetry: Telemetry;
  readonly #logged = new Map<string, Logged>();

  readonly #nowMs: () => number;

  constructor(telemetry: Telemetry, nowMs: () => number = () => performance.now()) {
    this.#telemetry = telemetry;
    this.#nowMs = nowMs;
  }

  /** `what` is one of a few fixed names. The reason is `why` in the facts. */
  warn(what: string, facts: Readonly<Record<string, string | number | null>>): void {
    const nowMs = this.#nowMs();
    const reason = `${what} ${facts["why"] ?? ""}`;
    const isKnown = this.#logged.has(reason) || this.#logged.size < REASONS_MAX;
    const key = isKnown ? reason : what;
    const last = this.#logged.get(key);
    const quietFor = last === undefined ? Number.POSITIVE_INFINITY : nowMs - last.atMs;
    if (last !== undefined && quietFor < last.quietMs) {
      last.skipped++;
      this.#telemetry.count?.({ level: "warn", what });
      return;
    }
    const skipped = last?.skipped ?? 0;
    // There were no refusals in the last interval.
    const isNew = last === undefined || skipped === 0;
    const quietMs = isNew ? QUIET_MS : Math.min(2 * last.quietMs, QUIET_MS_MAX);
    this.#logged.set(key, { atMs: nowMs, quietMs, skipped: 0 });
    this.#telemetry.notice({ level: "warn", what, facts: { ...facts, untold: skipped } });
  }
}
