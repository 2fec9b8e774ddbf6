// Whether this server's disk still works. It counts as hung if a write has been outstanding for too
// long, or if the host says so. A server with a hung disk can answer heartbeats for ever without
// making anything durable, so it must neither lead nor stand for election.

import { after, type Instant, type Micros, NEVER } from "../base/ids.ts";
import type { Journal } from "./journal.ts";

/** The default of RaftOptions.diskPatience, in multiples of electionTimeoutMax. */
export const DISK_TIMEOUT_FACTOR = 4;

export class DiskHealth {
  readonly #journal: Journal;
  /** How long a write may take. */
  readonly timeout: Micros;
  /** Whether the host reports a hung disk. The host also sees reads that do not complete. */
  #isReportedHung = false;
  #isFull = false;
  /**
   * When the disk last stopped being full. Before that, writes had to wait for space, so their time
   * counts from here.
   */
  #fullUntil = 0 as Instant;

  constructor(journal: Journal, timeout: Micros) {
    this.#journal = journal;
    this.timeout = timeout;
  }

  /** When the oldest outstanding write will have taken too long. */
  get deadline(): Instant {
    const since = this.#journal.oldestWriteAt;
    if (since === NEVER || this.#isFull) return NEVER;
    return after(Math.max(since, this.#fullUntil) as Instant, this.timeout);
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** A full disk is not hung: its writes wait for space, which a trim can free. */
  setFull(now: Instant, isFull: boolean): void {
    if (this.#isFull && !isFull) this.#fullUntil = now;
    this.#isFull = isFull;
  }

  setHung(isHung: boolean): void {
    this.#isReportedHung = isHung;
  }

  isStuck(now: Instant): boolean {
    return this.#isReportedHung || now >= this.deadline;
  }
}
