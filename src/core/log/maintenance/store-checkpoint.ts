// Writes the file of a checkpoint. If the host produces a tail bit by bit, that goes first, because the
// bytes before it have its length and its checksum.

import { assert } from "../../base/assert.ts";
import { crc32c, crc32cJoined } from "../../base/encoding/crc32c.ts";
import type { Position } from "../../base/ids.ts";
import { type Flow, perform } from "../flow.ts";
import {
  CHECKPOINT_HEADER_BYTES,
  type CheckpointTail,
  type CheckpointTails,
  encodeCheckpoint,
  encodeCheckpointHeader,
  type NewCheckpoint,
} from "../format/checkpoint.ts";
import { checkpointFile } from "../format/file-names.ts";
import { replaceFile, replaceFileBy } from "../replace-file.ts";

/** One long fsync would look like a disk that hangs, and would delay the fsyncs of the log. */
const UNSYNCED_BYTES_MAX = 16 * 1024 * 1024;

/** Stores a checkpoint durably, and returns the length of its state. Null if the tail has broken off. */
export function* storeCheckpoint(
  checkpoint: NewCheckpoint,
  tails: CheckpointTails | undefined,
): Flow<number | null> {
  const { at, state, tail } = checkpoint;
  let stateBytes: number | null = state.length;
  if (tail === undefined)
    yield* replaceFile(checkpointFile(at.index), encodeCheckpoint(checkpoint));
  else {
    assert(tails !== undefined, "a host whose checkpoints have tails describes them");
    yield* replaceFileBy(checkpointFile(at.index), function* (file) {
      yield* perform({ kind: "create", file });
      stateBytes = yield* writeWithTail(file, checkpoint, tail, tails);
      return stateBytes !== null;
    });
  }
  return stateBytes;
}

function* writeWithTail(
  file: string,
  { at, state }: NewCheckpoint,
  tail: CheckpointTail,
  tails: CheckpointTails,
): Flow<number | null> {
  let [tailBytes, tailCrc, syncedBytes] = [0, 0, 0];
  for (const parts of tail()) {
    if (parts === null) return null;
    const position = (CHECKPOINT_HEADER_BYTES + state.length + tailBytes) as Position;
    for (const part of parts) {
      tailBytes += part.length;
      tailCrc = crc32c(part, tailCrc);
    }
    yield* perform({ kind: "write-at", file, position, parts });
    if (tailBytes - syncedBytes < UNSYNCED_BYTES_MAX) continue;
    yield* perform({ kind: "sync", file });
    syncedBytes = tailBytes;
  }
  const head = new Uint8Array(state);
  tails.count(head, tailBytes);
  const stateBytes = head.length + tailBytes;
  const stateCrc = crc32cJoined(crc32c(head), tailCrc, tailBytes);
  const parts = [encodeCheckpointHeader({ at, stateBytes, stateCrc }), head];
  yield* perform(
    { kind: "write-at", file, position: 0 as Position, parts },
    { kind: "sync", file },
  );
  return stateBytes;
}
