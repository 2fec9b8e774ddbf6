// Opens the archive: completes an interrupted adoption, and removes the files that the manifest
// does not list. It reads no frame and no table, so a start takes as long with any amount of them.

import type { LogIndex } from "../../base/ids.ts";
import { type Flow, type FlowOperation, perform } from "../flow.ts";
import { archiveFile, baseOfStore, idOfArchived, storeFile } from "../format/file-names.ts";
import type { FileNames } from "../recovery/refusal.ts";
import { type ArchiveFile, type FoundManifest, filesOf } from "./manifest.ts";

export interface FoundArchive extends FoundManifest {
  /** Files that are listed, but missing. */
  readonly lost: readonly ArchiveFile[];
}

/** Whether this is the store of a segment that no longer belongs to the log. */
export function isAdoptedStore(file: string, { manifest }: FoundManifest): boolean {
  return (baseOfStore(file) ?? Infinity) <= manifest.end.index;
}

/** `files` are all files of the directory. The caller syncs it afterwards. */
export function* recoverArchive(found: FoundManifest, files: FileNames): Flow<FoundArchive> {
  const { copies } = found;
  const left = new Set(files);
  const isThere = ({ id }: ArchiveFile) => left.has(archiveFile(id));
  const isResumable = found.manifest.staged?.files.every(isThere) ?? true;
  const manifest = isResumable ? found.manifest : { ...found.manifest, staged: null };
  // What was read need not be durable, if the process died before a sync or the sync failed.
  yield* perform({ kind: "sync-dir" });
  yield* copies.writeAgain(manifest);
  for (const { id, after, runBytes } of manifest.files) {
    const from = storeFile((after + 1) as LogIndex);
    if (runBytes === 0 || !left.delete(from)) continue;
    yield* perform({ kind: "rename", from, to: archiveFile(id) });
    left.add(archiveFile(id));
  }
  const listed = new Set<number | null>([null, ...filesOf(manifest).map(({ id }) => id)]);
  const surplus = [...left].filter(
    (file) => !listed.has(idOfArchived(file)) || isAdoptedStore(file, found),
  );
  yield* perform(...surplus.map((file): FlowOperation => ({ kind: "unlink", file })));
  return { manifest, copies, lost: manifest.files.filter((file) => !isThere(file)) };
}
