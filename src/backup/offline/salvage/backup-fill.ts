// Adds the entries of a backup where damage has taken those of the log. Both are read side by side,
// in log order, and must agree in every entry that both have.

import { BackupReader } from "../../../api/backup-format/files.ts";
import { BACKUP_MANIFEST_FILE } from "../../../api/backup-format/manifest.ts";
import type { ArchivedFile, BackupSource } from "../../../api/backup-format/source.ts";
import { Failure } from "../../../core/base/failure.ts";
import type { PartitionId } from "../../../core/base/ids.ts";
import { type Entry, type EntryHead, spanOf } from "../../../core/entries/entry.ts";
import { awaited, type Procedure } from "../procedure.ts";
import type { TakeFound, WalkedEntry } from "./log-walk.ts";

export class BackupFill {
  /** The entries that the backup has supplied, and their partitions. */
  count = 0;
  readonly partitions: Set<PartitionId> = new Set();
  readonly #files: Iterator<ArchivedFile> | AsyncIterator<ArchivedFile>;
  readonly #reader = new BackupReader(null);
  readonly #purgedTo: (id: PartitionId) => number;
  readonly #take: TakeFound;
  /** The entries of the current file from `#at` on are not used yet. Null after the last file. */
  #entries: readonly Entry[] | null = [];
  #at = 0;

  /** `purgedTo` gives the last entry of a partition whose tombstone the log may have removed. */
  constructor({ files }: BackupSource, purgedTo: (id: PartitionId) => number, take: TakeFound) {
    this.#files =
      Symbol.iterator in files ? files[Symbol.iterator]() : files[Symbol.asyncIterator]();
    this.#purgedTo = purgedTo;
    this.#take = take;
  }

  *take(all: readonly WalkedEntry[]): Procedure {
    let passed: WalkedEntry[] = [];
    for (const found of all) {
      const { head, lostBytes } = found;
      if (lostBytes > 0) {
        yield* this.#take(passed);
        passed = [];
      }
      const isNear = (this.#entries?.[this.#at]?.index ?? 0) >= head.index;
      if (!isNear && this.#entries !== null) yield* this.passBefore(head.index, lostBytes);
      const other = this.#entries?.[this.#at];
      if (other?.index !== head.index) passed.push(found);
      else {
        this.#at++;
        passed.push(this.#withBody(found, other));
      }
    }
    yield* this.#take(passed);
  }

  /** Moves on to `index`. If bytes before it are lost, it passes on the backup's entries there. */
  *passBefore(index: number, lostBytes: number): Procedure {
    while (this.#entries !== null) {
      const filled: WalkedEntry[] = [];
      let entry = this.#entries[this.#at];
      for (; entry !== undefined && entry.index < index; entry = this.#entries[++this.#at]) {
        // A tombstone that is gone may have deleted its key.
        if (lostBytes === 0 || this.#isPurged(entry)) continue;
        filled.push({ head: entry, entry, lostBytes });
        this.#note(entry);
      }
      if (filled.length > 0) yield* this.#take(filled);
      if (entry !== undefined) return;
      yield* this.#readFile();
    }
  }

  *close(): Procedure {
    yield* awaited(this.#files.return?.());
  }

  #withBody(found: WalkedEntry, other: Entry): WalkedEntry {
    const { head } = found;
    // A copied volume has the same identity, indexes and terms, but other entries.
    if (
      head.bodyCrc !== other.bodyCrc ||
      head.timestamp !== other.timestamp ||
      head.term !== other.term
    )
      throw new Failure(`the backup is of another history: its entry ${head.index} differs`);
    const isSame = head.bodyLength === other.bodyLength && head.remainsCrc === other.remainsCrc;
    if (found.entry !== null || (!isSame && this.#isPurged(head))) return found;
    this.#note(other);
    return { ...found, head: other, entry: other };
  }

  #isPurged(head: EntryHead): boolean {
    const span = spanOf(head);
    return span !== null && head.index <= this.#purgedTo(span.id);
  }

  #note(entry: Entry): void {
    this.count++;
    const span = spanOf(entry);
    if (span !== null) this.partitions.add(span.id);
  }

  *#readFile(): Procedure {
    const next = yield* awaited(this.#files.next());
    this.#at = 0;
    if (next.done === true || next.value.name === BACKUP_MANIFEST_FILE) this.#entries = null;
    else {
      const content = this.#reader.read(next.value.name, next.value.bytes);
      this.#entries = "entries" in content ? content.entries : [];
    }
  }
}
