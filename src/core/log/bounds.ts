// Where an open log begins and ends, and what keeps those places from moving. All parts read these
// facts here instead of asking each other. Each field names the one part that changes it.
//
//   missing | start | ........ durableIndex ........ | end

import type { LogIndex, WriteId } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import { UNTRIMMED } from "./retention/trimmed.ts";

interface PendingCut {
  readonly writeId: WriteId;
  /** The last index that stays in the log. */
  readonly keptIndex: LogIndex;
}

export class Bounds {
  /** The position before the first entry. Maintenance moves it forward, and a refill back. */
  start: LogPoint;
  /** The entries up to here are lost, and peers must send them again; or null. Set by Refill. */
  missingThrough: LogPoint | null;
  /** The end with every requested write, durable or not. Set by Tail. */
  end: LogPoint;
  /** The end on the disk, which a requested truncation has not moved yet. Set by LogWriter. */
  written: LogPoint;
  /** All writes up to this one are durable. Set by LogWriter. */
  persistedId = 0 as WriteId;
  /** What the host has said to be trimmed. Set by Maintenance. */
  trimmed = UNTRIMMED;
  /** Entries from here on, and the checkpoint before them, must stay; or null. Set by Maintenance. */
  pinnedFrom: LogIndex | null = null;
  /** The number of installations that are requested but not complete. Set by Maintenance. */
  installations = 0;
  /** Truncations and installations that may not be durable yet, ascending by `writeId`. */
  #cuts: PendingCut[] = [];

  constructor(start: LogPoint, end: LogPoint, missingThrough: LogPoint | null) {
    this.start = start;
    this.end = end;
    this.written = end;
    this.missingThrough = missingThrough;
  }

  get lacksStart(): boolean {
    return this.missingThrough !== null;
  }

  get isPinned(): boolean {
    return this.pinnedFrom !== null;
  }

  get isInstalling(): boolean {
    return this.installations > 0;
  }

  /** Entries up to here are durable, and no requested truncation removes them. */
  get durableIndex(): LogIndex {
    let { index } = this.written;
    // A later cut at a higher index does not undo an earlier one.
    for (const { writeId, keptIndex } of this.#cuts) {
      if (writeId > this.persistedId && keptIndex < index) index = keptIndex;
    }
    return index;
  }

  /** A write removes all entries after `end`. They stop counting as durable at once. */
  cut(writeId: WriteId, end: LogPoint): void {
    this.#cuts = this.#cuts.filter((cut) => cut.writeId > this.persistedId);
    this.#cuts.push({ writeId, keptIndex: end.index });
    this.end = end;
  }
}
