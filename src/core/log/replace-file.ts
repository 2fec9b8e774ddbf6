// Replaces a file as a whole: writes the new content to a temporary file, syncs it, renames
// it, and syncs the directory. After a crash at any point the file is the old one or the new one,
// never a mixture.

import type { Position } from "../base/ids.ts";
import { attempt, DiskError, type Flow, perform } from "./flow.ts";
import { TEMPORARY_SUFFIX } from "./format/file-names.ts";

/**
 * Returns when the new content is durable under the file's name. No temporary file of an earlier
 * attempt may exist. If the disk is full, the temporary file is removed again.
 */
export function* replaceFile(file: string, parts: readonly Uint8Array[]): Flow<void> {
  yield* replaceFileBy(file, function* (temporary) {
    yield* perform(
      { kind: "create", file: temporary },
      { kind: "write-at", file: temporary, position: 0 as Position, parts },
      { kind: "sync", file: temporary },
    );
    return true;
  });
}

/** The same, with a flow that creates and syncs the temporary file. It returns false to give up. */
export function* replaceFileBy(
  file: string,
  create: (temporary: string) => Flow<boolean>,
): Flow<void> {
  const temporary = file + TEMPORARY_SUFFIX;
  try {
    if (!(yield* create(temporary))) {
      yield* perform({ kind: "unlink", file: temporary });
      return;
    }
    yield* perform({ kind: "rename", from: temporary, to: file });
  } catch (thrown) {
    if (thrown instanceof DiskError && thrown.isFull) {
      yield* attempt({ kind: "unlink", file: temporary });
    }
    throw thrown;
  }
  yield* perform({ kind: "sync-dir" });
}
