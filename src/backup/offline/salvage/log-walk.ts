// Passes on what is left of a log's entries in log order, from the archive's files and the segments,
// and says where damage may have taken some. It also decides where the log ends.

import type { LogIndex } from "../../../core/base/ids.ts";
import { instanceOf, type Member } from "../../../core/entries/cluster-members.ts";
import type { Entry, EntryHead } from "../../../core/entries/entry.ts";
import type { ArchiveFile } from "../../../core/log/archive/manifest.ts";
import { listedAs } from "../../../core/log/archive/table.ts";
import * as names from "../../../core/log/format/file-names.ts";
import { markerSalt } from "../../../core/log/format/marker.ts";
import { misplacedHeader } from "../../../core/log/format/segment-header.ts";
import type { Procedure } from "../procedure.ts";
import { type DamagedDirectory, readHeader } from "./directory.ts";
import { FileScan, type FrameFile, type ScannedPiece } from "./file-scan.ts";

export interface WalkedEntry {
  readonly head: EntryHead;
  /** Null if only the header is left. */
  readonly entry: Entry | null;
  /**
   * At most this many bytes of entries before this one are lost; Infinity if that is not known. With
   * 0, missing indexes are those of entries that the archive has dropped.
   */
  readonly lostBytes: number;
  /** Its share of its pack, if it was in one. */
  readonly packedBytes?: number | undefined;
}

export type TakeFound = (found: readonly WalkedEntry[]) => Procedure;

export interface WalkEnd {
  /** The last entry that the log is known to have had. */
  readonly lastIndex: number;
  /** At most this many bytes of later entries are lost; Infinity if that is not known. */
  readonly lostBytes: number;
}

interface WalkedFile extends FrameFile {
  /** Whether entries between the file before and this one may be lost. */
  readonly followsLoss: boolean;
  readonly listed?: ArchiveFile;
}

export class LogWalk {
  /** The files in which something durable is wrong or missing. */
  readonly damagedFiles: Set<string> = new Set();
  end: WalkEnd = { lastIndex: 0, lostBytes: 0 };
  readonly #directory: DamagedDirectory;
  readonly #instanceId: string | undefined;
  readonly #files: WalkedFile[] = [];
  #index = 0;
  #lostBytes = 0;

  private constructor(directory: DamagedDirectory, member: Member | undefined) {
    this.#directory = directory;
    this.#instanceId = directory.owner?.instanceId ?? (member && instanceOf(member.id));
  }

  /**
   * Something else, such as a backup, may show that the entries up to `durableIndex` were durable.
   * `member` is that of the newest state. It identifies the markers if the directory's owner is not known.
   */
  static *of(
    directory: DamagedDirectory,
    durableIndex: number,
    member: Member | undefined,
  ): Procedure<LogWalk> {
    const walk = new LogWalk(directory, member);
    const { archive, bases } = directory;
    if (archive === null) yield* walk.#addUnlisted();
    for (const listed of archive?.files ?? []) yield* walk.#addListed(listed);
    for (const [nth, base] of bases.entries()) {
      const last = (bases[nth + 1] ?? Infinity) - 1;
      const followsLoss = nth === 0 && base - 1 !== (archive?.end.index ?? 0);
      const file = yield* walk.#segment(names.storeFile(base), base, last, names.indexFile(base));
      walk.#files.push({ ...file, followsLoss });
    }
    walk.end = yield* walk.#findEnd(Math.max(durableIndex, directory.durableIndex));
    return walk;
  }

  get bytes(): number {
    return this.#files.reduce((sum, { name }) => sum + this.#sizeOf(name), 0);
  }

  /** Returns the bytes that are lost after the last entry that it has passed on, up to `end`. */
  *run(take: TakeFound): Procedure<number> {
    this.#index = 0;
    this.#lostBytes = 0;
    for (const file of this.#files) {
      if (file.followsLoss) this.#lostBytes = Infinity;
      const scan = new FileScan(this.#directory.files, file);
      const isWhole = yield* file.isSegment
        ? this.#walkSegment(scan, file, take)
        : this.#walkRuns(scan, file, take);
      if (!isWhole) this.#lostBytes = Infinity;
      if (scan.hasCorrected) this.damagedFiles.add(file.name);
      if (!isWhole && file.name !== "")
        this.damagedFiles.add(this.#deletedAfter(this.#index) ?? file.name);
    }
    return this.#index < this.end.lastIndex ? Infinity : 0;
  }

  /** Returns whether the file has reached its last entry. */
  *#walkSegment(scan: FileScan, file: WalkedFile, take: TakeFound): Procedure<boolean> {
    const last = Math.min(file.last, this.end.lastIndex);
    let reached = file.after;
    while (reached < last) {
      const pieces = yield* scan.next();
      if (pieces === null) break;
      const found: WalkedEntry[] = [];
      for (const piece of pieces) {
        if (reached >= last) break;
        if (isDamage(piece)) this.damagedFiles.add(file.name);
        if (piece.kind === "hole") this.#lostBytes += piece.bytes;
        if (piece.kind !== "frame" || piece.head.kind === "marker") continue;
        if (piece.head.index <= last) this.#add(found, piece);
        reached = piece.head.index;
      }
      yield* take(found);
    }
    // Without its manifest, nothing says where an archive file should end.
    return reached >= last || (file.last === Infinity && file.name.endsWith(".archive"));
  }

  /** A run is sorted by partition, so it is collected first. Damage may join two runs. */
  *#walkRuns(scan: FileScan, { name, listed }: WalkedFile, take: TakeFound): Procedure<boolean> {
    let run: Extract<ScannedPiece, { kind: "frame" }>[] = [];
    let [hasHole, rows] = [false, 0];
    const flush = (): Procedure => {
      const found: WalkedEntry[] = [];
      for (const frame of run.sort((a, b) => a.head.index - b.head.index)) {
        if (hasHole) this.#lostBytes = Infinity;
        this.#add(found, frame);
      }
      if (hasHole) this.#lostBytes = Infinity;
      [run, hasHole] = [[], false];
      return take(found);
    };
    for (let pieces = yield* scan.next(); pieces !== null; pieces = yield* scan.next()) {
      for (const piece of pieces) {
        if (isDamage(piece)) this.damagedFiles.add(name);
        if (piece.kind === "run-end") yield* flush();
        else if (piece.kind === "hole") hasHole = true;
        else if (listedAs(piece.head) !== null) {
          run.push(piece);
          rows++;
        }
      }
    }
    // The file has no end of its last run.
    hasHole ||= run.length > 0;
    yield* flush();
    return listed === undefined || rows - scan.slotlessFrames === listed.rows;
  }

  #add(found: WalkedEntry[], { head, entry, packedBytes }: Omit<WalkedEntry, "lostBytes">): void {
    if (head.index <= this.#index) return;
    const lostBytes = head.index === this.#index + 1 ? 0 : this.#lostBytes;
    found.push({ head, entry, lostBytes, packedBytes });
    this.#index = head.index;
    this.#lostBytes = 0;
  }

  /**
   * After a crash, the last write may be torn. Like a start, this ends the log at the first defect
   * in an entry that nothing shows to have been durable.
   */
  *#findEnd(durableIndex: number): Procedure<WalkEnd> {
    const { stoppedAt, bases, files } = this.#directory;
    if (stoppedAt !== null && stoppedAt >= durableIndex)
      return { lastIndex: stoppedAt, lostBytes: 0 };
    const [file, base] = [this.#files.at(-1), bases.at(-1)];
    if (file === undefined || base === undefined)
      return { lastIndex: durableIndex, lostBytes: Infinity };
    const scan = new FileScan(files, file);
    const defects: { readonly index: number; readonly bytesBefore: number }[] = [];
    let [reached, proven, bytes] = [file.after, durableIndex, 0];
    for (let pieces = yield* scan.next(); pieces !== null; pieces = yield* scan.next()) {
      for (const piece of pieces) {
        if (isDamage(piece)) defects.push({ index: reached + 1, bytesBefore: bytes });
        if (piece.kind === "hole") bytes += piece.bytes;
        if (piece.kind !== "frame") continue;
        reached = piece.head.index;
        bytes += piece.head.bodyLength + 1;
        if (piece.head.kind === "marker") proven = Math.max(proven, reached);
      }
    }
    const torn = defects.find(({ index }) => index > proven);
    const lastIndex = Math.max(proven, torn === undefined ? reached : torn.index - 1);
    const hadNext = [...files.sizes.keys()].some(
      (name) => (names.baseOfIndex(name) ?? 0) > base || (names.baseOfSeal(name) ?? 0) >= base,
    );
    const deleted = this.#deletedAfter(reached);
    if (deleted !== null && reached < proven) this.damagedFiles.add(deleted);
    // A start takes this for a torn write. But if the file was shortened, offsets would be used again.
    else if (scan.isCutShort) this.damagedFiles.add(file.name);
    if (reached < proven || scan.isCutShort || hadNext) return { lastIndex, lostBytes: Infinity };
    return { lastIndex, lostBytes: bytes - (torn?.bytesBefore ?? bytes) };
  }

  *#addListed(listed: ArchiveFile): Procedure {
    const { id, after, last, runBytes } = listed;
    const base = (after + 1) as LogIndex;
    // The node may have died before it renamed an adopted store.
    const isRenamed = this.#directory.files.sizes.has(names.archiveFile(id)) || runBytes === 0;
    const name = isRenamed ? names.archiveFile(id) : names.storeFile(base);
    const guide = names.tableFile(id);
    const file =
      runBytes > 0
        ? yield* this.#segment(name, base, last.index, guide)
        : { name, after, last: last.index, isSegment: false, salt: null, guide };
    const packsOf = listed.packedBytes === undefined ? undefined : id;
    this.#files.push({ ...file, packsOf, followsLoss: false, listed });
  }

  /** Without the archive's manifest, the files are ordered by their first entries. */
  *#addUnlisted(): Procedure {
    const { files, bases } = this.#directory;
    const found: (WalkedFile & { readonly firstIndex: number })[] = [];
    for (const name of files.sizes.keys()) {
      if (!name.endsWith(".archive")) continue;
      const packsOf = names.idOfArchived(name) ?? 0;
      const guide = names.tableFile(packsOf);
      const before = (yield* readHeader(files, name))?.before.index;
      const file =
        before === undefined
          ? { name, after: 0, last: Infinity, isSegment: false, salt: null, guide, packsOf }
          : yield* this.#segment(name, (before + 1) as LogIndex, Infinity, guide);
      const pieces = (yield* new FileScan(files, file).next()) ?? [];
      const firstIndex = pieces.reduce(
        (least, piece) => (piece.kind === "frame" ? Math.min(least, piece.head.index) : least),
        bases[0] ?? Infinity,
      );
      found.push({ ...file, followsLoss: true, firstIndex });
    }
    this.#files.push(...found.sort((a, b) => a.firstIndex - b.firstIndex));
  }

  /** A store of another directory has no entry of this log. */
  *#segment(name: string, base: LogIndex, last: number, guide: string): Procedure<FrameFile> {
    const { files, owner } = this.#directory;
    const header = this.#sizeOf(name) === 0 ? null : yield* readHeader(files, name);
    const isForeign = header && owner && misplacedHeader(header, owner, base) !== null;
    // The newest store may be one whose creation was interrupted.
    if (isForeign || (header === null && last !== Infinity)) this.damagedFiles.add(name);
    const salt = this.#instanceId === undefined ? null : markerSalt(this.#instanceId, base);
    return { name: isForeign ? "" : name, after: base - 1, last, isSegment: true, salt, guide };
  }

  /** The store that follows this entry, if only its index file is left. */
  #deletedAfter(index: number): string | null {
    const { sizes } = this.#directory.files;
    const base = (index + 1) as LogIndex;
    const store = names.storeFile(base);
    return sizes.has(names.indexFile(base)) && !sizes.has(store) ? store : null;
  }

  #sizeOf(name: string): number {
    return this.#directory.files.sizes.get(name) ?? 0;
  }
}

function isDamage(piece: ScannedPiece): boolean {
  return piece.kind === "hole" || (piece.kind === "frame" && piece.entry === null);
}
