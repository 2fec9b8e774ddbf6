// What was given to the disk and what the disk has confirmed: the hard state, new entries,
// truncations and installed snapshots. It numbers the writes and knows `durableIndex`, the last
// entry that would survive a crash now.

import { assert, assertAtMost } from "../base/assert.ts";
import { type Instant, type LogIndex, NEVER, type WriteId } from "../base/ids.ts";
import { takeAll } from "../base/machine.ts";
import type { Entry, HardState, LogWrite, Snapshot } from "../entries/entry.ts";

const NO_WRITE = 0 as WriteId;

/** A write that the disk has not confirmed yet. */
interface PendingWrite {
  readonly writeId: WriteId;
  readonly takenAt: Instant;
  /** The log is durable up to here once the write is confirmed. A later truncation lowers it. */
  lastIndex: LogIndex;
}

export class Journal {
  #hardState: HardState;
  /** The write that contains #hardState. It may not have been taken yet. */
  #hardStateWrite: WriteId = NO_WRITE;
  #hardStateIsTaken = true;

  /** Where the log on disk ends once all taken writes are done and #truncateFrom is applied. */
  #diskEnd: LogIndex;
  #truncateFrom: LogIndex | null = null;
  #install: Snapshot | null = null;
  /** Not taken yet. Invariant: they follow #diskEnd without a gap. */
  #entries: Entry[] = [];

  #lastTaken: WriteId = NO_WRITE;
  /** The hard states of all writes up to this one are durable. */
  #hardStateConfirmed: WriteId = NO_WRITE;
  /** Ascending by writeId; each lastIndex is at least the one before. */
  readonly #pending: PendingWrite[] = [];
  #durableIndex: LogIndex;

  constructor(hardState: HardState, lastIndex: LogIndex) {
    this.#hardState = hardState;
    this.#diskEnd = lastIndex;
    this.#durableIndex = lastIndex;
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** Up to here the log as it is now would survive a crash. */
  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  /** The hard states of all writes up to this one are durable. */
  get confirmedHardState(): WriteId {
    return this.#hardStateConfirmed;
  }

  /** When the oldest outstanding write was taken; NEVER if there is none. */
  get oldestWriteAt(): Instant {
    return this.#pending[0]?.takenAt ?? NEVER;
  }

  /** The current hard state is durable once this write is. */
  get hardStateWrite(): WriteId {
    return this.#hardStateWrite;
  }

  /** Whether the current term and vote would survive a crash. */
  get isHardStateDurable(): boolean {
    return this.#hardStateWrite <= this.#hardStateConfirmed;
  }

  setHardState(hardState: HardState): void {
    const { term, votedFor } = this.#hardState;
    assert(hardState.term >= term, "the term never goes back", hardState.term, term);
    assert(
      hardState.term > term || votedFor === null || votedFor === hardState.votedFor,
      "a vote given in a term stands",
      hardState.term,
      votedFor,
    );
    const { loss } = this.#hardState;
    this.#write(loss === undefined ? hardState : { ...hardState, loss });
  }

  /** The log has recovered from the loss of entries. */
  recovered(): void {
    const { term, votedFor } = this.#hardState;
    this.#write({ term, votedFor });
  }

  #write(hardState: HardState): void {
    this.#hardState = hardState;
    this.#hardStateIsTaken = false;
    this.#hardStateWrite = this.#nextWrite();
  }

  append(entry: Entry): void {
    const before = this.#entries.at(-1)?.index ?? this.#diskEnd;
    assert(entry.index === before + 1, "entries are written without a gap", entry.index);
    this.#entries.push(entry);
  }

  /**
   * Removes the entries from `from` on. Outstanding writes may contain them. When such a write is
   * confirmed, it must not count for the entries that have the same indexes by then (an ABA
   * problem; etcd has the same):
   *
   *   1. Write 1 is taken: entries 5 and 6 of term 2.
   *   2. A new leader replaces them. Write 2 is taken: truncate from 5, entry 5 of term 3.
   *   3. The disk confirms write 1. Entry 5 of term 3 is not durable yet.
   *   4. The disk confirms write 2. Now it is.
   */
  truncate(from: LogIndex): void {
    const lastKept = (from - 1) as LogIndex;
    if (from <= this.#diskEnd) {
      this.#truncateFrom = from;
      this.#diskEnd = lastKept;
      this.#entries = [];
    } else {
      this.#entries.length = from - this.#diskEnd - 1;
    }
    this.#lowerDurable(lastKept);
  }

  /**
   * Replaces the log by `snapshot`. A crash before that is durable brings back the old log, which
   * agrees with the new one only up to `commitIndex`.
   */
  install(snapshot: Snapshot, commitIndex: LogIndex): void {
    this.#install = snapshot;
    this.#truncateFrom = null;
    this.#diskEnd = snapshot.at.index;
    this.#entries = [];
    this.#lowerDurable(commitIndex);
  }

  /** Everything since the last write, as one write; null if there is nothing. */
  takeWrite(takenAt: Instant): LogWrite | null {
    const entries = takeAll(this.#entries);
    const truncateFrom = this.#truncateFrom;
    const hardState = this.#hardStateIsTaken ? null : this.#hardState;
    const install = this.#install;
    const isTruncated = truncateFrom !== null || install !== null;
    if (hardState === null && !isTruncated && entries.length === 0) return null;
    const writeId = this.#nextWrite();
    this.#diskEnd = entries.at(-1)?.index ?? this.#diskEnd;
    this.#pending.push({ writeId, takenAt, lastIndex: this.#diskEnd });
    this.#lastTaken = writeId;
    this.#hardStateIsTaken = true;
    this.#truncateFrom = null;
    this.#install = null;
    if (install === null) return { writeId, hardState, truncateFrom, entries };
    return { writeId, hardState, install, truncateFrom, entries };
  }

  /** All writes up to `writeId` are durable. */
  persisted(writeId: WriteId): void {
    assert(writeId <= this.#lastTaken, "only a write that was taken can be durable", writeId);
    let count = 0;
    for (; count < this.#pending.length; count++) {
      const write = this.#pending[count] as PendingWrite;
      if (write.writeId > writeId) break;
      if (write.lastIndex > this.#durableIndex) this.#durableIndex = write.lastIndex;
    }
    this.#pending.splice(0, count);
    this.hardStatePersisted(writeId);
  }

  /** The hard states of all writes up to `writeId` are durable. */
  hardStatePersisted(writeId: WriteId): void {
    assert(writeId <= this.#lastTaken, "only a write that was taken can be durable", writeId);
    if (writeId > this.#hardStateConfirmed) this.#hardStateConfirmed = writeId;
  }

  /** Entries after `lastKept` that are on disk, or will be, do not belong to the log any more. */
  #lowerDurable(lastKept: LogIndex): void {
    if (this.#durableIndex > lastKept) this.#durableIndex = lastKept;
    for (const write of this.#pending) if (write.lastIndex > lastKept) write.lastIndex = lastKept;
  }

  #nextWrite(): WriteId {
    return (this.#lastTaken + 1) as WriteId;
  }

  checkBounds(lastIndex: LogIndex): void {
    assertAtMost("entries to write", this.#entries, lastIndex - this.#diskEnd);
    const [first] = this.#pending;
    assertAtMost(
      "pending writes",
      this.#pending,
      first === undefined ? 0 : this.#lastTaken - first.writeId + 1,
    );
  }
}
