// Finds the record of a partition that kills its process:
//
// 1. Two processes in a row begin the partition and die before they get anywhere.
// 2. The next one runs the first records alone, and stores a mark around each call.
// 3. If it dies at a mark, the next one first waits for longer than that process lived. A process that
//    dies for another reason dies during this wait, which counts against no record.
// 4. A second death at the same mark makes the record a dead letter.

import type { MemberClock } from "./member-ports.ts";
import type { Crashes, OffsetNote } from "./offset-note.ts";
import type { WorkPolicy } from "./worker-options.ts";

const STARTS_MAX = 2;
const DEATHS_MAX = 2;
/** Progress counts after this time, because a fast handler gets far ahead of its first commit. */
const SURVIVAL_MS = 1000;
/** The search covers what fits between two commits: this much work, or this many records. */
const SEARCH_MS = 200;
const SEARCH_RECORDS_MAX = 10_000;

export class CrashWatch {
  readonly #note: OffsetNote;
  readonly #clock: MemberClock;
  readonly #policy: WorkPolicy;
  readonly #by: number;
  readonly #beganAt: number;
  /** The crashes of earlier processes. */
  #known: Crashes;
  #state: "new" | "counted" | "over";
  readonly #searched = { records: 0, ms: 0 };
  #cancelAlarm: (() => void) | null = null;

  /** `by` identifies the worker. If it finds its own note, it had only lost the partition. */
  constructor(note: OffsetNote, clock: MemberClock, policy: WorkPolicy, by: number) {
    const { by: last, ...known } = note.crashes;
    const isOn = policy.deadLetter !== undefined;
    this.#note = note;
    this.#clock = clock;
    this.#policy = policy;
    this.#by = by;
    this.#beganAt = clock.now();
    this.#known = isOn && last !== by ? known : {};
    this.#state = isOn ? "new" : "over";
    if (!isOn && known.starts !== undefined) void note.setCrashes({});
  }

  /** Whether each record must run alone, between `mark` and `unmark`. */
  get isSearching(): boolean {
    return (this.#known.starts ?? 0) >= STARTS_MAX;
  }

  isGuilty(offset: number): boolean {
    return this.#deathsAt(offset) >= DEATHS_MAX;
  }

  /** How long the process must survive without this record before it may run it. */
  probationMs(offset: number): number {
    return this.#deathsAt(offset) === DEATHS_MAX - 1 ? 2 * (this.#known.withinMs ?? 0) : 0;
  }

  /** There is a record to run. It must wait for the result, unless that is null. */
  begin(): Promise<void> | null {
    if (this.#state !== "new") return null;
    this.#state = "counted";
    const starts = (this.#known.starts ?? 0) + 1;
    return this.#note.setCrashes({ ...this.#known, starts, by: this.#by });
  }

  /** The partition's first record is finished, so the next note is committed with a later offset. */
  progressed(): void {
    if (this.#state !== "counted") return;
    if (this.isSearching) this.#searchedRecord();
    else if (this.#cancelAlarm === null) {
      this.#known = {};
      this.#setAlarm(SURVIVAL_MS, () => this.#acquit());
    }
  }

  /** Retries of one record must not end a search: the next one would begin at the same offset. */
  #searchedRecord(): void {
    const { order, concurrency, commitIntervalMs } = this.#policy;
    const [records, ms] = [++this.#searched.records, this.#searched.ms];
    const width = order === "key" ? concurrency : 1;
    const isCovered = records >= 2 * width && ms >= width * (SEARCH_MS + commitIntervalMs);
    if (isCovered || records >= SEARCH_RECORDS_MAX) this.#acquit();
  }

  /** A search ends when the partition has no more records. */
  setIdle(isIdle: boolean): void {
    if (this.#state !== "counted" || !this.isSearching) return;
    if (isIdle) this.#setAlarm(SURVIVAL_MS, () => this.#acquit());
    else this.#cancelAlarm?.();
  }

  mark(suspect: number): Promise<void> {
    const livedMs = Math.ceil(this.#clock.now() - this.#beganAt);
    const nextMs = Math.max(SURVIVAL_MS, livedMs);
    this.#setAlarm(nextMs, () => void this.mark(suspect));
    const mark = { suspect, deaths: this.#deathsAt(suspect) + 1, withinMs: livedMs + nextMs };
    return this.#note.setCrashes({ starts: STARTS_MAX, ...mark, by: this.#by });
  }

  /** The process has survived a call of this length. */
  unmark(callMs: number): Promise<void> {
    this.#searched.ms += callMs;
    this.#cancelAlarm?.();
    this.#known = { starts: STARTS_MAX };
    return this.#note.setCrashes(this.#known);
  }

  /** Call it as soon as a stop or a handover begins: a deployment may kill a process that is slow to stop. */
  end(): void {
    this.#cancelAlarm?.();
    if (this.#state === "counted") void this.#note.setCrashes(this.#known);
    this.#state = "over";
  }

  #acquit(): void {
    this.#known = {};
    this.end();
  }

  #deathsAt(offset: number): number {
    return this.#known.suspect === offset ? (this.#known.deaths ?? 0) : 0;
  }

  #setAlarm(ms: number, act: () => void): void {
    this.#cancelAlarm?.();
    this.#cancelAlarm = this.#clock.alarm(ms, act);
  }
}
