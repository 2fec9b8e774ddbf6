// Lets each batch take effect once, however often it is in the log (thesis, 6.3). A session has one
// batch in flight, so the number of its last one is enough. Every member has the same table.

import type { BatchName } from "./batch.ts";

/** Each start of a member is a session. The one that was silent the longest is forgotten first. */
export const SESSIONS_MAX = 1024;

export interface SessionRow {
  /** The number of the session's last batch. */
  readonly number: number;
  /** `Sessions.count` after that batch. */
  readonly count: number;
  /** The places of its commands that had no effect. */
  readonly refused: number[];
}

export type SavedSessions = readonly [count: number, forgotten: number, [string, SessionRow][]];

export class Sessions {
  /** The number of batches that were applied. */
  count: number;
  /** The highest `count` of a forgotten row. */
  #forgotten: number;
  readonly #rows: Map<string, SessionRow>;

  constructor([count, forgotten, rows]: SavedSessions = [0, 0, []]) {
    this.count = count;
    this.#forgotten = forgotten;
    this.#rows = new Map(rows);
  }

  save(): SavedSessions {
    return [this.count, this.#forgotten, [...this.#rows]];
  }

  get(session: string): SessionRow | undefined {
    return this.#rows.get(session);
  }

  /** "doubtful": a session was forgotten since the batch was made, and may have been its own. */
  judge({ session, number, seen }: BatchName): "new" | "repeated" | "doubtful" {
    const row = this.#rows.get(session);
    if (row !== undefined) return number > row.number ? "new" : "repeated";
    return this.#forgotten > seen ? "doubtful" : "new";
  }

  add({ session, number }: BatchName): SessionRow {
    const row = { number, count: ++this.count, refused: [] };
    this.#rows.delete(session);
    this.#rows.set(session, row);
    if (this.#rows.size <= SESSIONS_MAX) return row;
    const [oldest, { count }] = this.#rows.entries().next().value as [string, SessionRow];
    this.#rows.delete(oldest);
    this.#forgotten = count;
    return row;
  }
}
