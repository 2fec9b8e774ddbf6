// Writes the contents of a backup, or of another directory, into an empty log. The base checkpoint is
// installed only after the archived frames before it, as when a member receives a snapshot.

import type { BackupContent } from "../../api/backup-format/files.ts";
import { type LogIndex, NO_INDEX } from "../../core/base/ids.ts";
import type { Entry, LogWrite } from "../../core/entries/entry.ts";
import type { ArchiveSummary } from "../../core/log/archive/summary.ts";
import type { Checkpoint } from "../../core/log/format/checkpoint.ts";
import { decodeCheckpoint } from "../../core/state/checkpoint.ts";
import type { OfflineLog } from "./offline-log.ts";
import type { Procedure } from "./procedure.ts";

export class LogCopy {
  readonly #log: OfflineLog;
  #summary: ArchiveSummary | null = null;
  /** This checkpoint waits for its frames. Until then another one with the same index may replace it. */
  #base: Checkpoint | null = null;
  /** The log wants the frames after this index; null if it wants none. */
  #after: LogIndex | null = null;

  constructor(log: OfflineLog) {
    this.#log = log;
  }

  /** `hardState` is written before entries. */
  *take(content: BackupContent, hardState: LogWrite["hardState"] = null): Procedure {
    if (content.kind === "summary") this.#summary = content.summary;
    else if (content.kind === "checkpoint") yield* this.#begin(content.checkpoint);
    else if (content.kind === "frames") yield* this.#add(content.entries, content.through);
    else if (content.kind === "entries") {
      const { entries } = content;
      let level = 0;
      for (const { control } of entries)
        if (control?.kind === "feature-level") level = Math.max(level, control.level);
      yield* this.#raise(level);
      yield* this.#log.writing({ hardState, truncateFrom: null, entries });
    }
  }

  *#begin(base: Checkpoint): Procedure {
    const summary = this.#summary;
    const isReplaced = this.#base !== null;
    this.#base = base;
    if (isReplaced) return;
    yield* this.#raise(stateOf(base).featureLevel);
    if (summary !== null) this.#after = yield* this.#log.beginFrames(summary, base);
    yield* this.#add([], summary?.origin.index ?? NO_INDEX);
  }

  *#add(entries: readonly Entry[], through: LogIndex): Procedure {
    const after = this.#after;
    if (after !== null && through > after) {
      const wanted = entries.filter(({ index }) => index > after);
      this.#after = yield* this.#log.addFrames(after, through, wanted);
    }
    if (this.#after !== null || this.#base === null) return;
    yield* this.#log.installing(this.#base, stateOf(this.#base).membership);
    this.#base = null;
  }

  /** Releases that cannot read the directory must refuse it. */
  *#raise(featureLevel: number): Procedure {
    if (featureLevel === 0) return;
    yield* this.#log.writing({ hardState: null, featureLevel, truncateFrom: null, entries: [] });
  }
}

function stateOf({ state }: Checkpoint) {
  const decoded = decodeCheckpoint(state);
  if (decoded === null) throw new Error("the base checkpoint cannot be read");
  return decoded;
}
