// Raft's log, hard state and snapshot in memory. It answers what the core asks of its host. A host makes
// it durable by storing the same writes, as raft-member.ts does.

import { EMPTY_BYTES, freeze } from "../../core/base/encoding/bytes.ts";
import {
  type Entry,
  type HardState,
  LOG_START,
  type LogWrite,
  pointAfter,
  type Snapshot,
} from "../../core/entries/entry.ts";
import type { RaftRestored, Send } from "../../core/raft/protocol.ts";
import type { RaftEnvelope } from "./codecs.ts";
import { NEVER_VOTED, restoredFrom } from "./raft-node.ts";

export class MemoryStorage {
  #hardState: HardState = NEVER_VOTED;
  #snapshot: Snapshot;
  #entries: Entry[] = [];

  /** `voters` are the cluster's first ones, at each start of any member. No entry has them, and snapshots need them. */
  constructor(voters: readonly string[]) {
    if (!Array.isArray(voters))
      throw new TypeError("MemoryStorage needs the ids of the cluster's first voters");
    const { membership } = restoredFrom(voters, NEVER_VOTED, []);
    this.#snapshot = { at: LOG_START, membership, state: EMPTY_BYTES };
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** The log begins after it. Its index is 0 until there is one. */
  get snapshot(): Snapshot {
    return this.#snapshot;
  }

  get lastIndex(): number {
    return this.#snapshot.at.index + this.#entries.length;
  }

  /** The option `restored` of a RaftNode. */
  get restored(): RaftRestored {
    const { at, membership } = this.#snapshot;
    const log = { base: at, start: at, termRuns: [], tail: [...this.#entries] };
    return { hardState: this.#hardState, membership, ...log };
  }

  /** Takes the `write` of Raft's output. Throws if its entries do not follow the log. */
  write({ hardState, install, truncateFrom, entries }: Omit<LogWrite, "writeId">): void {
    this.#hardState = hardState ?? this.#hardState;
    if (install !== undefined) [this.#snapshot, this.#entries] = [install, []];
    if (truncateFrom !== null) this.#entries.splice(truncateFrom - 1 - this.#snapshot.at.index);
    for (const entry of entries) {
      if (entry.index !== this.lastIndex + 1)
        throw new RangeError(`entry ${entry.index} does not follow entry ${this.lastIndex}`);
      this.#entries.push(entry);
    }
  }

  /** The entries (after, last], as far as the log has them. */
  entriesBetween(after: number, last: number): Entry[] {
    const { index } = this.#snapshot.at;
    return this.#entries.slice(Math.max(0, after - index), Math.max(0, last - index));
  }

  /**
   * Replaces the entries up to the committed `index` by `state`, which is copied. Give Raft the event
   * "trimmed" with the `at` of the result.
   */
  compact(index: number, state: Uint8Array): Snapshot {
    const { at } = this.#snapshot;
    if (index === at.index) return this.#snapshot;
    if (!(Number.isInteger(index) && index > at.index && index <= this.lastIndex))
      throw new RangeError(
        `the log has the entries ${at.index + 1} to ${this.lastIndex}, not ${index}`,
      );
    const covered = this.#entries.splice(0, index - at.index);
    const { control } = covered.findLast(({ kind }) => kind === "membership") ?? {};
    const { membership } = control?.kind === "membership" ? control : this.#snapshot;
    const end = pointAfter(covered.at(-1) as Entry);
    this.#snapshot = { at: end, membership, state: freeze(new Uint8Array(state)) };
    return this.#snapshot;
  }

  /**
   * The message for a `send` of Raft's output, after the write of that output. Null if there is none to
   * send. After a snapshot, give Raft "snapshot-ended" once that has arrived or is lost.
   */
  messageFor(send: Send): RaftEnvelope["message"] | null {
    if (send.kind === "message") return send.message;
    const { term, round } = send;
    // A later leader may have replaced the entries.
    if (term !== this.#hardState.term) return null;
    if (send.kind === "snapshot")
      return { kind: "snapshot", term, round, snapshot: this.#snapshot };
    const { prevIndex, prevTerm, commitIndex, bytesMax } = send;
    if (prevIndex < this.#snapshot.at.index) return null;
    const entries: Entry[] = [];
    for (let [index, bytes] = [prevIndex + 1, 0]; index <= send.lastIndex; index++) {
      const entry = this.#entries[index - 1 - this.#snapshot.at.index] as Entry;
      bytes += entry.frame.length;
      if (bytes > bytesMax && entries.length > 0 && !send.isPipelined) break;
      entries.push(entry);
    }
    return { kind: "append-request", term, prevIndex, prevTerm, commitIndex, round, entries };
  }
}
