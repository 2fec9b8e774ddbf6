// Reads checkpoints from a directory. checkpoints.ts decides which of them are needed.

import { type FrozenBytes, freeze } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import type { Damage } from "../../base/faults.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { type Flow, perform, readAt } from "../flow.ts";
import {
  CHECKPOINT_HEADER_BYTES,
  type CheckpointHeader,
  type CheckpointTails,
  decodeCheckpointHeader,
  type LoadedCheckpoint,
} from "../format/checkpoint.ts";
import {
  baseOfStore,
  checkpointFile,
  indexOfCheckpoint,
  indexOfIncoming,
  indexOfInstall,
  indexOfUnfinished,
} from "../format/file-names.ts";
import type { FileNames } from "./refusal.ts";

/** Most checkpoints are read with one operation. */
const FIRST_BYTES = 64 * 1024;
/** Bytes per read when a whole state is loaded. */
const STATE_PIECE_BYTES = 4 * 1024 * 1024;
/** Bytes per read when a checkpoint is only verified. */
const PIECE_BYTES = 256 * 1024;

interface ReadingOptions {
  readonly sizes?: LogSizes | undefined;
  readonly tails?: CheckpointTails | undefined;
}

/** The checkpoints in a directory. */
export interface FoundCheckpoints {
  /** Ascending, up to the newest. Taken from the names; the content is read when it is needed. */
  readonly indexes: readonly LogIndex[];
  /** The newest that can be read; null if there is none. */
  readonly newest: LoadedCheckpoint | null;
  /** Newer checkpoints that cannot be read, newest first. */
  readonly skipped: readonly Damage[];
}

export function* findCheckpoints(
  files: FileNames,
  options: ReadingOptions = {},
): Flow<FoundCheckpoints> {
  const indexes = [...files].map(indexOfCheckpoint).filter((index) => index !== null);
  indexes.sort((a, b) => a - b);
  const skipped: Damage[] = [];
  for (let index = indexes.at(-1); index !== undefined; index = indexes.at(-1)) {
    const newest = yield* readCheckpoint(checkpointFile(index), options);
    if (newest !== null) return { indexes, newest, skipped };
    skipped.push(unreadable(index));
    indexes.pop();
  }
  return { indexes, newest: null, skipped };
}

/**
 * A disk may confirm the rename of a checkpoint and lose it in a power cut: then the file is
 * complete but has its temporary name again. If the log began with this checkpoint, and would begin
 * later without it, the file gets its name back, because the records between are not trimmed.
 * Updates `files`.
 */
export function* restoreCheckpointName(files: Set<string>): Flow<void> {
  const firstBase = Math.min(
    ...[...files].map((file) => baseOfStore(file) ?? Number.POSITIVE_INFINITY),
  );
  if (firstBase === 1) return;
  const indexes = [...files].map(indexOfCheckpoint).filter((index) => index !== null);
  const found = Math.min(...indexes.filter((index) => index >= firstBase - 1));
  for (const temporary of [...files]) {
    const index = indexOfUnfinished(temporary);
    if (index === null || index < firstBase - 1 || index >= found) continue;
    if ((yield* verifyCheckpoint(temporary)) === null) continue;
    const file = checkpointFile(index);
    yield* perform({ kind: "sync", file: temporary });
    yield* perform({ kind: "rename", from: temporary, to: file });
    yield* perform({ kind: "sync-dir" });
    files.delete(temporary);
    files.add(file);
  }
}

/** The log position of a checkpoint; null if its header cannot be read. */
export function* pointOf(index: LogIndex): Flow<LogPoint | null> {
  const bytes = yield* readAt(checkpointFile(index), 0, CHECKPOINT_HEADER_BYTES);
  const at = decodeCheckpointHeader(bytes)?.at ?? null;
  return at?.index === index ? at : null;
}

export function unreadable(index: LogIndex): Damage {
  const what = "the checkpoint cannot be read";
  return { file: checkpointFile(index), position: 0, what, index };
}

/**
 * Reads and verifies the checkpoint in `file`. Null if it is incomplete, corrupt, of a newer
 * version, or of another index than its name says. A large state is read in pieces, so that a slow
 * disk does not look like a hanging one, directly into the buffer that is returned.
 */
export function* readCheckpoint(
  file: string,
  { sizes = {}, tails }: ReadingOptions,
): Flow<LoadedCheckpoint | null> {
  const { checkpointFirstBytes = FIRST_BYTES, checkpointPieceBytes = STATE_PIECE_BYTES } = sizes;
  const first = yield* readAt(file, 0, checkpointFirstBytes);
  const header = decodeCheckpointHeader(first);
  if (header === null || header.at.index !== indexOfName(file)) return null;
  const { stateBytes } = header;
  let state: Uint8Array = first.subarray(CHECKPOINT_HEADER_BYTES).subarray(0, stateBytes);
  // Checked before memory is allocated for bytes that are not there.
  if (state.length < stateBytes) {
    if (first.length < checkpointFirstBytes) return null;
    if ((yield* readState(file, stateBytes - 1, 1)).length === 0) return null;
  }
  const findTail = () => Math.min(tails?.find(state, stateBytes) ?? stateBytes, stateBytes);
  let crc = crc32c(state);
  for (let wanted = findTail(); state.length < wanted; wanted = findTail()) {
    const longer = new Uint8Array(wanted);
    longer.set(state);
    for (let at = state.length; at < wanted;) {
      const piece = yield* readState(file, at, Math.min(checkpointPieceBytes, wanted - at));
      if (piece.length === 0) return null;
      longer.set(piece, at);
      crc = crc32c(piece, crc);
      at += piece.length;
    }
    state = longer;
  }
  if (!(yield* verifyRest(file, header, state.length, crc, checkpointPieceBytes))) return null;
  const tailAt = findTail();
  if (tailAt < stateBytes) {
    state = new Uint8Array(state.subarray(0, tailAt));
    tails?.count(state, tailAt - stateBytes);
  }
  return { ...header, state: freeze(state) };
}

/** Verifies a checkpoint without keeping its state: it needs memory for one piece only. */
export function* verifyCheckpoint(
  file: string,
  sizes: LogSizes = {},
): Flow<CheckpointHeader | null> {
  const { checkpointFirstBytes = FIRST_BYTES, checkpointPieceBytes = PIECE_BYTES } = sizes;
  const first = yield* readAt(file, 0, checkpointFirstBytes);
  const header = decodeCheckpointHeader(first);
  if (header === null || header.at.index !== indexOfName(file)) return null;
  const begin = first.subarray(CHECKPOINT_HEADER_BYTES).subarray(0, header.stateBytes);
  const isIntact = yield* verifyRest(
    file,
    header,
    begin.length,
    crc32c(begin),
    checkpointPieceBytes,
  );
  return isIntact ? header : null;
}

/** Reads the state from `position` on. `crcBefore` is the checksum of the bytes before it. */
function* verifyRest(
  file: string,
  { stateBytes, stateCrc }: CheckpointHeader,
  position: number,
  crcBefore: number,
  pieceBytes: number,
): Flow<boolean> {
  let crc = crcBefore;
  for (let at = position; at < stateBytes; at += pieceBytes) {
    const length = Math.min(pieceBytes, stateBytes - at);
    const piece = yield* readState(file, at, length);
    if (piece.length < length) return false;
    crc = crc32c(piece, crc);
  }
  return crc === stateCrc;
}

/** Bytes of a checkpoint's state, not verified; fewer only at its end. */
export function readState(file: string, position: number, length: number): Flow<FrozenBytes> {
  return readAt(file, CHECKPOINT_HEADER_BYTES + position, length);
}

function indexOfName(file: string): LogIndex | null {
  const index = indexOfCheckpoint(file) ?? indexOfUnfinished(file);
  return index ?? indexOfInstall(file) ?? indexOfIncoming(file);
}
