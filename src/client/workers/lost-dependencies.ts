// Holds the records whose error says that a dependency cannot be reached, whatever else succeeds.
//
// Records that fail with the same text share one patience. Otherwise a dependency that is gone for good
// would hold up its partition for another hour with each of its records.

import { setBounded } from "../../core/base/bounded-map.ts";
import { onAbort } from "../abort-signals.ts";
import type { MemberClock } from "../groups/member-ports.ts";
import { errorText } from "./error-texts.ts";
import { type Outage, RELATED_MS } from "./outage-watch.ts";

const TEXTS_MAX = 1000;

/** A period in which one dependency has failed. */
interface Absence {
  readonly text: string;
  readonly sinceMs: number;
  failedMs: number;
}

/** Why a record is held. */
export interface Unreachable extends Outage {
  /** The error, or the one among its causes that names the dependency. */
  readonly cause: unknown;
  /** When the call began. */
  readonly atMs: number;
}

export class LostDependencies {
  readonly #clock: MemberClock;
  readonly #patienceMs: number;
  readonly #changed: (outage: Outage | null) => void;
  readonly #byText = new Map<string, Absence>();
  readonly #held = new Map<object, { readonly absence: Absence; forget(): void }>();
  #failedMs = -Infinity;
  /** When failures last began again after a long rest. A pause of the worker uses up no patience. */
  #resumedMs = -Infinity;

  constructor(clock: MemberClock, patienceMs: number, changed: (outage: Outage | null) => void) {
    this.#clock = clock;
    this.#patienceMs = patienceMs;
    this.#changed = changed;
  }

  /** Holds a record until `release` or `ending`. False once the patience is over. */
  holds(record: object, { error, cause, atMs }: Unreachable, ending: AbortSignal): boolean {
    const nowMs = this.#clock.now();
    if (atMs - this.#failedMs > RELATED_MS) this.#resumedMs = nowMs;
    this.#failedMs = nowMs;
    const absence = this.#held.get(record)?.absence ?? this.#findAbsence(errorText(cause), atMs);
    absence.failedMs = nowMs;
    if (nowMs - Math.max(absence.sinceMs, this.#resumedMs) >= this.#patienceMs) {
      this.release(record);
      return false;
    }
    if (this.#held.has(record) || ending.aborted) return true;
    this.#held.set(record, { absence, forget: onAbort(ending, () => this.release(record)) });
    if (this.#held.size === 1) this.#changed({ error });
    return true;
  }

  /** The dependency of a held record is back, so its next absence gets a new patience. */
  succeeded(record: object): void {
    const held = this.#held.get(record);
    if (held === undefined) return;
    this.#byText.delete(held.absence.text);
    this.release(record);
  }

  /** Returns whether the record was held. */
  release(record: object): boolean {
    this.#held.get(record)?.forget();
    if (!this.#held.delete(record)) return false;
    if (this.#held.size === 0) this.#changed(null);
    return true;
  }

  #findAbsence(text: string, atMs: number): Absence {
    const [known, nowMs] = [this.#byText.get(text), this.#clock.now()];
    const isRelated = known && atMs - known.failedMs <= Math.min(RELATED_MS, this.#patienceMs);
    const absence = isRelated ? known : { text, sinceMs: nowMs, failedMs: nowMs };
    setBounded(this.#byText, text, absence, TEXTS_MAX);
    return absence;
  }
}
