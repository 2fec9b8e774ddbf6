// The archive's manifest lists its files. Writing it is the commit point of every change. It has
// two copies, which are overwritten in place one after the other: a crash tears one at most, either
// can be lost, and removing files from the list needs no room on the disk.
//
//   0   8  "CAIRNARC"            12   4  length of the JSON
//   8   4  format version        16      JSON, then the CRC-32C of everything before it

import { readU32, writeU32 } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8 } from "../../base/encoding/utf8.ts";
import type { LogIndex, Position, WallMs } from "../../base/ids.ts";
import { LOG_START, type LogPoint } from "../../entries/entry.ts";
import { isFull } from "../disk-space.ts";
import {
  attempt,
  DiskError,
  diskFault,
  type Flow,
  type FlowOperation,
  perform,
  readAt,
  sizesOf,
} from "../flow.ts";
import { ARCHIVE_MANIFESTS, idOfArchived } from "../format/file-names.ts";
import { damaged, type FileNames, newerFormat } from "../recovery/refusal.ts";
import { type Absence, type ArchiveSummary, EMPTY_SUMMARY, joined } from "./summary.ts";

/** OLD DATA 0.7: version 1 is the same, but lists no file with packs. */
export const ARCHIVE_VERSION = 2;
const MAGIC = "CAIRNARC";
const HEADER_BYTES = 16;

/** A file of frames, with its table. Neither changes, except that corrupt bytes are repaired. */
export interface ArchiveFile {
  readonly id: number;
  /** The file's entries lie after this index and end at `last`. */
  readonly after: LogIndex;
  readonly last: LogPoint;
  /** Its size without packs. Merges, headroom and backups count this. */
  readonly bytes: number;
  /** Its size on the disk, if it was written to have packs. Its table then has another layout. */
  readonly packedBytes?: number;
  /** The `codecIndex` of the merge that has packed it. Until that rises, another copy would save nothing. */
  readonly codecIndex?: LogIndex;
  /** An adopted segment is cut into runs of this size. 0: the file marks the ends of its runs. */
  readonly runBytes: number;
  /** The sum of the header checksums of its frames. */
  readonly digest: number;
  /** The number of slots in each part of its table. */
  readonly extents: number;
  readonly rows: number;
  readonly runs: number;
  /** Whether an entry sets log time back. */
  readonly hasClock: boolean;
  /** When it was first seen to have trimmed or deleted records. */
  readonly deadSince?: WallMs;
}

/** Frames of the snapshot at `at` that have been received: those after `after`, up to `through`. */
export interface Staged {
  readonly at: LogPoint;
  readonly cluster?: string | undefined;
  readonly after: LogIndex;
  readonly through: LogIndex;
  readonly summary: ArchiveSummary;
  readonly files: readonly ArchiveFile[];
}

export interface ArchiveManifest {
  /** The log continues after this point, unless a trim has gone further. */
  readonly end: LogPoint;
  readonly summary: ArchiveSummary;
  /** Ascending. No record between two files is kept. */
  readonly files: readonly ArchiveFile[];
  readonly staged: Staged | null;
  readonly absence?: Absence | undefined;
}

export const NO_ARCHIVE: ArchiveManifest = {
  end: LOG_START,
  summary: EMPTY_SUMMARY,
  files: [],
  staged: null,
};

/** The size of the file on the disk, without its table. */
export function storedBytesOf({ bytes, packedBytes }: ArchiveFile): number {
  return packedBytes ?? bytes;
}

export function filesOf({ files, staged }: ArchiveManifest): readonly ArchiveFile[] {
  return [...files, ...(staged?.files ?? [])];
}

export function isStagedFor(staged: Staged | null, index: LogIndex): staged is Staged {
  return staged?.at.index === index && staged.through === index;
}

/** The archive after the snapshot at `at` is installed. A snapshot without frames empties it. */
export function installedAt(manifest: ArchiveManifest, at: LogPoint): ArchiveManifest {
  const { staged, end, files, summary } = manifest;
  if (end.index === at.index) return manifest;
  if (!isStagedFor(staged, at.index)) return NO_ARCHIVE;
  // A snapshot may hide a removal, and its summary does not cover the files that stay.
  const hasSummary = staged.after === 0 && (manifest.absence?.hasSummary ?? true);
  // A restore has no cluster.
  const absence = staged.cluster === undefined ? undefined : { index: at.index, hasSummary };
  if (staged.after === 0)
    return { end: at, summary: staged.summary, files: staged.files, staged: null, absence };
  return {
    end: at,
    summary: joined(summary, staged.summary),
    files: [...files, ...staged.files],
    staged: null,
    absence,
  };
}

export interface StoredManifest extends ArchiveManifest {
  readonly sequence: number;
  readonly nextId: number;
}

export class ManifestCopies {
  #sequence: number;
  #nextId: number;
  /** The copy that is known to be valid comes last. */
  #order: readonly string[];

  constructor(sequence = 0, nextId = 1, order: readonly string[] = ARCHIVE_MANIFESTS) {
    this.#sequence = sequence;
    this.#nextId = nextId;
    this.#order = order;
  }

  get exists(): boolean {
    return this.#sequence > 0;
  }

  takeId(): number {
    return this.#nextId++;
  }

  /** Returns when the manifest is durable. If it throws for a full disk, the old one counts. */
  *write(manifest: ArchiveManifest): Flow<void> {
    const [first = "", second = ""] = this.#order;
    const bytes = encode({ ...manifest, sequence: this.#sequence + 1, nextId: this.#nextId });
    yield* overwrite(first, [bytes]);
    this.#sequence++;
    try {
      yield* overwrite(second, [bytes]);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      this.#order = [second, first];
    }
  }

  /** Makes the manifest that was read durable, even if the other copy has no room. */
  *writeAgain(manifest: ArchiveManifest): Flow<void> {
    try {
      yield* this.write(manifest);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      yield* perform({ kind: "sync", file: this.#order[1] ?? "" });
    }
  }
}

/** Writes a file from its start, whether it exists or not, and returns when that is durable. */
export function* overwrite(file: string, parts: readonly Uint8Array[]): Flow<void> {
  const size: FlowOperation = { kind: "size", file };
  const found = yield* attempt(size);
  if (found.kind === "failed" && found.code !== "ENOENT")
    throw new DiskError(diskFault(size, found));
  // An empty file may be left from a failed fsync of the directory. No later one stores that name.
  const isEmpty = found.kind === "sized" && found.bytes === 0;
  if (isEmpty) yield* perform({ kind: "unlink", file });
  if (isEmpty || found.kind === "failed") {
    yield* perform({ kind: "create", file });
    yield* perform({ kind: "sync-dir" });
  }
  yield* perform(
    { kind: "write-at", file, position: 0 as Position, parts },
    { kind: "sync", file },
  );
}

export interface FoundManifest {
  readonly manifest: ArchiveManifest;
  readonly copies: ManifestCopies;
}

/** Reads the newer copy. Throws Refused if there are archive files and no copy is valid. */
export function* readArchiveManifest(files: FileNames): Flow<FoundManifest> {
  let newest: { readonly stored: StoredManifest; readonly file: string } | null = null;
  for (const file of ARCHIVE_MANIFESTS.filter((name) => files.has(name))) {
    const [bytes = 0] = yield* sizesOf(file);
    // A disk may return a wrong byte now and then.
    const stored =
      decodeCopy(yield* readAt(file, 0, bytes)) ?? decodeCopy(yield* readAt(file, 0, bytes));
    if (stored !== null && stored.sequence > (newest?.stored.sequence ?? 0))
      newest = { stored, file };
  }
  if (newest === null) {
    const used = [...files].find((file) => idOfArchived(file) !== null);
    if (used === undefined) return { manifest: NO_ARCHIVE, copies: new ManifestCopies() };
    throw damaged(ARCHIVE_MANIFESTS[0], 0, `neither copy can be read, but ${used} was in use`);
  }
  const { file, stored } = newest;
  const { sequence, nextId, ...manifest } = stored;
  const order = [...ARCHIVE_MANIFESTS.filter((name) => name !== file), file];
  return { manifest, copies: new ManifestCopies(sequence, nextId, order) };
}

function encode(stored: StoredManifest): Uint8Array {
  const json = encodeUtf8(JSON.stringify(stored));
  const end = HEADER_BYTES + json.length;
  const bytes = new Uint8Array(end + 4);
  bytes.set(encodeUtf8(MAGIC));
  writeU32(bytes, 8, ARCHIVE_VERSION);
  writeU32(bytes, 12, json.length);
  bytes.set(json, HEADER_BYTES);
  writeU32(bytes, end, crc32c(bytes, 0, 0, end));
  return bytes;
}

export function decodeCopy(bytes: Uint8Array): StoredManifest | null {
  if (bytes.length < HEADER_BYTES || decodeUtf8(bytes.subarray(0, 8)) !== MAGIC) return null;
  const end = HEADER_BYTES + readU32(bytes, 12);
  if (end + 4 > bytes.length || readU32(bytes, end) !== crc32c(bytes, 0, 0, end)) return null;
  if (readU32(bytes, 8) > ARCHIVE_VERSION) throw newerFormat(readU32(bytes, 8));
  return JSON.parse(decodeUtf8(bytes.subarray(HEADER_BYTES, end)) ?? "") as StoredManifest;
}
