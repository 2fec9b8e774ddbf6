// The archive holds the records before the log's first entry, in files that may have gaps. This
// class owns the list of files and commits changes to it. They come from adoption.ts, merger.ts and
// reception.ts, and from trims and snapshots (maintenance.ts). README.md has the invariants.
//
//   origin                       end
//     | file | file |    | file   | segment | segment | active
//     '--------- archive ---------'----------- log -----------

import { assert } from "../../base/assert.ts";
import { BASE_LEVEL } from "../../base/features.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import type { CompressionOf } from "../../entries/topics.ts";
import type { Sees } from "../context.ts";
import { isFull } from "../disk-space.ts";
import { DiskError, type Flow, Mutex } from "../flow.ts";
import { tableFile } from "../format/file-names.ts";
import { Packer } from "../packs/packer.ts";
import { isTrimmed, mayDrop, type Trimmed } from "../retention/trimmed.ts";
import { type ArchiveDamage, FileReader, gapOf } from "./file-reader.ts";
import { FileWriter, removeFiles, type WriterOptions } from "./file-writer.ts";
import type { ArchiveGap } from "./gaps.ts";
import { assertChange, type RemovalReason } from "./invariants.ts";
import {
  type ArchiveFile,
  type ArchiveManifest,
  filesOf,
  installedAt,
  isStagedFor,
  type ManifestCopies,
  overwrite,
  storedBytesOf,
} from "./manifest.ts";
import type { FoundArchive } from "./recovery.ts";
import { RUN_BYTES } from "./runs.ts";
import { type Absence, type ArchiveSummary, type IndexRange, joined } from "./summary.ts";
import { tableBytesOf } from "./table.ts";

type ArchiveParts = Sees<"lifecycle" | "signals" | "bounds" | "hardState" | "space" | "mutex">;

const NO_GAPS: readonly IndexRange[] = [];

export class Archive {
  readonly #parts: ArchiveParts;
  readonly #copies: ManifestCopies;
  readonly reader: FileReader;
  /** Held by whoever prepares files, so that one change is under way at a time. */
  readonly preparing = new Mutex();
  #manifest: ArchiveManifest;
  /** The manifest that is being written; or null. */
  #next: ArchiveManifest | null = null;
  /** The index of a snapshot with frames that is being installed; or null. */
  #installing: LogIndex | null = null;
  /** After a failed commit it is unknown which manifest counts, so no other may follow. */
  #failure: DiskError | null = null;
  /** A change that counts already, and is written before the next checkpoint. */
  #unsaved: Pick<ArchiveManifest, "absence"> | null = null;
  /** How often frames of another copy were added. They may be less compacted. */
  generation = 0;
  /** The last entry of a range that is being repaired, where a file must end; or null. */
  repairEnd: LogIndex | null = null;
  /** Since the start. */
  freedBytes = 0;
  copiedBytes = 0;

  constructor(parts: ArchiveParts, { manifest, copies, lost }: FoundArchive) {
    this.#parts = parts;
    this.#manifest = manifest;
    this.#copies = copies;
    this.reader = new FileReader(
      parts.options,
      (id) => this.has(id),
      () => {
        parts.reports.next.hasFoundCorrupt = true;
      },
    );
    for (const file of lost) this.reader.noteLost(file, 0);
  }

  get manifest(): ArchiveManifest {
    return this.#manifest;
  }

  get files(): readonly ArchiveFile[] {
    return this.#manifest.files;
  }

  has(id: number): boolean {
    return this.files.some((file) => file.id === id);
  }

  /** Bytes of frames and tables. */
  get bytes(): number {
    return bytesOf(this.files);
  }

  get runBytes(): number {
    return this.#parts.options.sizes?.scanChunkBytes ?? RUN_BYTES;
  }

  /** Whether files must stay as they are: the log is pinned, being replaced, or no longer open. */
  get isFrozen(): boolean {
    const { lifecycle, bounds } = this.#parts;
    return !lifecycle.isOpen || bounds.isPinned || bounds.isInstalling;
  }

  get isCommitting(): boolean {
    return this.#next !== null;
  }

  /** Whether the log already begins at a snapshot whose frames are not in the archive yet. */
  get isInstalling(): boolean {
    return this.#installing !== null;
  }

  /** Whether the log begins where the archive ends. Otherwise it begins at a checkpoint. */
  get precedesLog(): boolean {
    const { index } = this.#manifest.end;
    return index > 0 && index === this.#parts.bounds.start.index;
  }

  /** Nothing up to this point is left. Lost files do not move it. */
  get origin(): LogPoint {
    const isKept = this.precedesLog || this.isInstalling || this.#parts.bounds.lacksStart;
    return isKept ? this.#manifest.summary.origin : this.#parts.bounds.start;
  }

  /** The summary also holds after a commit that is under way, which a pin comes too late to stop. */
  get summary(): ArchiveSummary {
    const summary = { ...this.#manifest.summary, origin: this.origin };
    return this.#next === null ? summary : joined(summary, this.#next.summary);
  }

  get absence(): Absence | undefined {
    return (this.#unsaved ?? this.#manifest).absence;
  }

  noteAbsence(absence: Absence | undefined): void {
    // An installation records one of its own.
    if (absence !== undefined || !this.isInstalling) this.#unsaved = { absence };
  }

  /** The caller holds the mutex. */
  *saveAbsence(): Flow<void> {
    const unsaved = this.#unsaved;
    if (unsaved !== null) yield* this.commit(unsaved);
    if (this.#unsaved === unsaved) this.#unsaved = null;
  }

  /** The index ranges that cannot be read completely. */
  get gaps(): readonly ArchiveGap[] {
    return this.gapsOf((damage) => [gapOf(damage)]);
  }

  /**
   * Maps each damage to gaps with `lacking`, and sorts them. If the log has lost its first
   * segments, that gap comes last.
   */
  gapsOf(lacking: (damage: ArchiveDamage) => readonly ArchiveGap[]): readonly ArchiveGap[] {
    const { lacksStart, start } = this.#parts.bounds;
    if (this.reader.damage.length === 0 && !lacksStart) return NO_GAPS;
    const gaps = this.reader.damage.flatMap(lacking);
    gaps.sort((a, b) => a.after - b.after || b.last - a.last);
    return lacksStart ? [...gaps, { after: this.#manifest.end.index, last: start.index }] : gaps;
  }

  /**
   * Returns the summary that applies to the frames which a peer sends to repair a range. Null if
   * the peer has trimmed entries that this log must still keep.
   */
  summaryOfRepair(theirs: ArchiveSummary, { after, last }: IndexRange): ArchiveSummary | null {
    const { origin } = this.summary;
    if (theirs.origin.index <= Math.max(after, origin.index)) return { ...theirs, origin };
    const isTrimmed = mayDrop(this.#parts.bounds.trimmed, theirs.origin);
    return isTrimmed && theirs.origin.index <= last ? theirs : null;
  }

  /**
   * Returns the id for a new file. The manifest is written before the first file, so a start that
   * finds files but no manifest knows that the manifest was lost.
   */
  *takeId(): Flow<number> {
    yield* this.#markDirectory();
    if (!this.#copies.exists) yield* this.locked(() => this.commit({}));
    return this.#copies.takeId();
  }

  /**
   * OLD DATA 0.1b: stores the feature level in the hard state, so that 0.1b, which would ignore
   * archive files, refuses the directory. A member that installs a snapshot may never have written
   * the entry that raised the level.
   */
  *#markDirectory(): Flow<void> {
    const { hardState } = this.#parts;
    if ((hardState.current.featureLevel ?? 0) >= BASE_LEVEL) return;
    yield* hardState.put((current) => ({ ...current, featureLevel: BASE_LEVEL }));
  }

  *newWriter(options: WriterOptions): Flow<FileWriter> {
    const all = { ...options, runsUnsyncedMax: this.#parts.options.sizes?.runsUnsyncedMax };
    return new FileWriter(yield* this.takeId(), this.runBytes, this.reader.blockSlots, all);
  }

  /** Null if new files get no packs. A snapshot has a policy of its own. */
  packer(policy: CompressionOf | null = this.#parts.options.packPolicy?.() ?? null): Packer | null {
    const { codecs, sizes } = this.#parts.options;
    return codecs && policy ? new Packer(codecs, policy, sizes?.packedFramesMin) : null;
  }

  locked<Result>(work: () => Flow<Result>): Flow<Result> {
    return this.#parts.mutex.around(work);
  }

  /**
   * Writes the manifest with these changes, and removes the files that it no longer lists. Readers
   * see the change as soon as `switchOver` ends. If the disk is full, it throws and nothing changes.
   * `removals` must account for the files that go.
   */
  *commit(
    changes: Partial<ArchiveManifest>,
    removals: readonly RemovalReason[] = [],
    switchOver?: () => Flow<void>,
  ): Flow<void> {
    const next = { ...this.#manifest, ...changes };
    assertChange(this.#manifest, next, removals, this.isFrozen);
    assert(this.#parts.mutex.isTaken, "a commit holds the mutex");
    assert(this.#next === null, "one commit is under way at a time");
    const old = this.#manifest;
    this.#next = next;
    try {
      if (this.#failure !== null) throw this.#failure;
      yield* this.#copies.write(next);
      if (switchOver !== undefined) yield* switchOver();
    } catch (thrown) {
      if (thrown instanceof DiskError && !thrown.isFull) this.#failure = thrown;
      throw thrown;
    } finally {
      this.#next = null;
    }
    this.#manifest = next;
    const kept = new Set(filesOf(next).map(({ id }) => id));
    const removed = filesOf(old).filter(({ id }) => !kept.has(id));
    for (const { id } of removed) this.reader.unsaved.delete(id);
    this.reader.forgetDamage(({ file }) => !kept.has(file.id));
    if (next.files !== old.files) this.#parts.signals.filesChanged();
    yield* removeFiles(removed);
    if (removed.length > 0) this.#parts.space.retry();
  }

  /**
   * Removes files without live records. They stay if the archive is frozen, or if the manifest does
   * not fit even into the reserve. The caller holds the mutex.
   */
  *drop(
    dead: readonly ArchiveFile[],
    summary: ArchiveSummary,
    removals: readonly RemovalReason[] = [],
  ): Flow<void> {
    yield* ifRoom(this.#parts.space.withReserve(() => this.#tryDrop(dead, summary, removals)));
  }

  *#tryDrop(
    dead: readonly ArchiveFile[],
    summary: ArchiveSummary,
    removals: readonly RemovalReason[],
  ): Flow<void> {
    // A pin may come between two attempts.
    if (this.isFrozen) return;
    const ids = new Set(dead.map(({ id }) => id));
    yield* this.commit({ files: this.files.filter(({ id }) => !ids.has(id)), summary }, removals);
    this.freedBytes += bytesOf(dead);
  }

  /** Whether `trim` has files to remove. */
  hasTrimmed(trimmed: Trimmed): boolean {
    const [first] = this.files;
    return first !== undefined && isTrimmed(trimmed) && mayDrop(trimmed, first.last);
  }

  /** Removes the oldest files if everything up to their end is trimmed. The caller holds the mutex. */
  *trim(trimmed: Trimmed): Flow<void> {
    if (!this.hasTrimmed(trimmed)) return;
    const dead = this.files.filter(({ last }) => mayDrop(trimmed, last));
    const { last: origin } = dead.at(-1) as ArchiveFile;
    const { summary } = this.#manifest;
    yield* this.drop(dead, origin.index > summary.origin.index ? { ...summary, origin } : summary);
  }

  #raiseGeneration(): void {
    this.generation++;
    this.#parts.reports.next.hasNewGeneration = true;
  }

  /** Commits files with frames from a peer, and raises the generation before readers can see them. */
  commitRepair(changes: Partial<ArchiveManifest>, removal: RemovalReason): Flow<void> {
    const archive = this;
    // biome-ignore lint/correctness/useYield: it needs no disk
    return this.commit(changes, [removal], function* () {
      archive.#raiseGeneration();
    });
  }

  /** Writes the tables that are only in memory, if there is room. */
  *saveTables(): Flow<void> {
    const { unsaved } = this.reader;
    if (unsaved.size === 0 || this.#parts.space.isFull) return;
    yield* this.locked(function* () {
      for (const [id, table] of unsaved) {
        if (!(yield* ifRoom(overwrite(tableFile(id), [table])))) return;
        unsaved.delete(id);
      }
    });
  }

  hasFramesFor(index: LogIndex): boolean {
    const manifests = [this.#manifest, this.#next ?? this.#manifest];
    return manifests.every(({ staged }) => isStagedFor(staged, index));
  }

  beginInstall({ index }: LogPoint): void {
    this.#raiseGeneration();
    if (this.#unsaved?.absence === undefined) this.#unsaved = null;
    this.#installing = this.hasFramesFor(index) ? index : null;
  }

  /** Part of an installation, after its commit point. The caller holds the mutex. */
  *install(at: LogPoint): Flow<void> {
    const { space } = this.#parts;
    const commit = () =>
      this.commit(installedAt(this.#manifest, at), [{ kind: "snapshot", index: at.index }]);
    if (this.#copies.exists) yield* space.retryUntilRoom(() => space.withReserve(commit));
    if (this.#installing === at.index) this.#installing = null;
  }
}

/** False if the disk was too full for `flow`. */
export function* ifRoom(flow: Flow<unknown>): Flow<boolean> {
  try {
    yield* flow;
    return true;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    return false;
  }
}

/** What files and their tables take on the disk. */
export function bytesOf(files: readonly ArchiveFile[]): number {
  return files.reduce((sum, file) => sum + storedBytesOf(file) + tableBytesOf(file), 0);
}

/** The same as if their frames had no packs. A copy of them is not expected to be larger. */
export function unpackedBytesOf(files: readonly ArchiveFile[]): number {
  return files.reduce((sum, file) => sum + file.bytes + tableBytesOf(file), 0);
}
