// Reads the small files of a data directory, any of which may be lost: whose it is, how far its log
// is known to go, which files have its frames, and its newest readable checkpoint.

import type { FrozenBytes } from "../../../core/base/encoding/bytes.ts";
import type { LogIndex, NodeId } from "../../../core/base/ids.ts";
import type { Codecs } from "../../../core/entries/kafka-batch.ts";
import { decodeCopy, type StoredManifest } from "../../../core/log/archive/manifest.ts";
import { type Checkpoint, decodeCheckpoint } from "../../../core/log/format/checkpoint.ts";
import * as names from "../../../core/log/format/file-names.ts";
import { decodeHardState } from "../../../core/log/format/hard-state.ts";
import { decodeManifest, withoutOldStop } from "../../../core/log/format/manifest.ts";
import {
  decodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from "../../../core/log/format/segment-header.ts";
import { Refused } from "../../../core/log/recovery/refusal.ts";
import {
  advanced,
  mayDrop,
  NO_TOPICS,
  notedIn,
  type Trimmed,
} from "../../../core/log/retention/trimmed.ts";
import type { State } from "../../../core/state/state.ts";
import type { Procedure } from "../procedure.ts";

/** The files of a stopped node. */
export interface DamagedFiles {
  /** By name, sorted. */
  readonly sizes: ReadonlyMap<string, number>;
  /** What opens their packs. */
  readonly codecs: Codecs;
  /** Fewer bytes only at the end of the file. Sectors that cannot be read have any bytes but zeros. */
  read(file: string, position: number, length: number): Procedure<FrozenBytes>;
}

export interface DamagedDirectory {
  readonly files: DamagedFiles;
  /** Null if neither the manifest nor a segment's header is left. */
  readonly owner: Pick<SegmentHeader, "clusterId" | "instanceId"> | null;
  /** Null without the manifest. */
  readonly nodeName: NodeId | null;
  readonly term: number;
  /** The last entry at a clean stop; null after a crash, or if that is not known. */
  readonly stoppedAt: LogIndex | null;
  /** Entries up to here were durable, according to the small files. */
  readonly durableIndex: number;
  /** A trim that the hard state records, because the disk was full. */
  readonly notedTrim: Trimmed;
  /** Null if there is no archive, or both copies of its manifest are lost. */
  readonly archive: StoredManifest | null;
  /** The first indexes of the segments after the archive, ascending. */
  readonly bases: readonly LogIndex[];
  readonly checkpoint: Checkpoint | null;
}

/** Null if a file is of a newer version, or the node was replacing entries by those of a peer. */
export function* readDirectory(files: DamagedFiles): Procedure<DamagedDirectory | null> {
  const all = [...files.sizes.keys()];
  const manifest = decodeManifest(yield* readWhole(files, names.MANIFEST_FILE));
  const hard = decodeHardState(yield* readWhole(files, names.HARD_STATE_FILE));
  const archive = yield* newerArchive(files);
  if (manifest.kind === "newer" || hard.kind === "newer" || archive === "newer") return null;
  const state = hard.kind === "hard-state" ? hard.state : null;
  const known = manifest.kind === "manifest" ? manifest.manifest : null;
  const isInstalling = all.some((name) => names.indexOfInstall(name) !== null);
  if (isInstalling || (state?.truncateFrom ?? null) !== null || known?.differs) return null;
  // Without the hard state, the mark of a clean stop may be that of an earlier one.
  const stoppedAt = known && state && (withoutOldStop(known, state).cleanStop?.endIndex ?? null);
  const checkpoints = all.flatMap((name) => names.indexOfCheckpoint(name) ?? []);
  const stores = all.flatMap((name) => names.baseOfStore(name) ?? []);
  const durableIndex = Math.max(
    state?.durableIndex ?? 0,
    known?.cleanStop?.endIndex ?? 0,
    archive?.end.index ?? 0,
    checkpoints.at(-1) ?? 0,
    (stores.at(-1) ?? 1) - 1,
  );
  return {
    files,
    owner: known?.identity ?? (yield* newestHeader(files, stores)),
    nodeName: known?.identity.nodeName ?? null,
    term: state?.hardState.term ?? 0,
    stoppedAt,
    durableIndex,
    notedTrim: notedIn(state ?? {}),
    archive,
    bases: stores.filter((base) => base > (archive?.end.index ?? 0)),
    checkpoint: yield* newestCheckpoint(files, checkpoints),
  };
}

/**
 * Without an archive, a trimmed log needs the checkpoint at its start for backups, although it opens
 * without it. Returns that file if it is lost. `state` is that of the log's end.
 */
export function* lostStart(directory: DamagedDirectory, state: State): Procedure<string[]> {
  const { files, archive, bases, notedTrim } = directory;
  const before = ((bases[0] ?? 1) - 1) as LogIndex;
  if (before === 0 || (archive?.files.length ?? 0) > 0) return [];
  const missing = archive === null ? [names.checkpointFile(before)] : [];
  const file = [...files.sizes.keys()].find(
    (name) => (names.indexOfCheckpoint(name) ?? 0) >= before,
  );
  if (file === undefined) return missing;
  const start = decodeCheckpoint(yield* readWhole(files, file));
  if (start === null) return [file];
  // The log may start at a later checkpoint, if everything before that one is trimmed.
  const logged = { offset: state.startOffset, keptFrom: state.topics.keptFrom ?? NO_TOPICS };
  return start.at.index === before || mayDrop(advanced(logged, notedTrim), start.at) ? [] : missing;
}

/** No bytes if the file is missing. */
export function* readWhole(files: DamagedFiles, file: string): Procedure<FrozenBytes> {
  const bytes = files.sizes.get(file) ?? 0;
  return bytes === 0 ? (new Uint8Array() as FrozenBytes) : yield* files.read(file, 0, bytes);
}

export function* readHeader(files: DamagedFiles, file: string): Procedure<SegmentHeader | null> {
  const decoded = decodeSegmentHeader(yield* files.read(file, 0, SEGMENT_HEADER_BYTES));
  return decoded.kind === "header" ? decoded.header : null;
}

function* newerArchive(files: DamagedFiles): Procedure<StoredManifest | null | "newer"> {
  let newest: StoredManifest | null = null;
  for (const name of names.ARCHIVE_MANIFESTS) {
    const bytes = yield* readWhole(files, name);
    try {
      const copy = decodeCopy(bytes);
      if (copy !== null && copy.sequence > (newest?.sequence ?? 0)) newest = copy;
    } catch (thrown) {
      if (thrown instanceof Refused) return "newer";
      throw thrown;
    }
  }
  return newest;
}

function* newestHeader(
  files: DamagedFiles,
  bases: readonly LogIndex[],
): Procedure<SegmentHeader | null> {
  for (const base of bases.toReversed()) {
    const header = yield* readHeader(files, names.storeFile(base));
    if (header !== null) return header;
  }
  return null;
}

function* newestCheckpoint(
  files: DamagedFiles,
  indexes: readonly LogIndex[],
): Procedure<Checkpoint | null> {
  for (const index of indexes.toReversed()) {
    const found = decodeCheckpoint(yield* readWhole(files, names.checkpointFile(index)));
    if (found?.at.index === index) return found;
  }
  return null;
}
