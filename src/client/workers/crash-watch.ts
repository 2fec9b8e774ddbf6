// Finds the record of a partition that kills its process:
//
// 1. Two processes in a row begin the partition, and die before they finish its first window.
// 2. The next one notes which calls begin and end, at full concurrency.
// 3. If it dies too, the records that were running are suspects. Each runs alone, under a stored mark.
// 4. After a death at a mark, the next process first waits for longer than the last one lived. A process
//    that dies for another reason dies during this grace period, which counts against no record.
//    It has a limit, because the partition stands still meanwhile.
// 5. A second death at the same mark makes it a poison record.

import type { MemberClock } from "../groups/member-ports.ts";
import type { Job, JobWindow } from "./job-window.ts";
import type { Crashes, OffsetNote } from "./offset-note.ts";
import type { WorkPolicy } from "./worker-options.ts";

export interface WatchPorts {
  /** If a worker finds its own note, it had only lost the partition. */
  readonly workerId: number;
  readonly clock: MemberClock;
  readonly policy: WorkPolicy;
  emitWarning(code: string, what: string): void;
}

const STARTS_MAX = 2;
const DEATHS_MAX = 2;
/** Progress counts after this time, because a fast handler gets far ahead of its first commit. */
const SURVIVAL_MS = 1000;
const GRACE_MS_MAX = 15_000;
/** A call waits for its note if calls take this many times as long as notes. */
const CALL_TO_NOTE_MIN = 4;
/** What one slot can do while a note is on its way: this much work, or this many calls. */
const UNNOTED_MS = 200;
const UNNOTED_CALLS_MAX = 10_000;

export class CrashWatch {
  readonly #name: string;
  readonly #note: OffsetNote;
  readonly #window: JobWindow;
  readonly #ports: WatchPorts;
  /** The crashes of earlier processes. */
  #known: Crashes;
  #state: "new" | "counted" | "survived" | "ended";
  /** When this process began the partition, plus any grace period. */
  #beganAt: number;
  /** The offset after the highest record that was noted as begun. */
  #begun: number;
  /** The offset of the first unfinished record; null until there is progress. */
  #next: number | null = null;
  readonly #suspects = new Set<number>();
  #mark: Pick<Crashes, "suspect" | "deaths" | "withinMs"> | null = null;
  readonly #calls = { count: 0, totalMs: 0, lastMs: Infinity };
  #noteMs = 0;
  /** Calls that have timed out and still run. */
  #overruns = 0;
  #backgroundNote: "none" | "current" | "outdated" = "none";
  #cancelPoll: (() => void) | undefined;
  #cancelRenewal: (() => void) | undefined;

  /** `name` is that of the partition. */
  constructor(name: string, note: OffsetNote, window: JobWindow, ports: WatchPorts) {
    const { by, ...known } = note.crashes;
    const isOn = ports.policy.deadLetter !== undefined;
    this.#name = name;
    this.#note = note;
    this.#window = window;
    this.#ports = ports;
    this.#beganAt = ports.clock.now();
    this.#known = isOn && by !== ports.workerId ? known : {};
    this.#begun = this.#known.begun ?? 0;
    this.#state = isOn ? "new" : "ended";
    if (!isOn && known.starts !== undefined) void note.setCrashes({});
  }

  get isSearching(): boolean {
    return this.#starts >= STARTS_MAX;
  }

  /** Whether the record must run alone, between `mark` and `unmark`. */
  isSuspect(offset: number): boolean {
    return this.#suspects.has(offset);
  }

  isPoison(offset: number): boolean {
    return this.#deathsAt(offset) >= DEATHS_MAX;
  }

  /** The note has room for one mark, so later records wait until the marked one is finished. */
  holdsBack(offset: number): boolean {
    const { suspect = Infinity } = this.#known;
    return offset > suspect && this.#suspects.has(suspect);
  }

  /** Returns how long the process must survive without this record before it may run it. */
  beginGracePeriod(offset: number): number {
    if (this.#deathsAt(offset) !== DEATHS_MAX - 1) return 0;
    const { withinMs = 0 } = this.#known;
    // A wait that is shorter than the last life proves nothing, and leaves the call less time.
    if (withinMs > GRACE_MS_MAX) return 0;
    const ms = Math.min(2 * withinMs, GRACE_MS_MAX);
    this.#beganAt += ms;
    this.#announce(`record ${offset} waits for ${ms} ms, and then runs alone`);
    return ms;
  }

  /** There is a record to run. It must wait for the result, unless that is null. */
  begin(): Promise<void> | null {
    if (this.#state !== "new") return null;
    this.#state = "counted";
    if (this.#isExact) this.#announce("suspects run alone, and all other handlers wait for them");
    else if (this.isSearching) this.#announce("it notes which records run");
    return this.#store();
  }

  /** Of the unfinished records of a key, only the first can have been running. */
  admitted(offset: number, isFirstOfKey: boolean): void {
    const { begun = 0, suspect } = this.#known;
    if (offset === suspect || (isFirstOfKey && offset < begun)) this.#suspects.add(offset);
  }

  /** During a search, a call is about to begin. It must wait for the result, unless that is null. */
  noteCall(offset: number): Promise<void> | null {
    this.#begun = Math.max(this.#begun, offset + 1);
    if (this.#isExact || this.#calls.lastMs >= CALL_TO_NOTE_MIN * this.#noteMs)
      return this.#store();
    void this.#storeInBackground();
    return null;
  }

  /** During a search, the process has survived a call of this length. */
  callEnded(ms: number): void {
    this.#calls.count++;
    this.#calls.totalMs += ms;
    this.#calls.lastMs = ms;
  }

  callAbandoned(ended: Promise<void>): void {
    this.#overruns++;
    void ended.then(() => this.#overruns--);
  }

  finished({ offset }: Job): void {
    this.#suspects.delete(offset);
    if (this.#mark?.suspect === offset) void this.unmark();
    else if (this.isSearching) void this.#storeInBackground();
  }

  /** All records before `next` are finished. */
  progressed(next: number): void {
    if (this.#state !== "counted") return;
    if (this.#next === null) this.#pollAfter(SURVIVAL_MS + this.#ports.policy.commitIntervalMs);
    this.#next = next;
  }

  /**
   * One death is enough for a record that was poison before its delay. The mark says within what time
   * the process has died, so it is renewed at growing intervals while the call runs.
   */
  mark(suspect: number, wasPoison: boolean, ranMs = 0): Promise<void> {
    if (this.#state === "ended") return Promise.resolve();
    const { clock } = this.#ports;
    const livedMs = Math.max(0, Math.ceil(clock.now() - this.#beganAt));
    const nextMs = Math.max(SURVIVAL_MS, ranMs);
    this.#cancelRenewal?.();
    this.#cancelRenewal = clock.alarm(
      nextMs,
      () => void this.mark(suspect, wasPoison, ranMs + nextMs),
    );
    const deaths = wasPoison ? DEATHS_MAX : this.#deathsAt(suspect) + 1;
    this.#mark = { suspect, deaths, withinMs: livedMs + nextMs };
    return this.#store();
  }

  unmark(): Promise<void> {
    this.#cancelRenewal?.();
    this.#mark = null;
    return this.#store();
  }

  /**
   * Takes back what this process has counted in advance. Call it when a handover ends, or as soon as a
   * stop begins: a deployment may kill a process that is slow to stop. After a handover, the count stays
   * if an abandoned call may still kill the process.
   */
  end(isStopping: boolean): void {
    this.#cancelPoll?.();
    this.#cancelRenewal?.();
    const hasCounted = this.#state === "counted" || this.#mark !== null;
    if (hasCounted && (isStopping || this.#overruns === 0)) void this.#note.setCrashes(this.#known);
    this.#mark = null;
    this.#state = "ended";
  }

  get #starts(): number {
    return this.#known.starts ?? 0;
  }

  /** The last process may have died in a fast call that it had not noted, so now every call waits. */
  get #isExact(): boolean {
    return this.#starts > STARTS_MAX;
  }

  #deathsAt(offset: number): number {
    return this.#known.suspect === offset ? (this.#known.deaths ?? 0) : 0;
  }

  /** The process has survived once it has finished all that an earlier one can have begun. */
  #pollAfter(ms: number, firstWindowEnd?: number): void {
    const { clock, policy } = this.#ports;
    const countBefore = this.#calls.count;
    this.#cancelPoll = clock.alarm(ms, () => {
      const [window, { count, totalMs }] = [this.#window, this.#calls];
      const { begun = 0, suspect = -1 } = this.#known;
      const last = policy.order === "key" ? window.last : window.first;
      const end = firstWindowEnd ?? Math.max(begun, suspect + 1, (last?.offset ?? -1) + 1);
      const slots = policy.order === "key" ? policy.concurrency : 1;
      const isIdle = window.size === 0 && count === countBefore;
      const isCovered = isIdle || totalMs >= slots * UNNOTED_MS || count >= UNNOTED_CALLS_MAX;
      if ((this.#next ?? 0) < end || (this.#isExact && !isCovered))
        return this.#pollAfter(SURVIVAL_MS, end);
      this.#known = {};
      this.#state = "survived";
      void this.#store();
    });
  }

  /** Stores what is true if the process dies now. */
  async #store(): Promise<void> {
    if (this.#state === "ended") return;
    const { clock, workerId: by } = this.#ports;
    const sentAt = clock.now();
    let crashes: Crashes = {};
    if (this.isSearching || this.#mark !== null) {
      const starts = Math.max(STARTS_MAX, this.#starts + 1);
      crashes = { ...this.#known, ...this.#mark, starts, begun: this.#begun, by };
      this.#note.addFinished(this.#window.finishedRanges());
    } else if (this.#state === "counted") crashes = { starts: this.#starts + 1, by };
    await this.#note.setCrashes(crashes);
    this.#noteMs = clock.now() - sentAt;
  }

  /** PERF: one note at a time, however many calls begin and end meanwhile. */
  async #storeInBackground(): Promise<void> {
    const isRunning = this.#backgroundNote !== "none";
    this.#backgroundNote = "outdated";
    if (isRunning) return;
    while (this.#backgroundNote === "outdated") {
      this.#backgroundNote = "current";
      await this.#store();
    }
    this.#backgroundNote = "none";
  }

  #announce(step: string): void {
    const what = `searches ${this.#name} for a record that kills its process, after ${this.#starts} crashes`;
    const risk = this.#ports.policy.retryDelaysMs?.length
      ? ""
      : "; without retryDelaysMs, an outage that makes every call crash turns healthy records into dead letters";
    this.#ports.emitWarning("CAIRN_CRASH_SEARCH", `${what}: ${step}${risk}`);
  }
}
