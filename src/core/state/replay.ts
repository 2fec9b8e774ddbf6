// Rebuilds the state from a checkpoint and the entries after it, while a log is being opened.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { LogIndex } from "../base/ids.ts";
import type { EntryHead, LogPoint } from "../entries/entry.ts";
import { State } from "./state.ts";

export interface StoredLog {
  /** Null if the log has none. */
  readonly checkpoint: { readonly at: LogPoint; readonly state: FrozenBytes } | null;
  /** Headers of all entries after it. */
  readonly tail: readonly EntryHead[];
}

/** The state with the tail appended, but not committed. Null if the checkpoint cannot be decoded. */
export function replay(producersMax: number, { checkpoint, tail }: StoredLog): State | null {
  const state =
    checkpoint === null
      ? State.empty(producersMax)
      : State.restore(producersMax, checkpoint.at, checkpoint.state);
  for (const head of tail) state?.append(head);
  return state;
}

/** No entry before this one has a record of a topic that the tail keeps; null without topics. */
export function keptFromAfter(producersMax: number, log: StoredLog): LogIndex | null {
  const state = replay(producersMax, log);
  return state?.topics.keptFromAt(state.end.index) ?? null;
}
