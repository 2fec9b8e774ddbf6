// The assertions that every change of the manifest must pass before it is written. Above all, a
// file leaves the archive only for a reason that accounts for each of its live frames. README.md
// lists the invariants by number.

import { assert } from "../../base/assert.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Flow } from "../flow.ts";
import type { FileReader } from "./file-reader.ts";
import type { FileWriter } from "./file-writer.ts";
import { type ArchiveFile, type ArchiveManifest, filesOf } from "./manifest.ts";
import type { ArchiveSummary, IndexRange, Starts } from "./summary.ts";
import { CLOCKS, type TableBuilder } from "./table.ts";

/** Why files may leave the manifest. Files that end before its origin need no other reason. */
export type RemovalReason =
  /** Only `proveDead` and `proveCopied` return this kind. */
  | {
      readonly kind: "counted";
      readonly files: readonly ArchiveFile[];
      /** These files have all the live frames of `files`. */
      readonly copy: readonly ArchiveFile[];
      /** The entry whose state said which frames are live. */
      readonly asOf: LogIndex;
    }
  /** A peer has sent its frames after `after`, up to `through`. */
  | { readonly kind: "repaired"; readonly after: LogIndex; readonly through: LogIndex }
  /** The snapshot at `index` replaces the log. */
  | { readonly kind: "snapshot"; readonly index: LogIndex };

/** Numbers of frames, by partition. */
export type FrameCounts = ReadonlyMap<PartitionId, number>;

/** Asserts that the table of a file lists no live record. Throws if it cannot be read. */
export function* proveDead(
  reader: FileReader,
  file: ArchiveFile,
  starts: Starts,
): Flow<RemovalReason> {
  for (const [id, frames] of yield* liveFramesIn(reader, [file], starts))
    assert(frames === 0, "a file that is dropped has no live record", file.id, id, frames);
  return { kind: "counted", files: [file], copy: [], asOf: starts.at };
}

/**
 * Asserts that a finished copy has every live frame of `files`, except those that compaction has
 * `removed`. The tables of the old files are the witness, because the copy was made from their
 * frames. Throws if a table cannot be read.
 */
export function* proveCopied(
  reader: FileReader,
  files: readonly ArchiveFile[],
  { finished: copy, table }: FileWriter,
  starts: Starts,
  removed: FrameCounts,
): Flow<RemovalReason> {
  assert(copy !== null, "a copy is durable before it replaces a file");
  const copied = table.liveFrames(starts.startOf);
  for (const [id, frames] of yield* liveFramesIn(reader, files, starts)) {
    const found = (copied.get(id) ?? 0) + (removed.get(id) ?? 0);
    assert(found === frames, "a copy has every live frame", id, frames, found);
  }
  return { kind: "counted", files, copy, asOf: starts.at };
}

/** For a segment that is deleted instead of adopted. */
export function assertDeadSegment(table: TableBuilder, last: LogIndex, starts: Starts): void {
  assertKnows(starts, last);
  for (const [id, frames] of table.liveFrames(starts.startOf))
    assert(frames === 0, "a segment that is dropped has no live record", last, id, frames);
}

function* liveFramesIn(
  reader: FileReader,
  files: readonly ArchiveFile[],
  starts: Starts,
): Flow<FrameCounts> {
  const counts = new Map<PartitionId, number>();
  for (const file of files) {
    assertKnows(starts, file.last.index);
    for (const extent of yield* reader.extents(file)) {
      const { id, offset, endOffset, rows } = extent;
      const start = id < CLOCKS ? starts.startOf(id) : null;
      if (start === null || endOffset <= start) continue;
      const dead =
        start <= offset
          ? 0
          : (yield* reader.firstRow(file, extent, (row) => row.endOffset > start)).nth;
      counts.set(id, (counts.get(id) ?? 0) + rows - dead);
    }
  }
  return counts;
}

/** An older state would take the partitions that were created later for deleted ones. */
function assertKnows({ at }: Starts, last: LogIndex): void {
  assert(last <= at, "a state judges only entries that it has applied", at, last);
}

/** Asserts that `next` may follow `old`. Pinned files are `isFrozen`. */
export function assertChange(
  old: ArchiveManifest,
  next: ArchiveManifest,
  removals: readonly RemovalReason[],
  isFrozen: boolean,
): void {
  assertWellFormed(next);
  const kept = new Set(next.files.map(({ id }) => id));
  const removed = old.files.filter(({ id }) => !kept.has(id));
  const snapshot = removals.find((removal) => removal.kind === "snapshot");
  if (snapshot !== undefined) {
    const last = removed.at(-1)?.last.index ?? 0;
    assert(last <= snapshot.index, "a snapshot covers the files that it replaces", last);
    return;
  }
  assert(next.end.index >= old.end.index, "the archive's end never falls", next.end.index);
  assertRemembers(old.summary, next.summary);
  assert(removed.length === 0 || !isFrozen, "no file is removed while the archive is frozen");
  const counted = new Set<number>();
  for (const removal of removals) {
    if (removal.kind !== "counted") continue;
    const { files, copy, asOf } = removal;
    assert(
      copy.every(({ id }) => kept.has(id)),
      "the manifest lists the copy of the files that it drops",
    );
    assert(asOf <= next.summary.asOf, "the summary admits what was removed", asOf);
    for (const { id } of files) counted.add(id);
  }
  const repaired = removals.filter((removal) => removal.kind === "repaired");
  for (const file of removed) {
    const isAccountedFor =
      counted.has(file.id) ||
      file.last.index <= next.summary.origin.index ||
      repaired.some(({ after, through }) => after <= file.after && file.last.index <= through);
    assert(isAccountedFor, "every live frame of a removed file is in another", file.id);
  }
}

function assertWellFormed(manifest: ArchiveManifest): void {
  const { files, end, staged } = manifest;
  assertAscending(files, { after: 0 as LogIndex, last: end.index });
  const all = filesOf(manifest);
  assert(new Set(all.map(({ id }) => id)).size === all.length, "no file is listed twice");
  if (staged === null) return;
  assert(staged.through <= staged.at.index, "staged frames precede their snapshot", staged.through);
  assertAscending(staged.files, { after: staged.after, last: staged.through });
}

function assertAscending(files: readonly ArchiveFile[], range: IndexRange): void {
  let end = range.after;
  for (const { id, after, last } of files) {
    const fits = end <= after && after < last.index && last.index <= range.last;
    assert(fits, "files ascend within their range and do not overlap", id, after, last.index);
    end = last.index;
  }
}

/** Peers decide by the summary whether they may mix these frames with theirs. */
function assertRemembers(old: ArchiveSummary, next: ArchiveSummary): void {
  assert(next.asOf >= old.asOf, "a summary forgets no removal", old.asOf, next.asOf);
  if (next.marks === old.marks) return;
  const before = new Map(old.marks.map(({ id, purgedTo }) => [id, purgedTo]));
  for (const { id, purgedTo } of next.marks)
    assert(purgedTo >= (before.get(id) ?? 0), "a summary forgets no dropped tombstone", id);
}
