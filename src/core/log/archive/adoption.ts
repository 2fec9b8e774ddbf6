// Moves the log's oldest segments into the archive without copying them:
//
// 1. A scan of the headers builds the table.
// 2. The manifest lists the file, and moves the archive's end. This is the commit point.
// 3. The store gets its new name, and the log begins after it.
//
// Only segments that a durable checkpoint covers are adopted. One without live records is deleted.

import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type PartitionId, type Position } from "../../base/ids.ts";
import type { EntryHead, LogPoint } from "../../entries/entry.ts";
import type { Sees } from "../context.ts";
import { attempt, DiskError, diskFault, type Flow, type FlowOperation } from "../flow.ts";
import { digestAfter, NO_DIGEST } from "../format/digest.ts";
import { archiveFile } from "../format/file-names.ts";
import type { Maintenance } from "../maintenance/maintenance.ts";
import { SCAN_CHUNK_BYTES } from "../recovery/store-scan.ts";
import type { DamageHandler } from "../repair/damage.ts";
import { LEAP_MS } from "../retention/retention.ts";
import type { Segment } from "../segment.ts";
import type { Archive } from "./archive.ts";
import { Unreadable } from "./file-reader.ts";
import { removeExisting } from "./file-writer.ts";
import { bodyHole } from "./holes.ts";
import { assertDeadSegment } from "./invariants.ts";
import type { ArchiveFile } from "./manifest.ts";
import { isLive, scanFrames } from "./runs.ts";
import { type CompactionMark, type Leap, type Starts, withMarks, withRemovals } from "./summary.ts";
import type { TableBuilder } from "./table.ts";

export interface AdoptionParts
  extends Sees<"bounds" | "segments" | "resident" | "corruptEntries" | "space" | "pace"> {
  readonly archive: Archive;
  readonly damage: Pick<DamageHandler, "inSealed">;
  readonly maintenance: Pick<Maintenance, "adopted">;
}

interface Scanned {
  readonly table: TableBuilder;
  readonly hasLive: boolean;
  readonly marks: readonly CompactionMark[];
}

/**
 * Adopts the first segment if it ends at or before `upTo`; false if it did not. The trim at
 * `trimIndex` frees its space only after that, so a segment before it may use the reserve.
 */
export function* adoptFirst(
  parts: AdoptionParts,
  upTo: LogIndex,
  starts: Starts,
  trimIndex: LogIndex,
): Flow<boolean> {
  const { archive, segments, corruptEntries, bounds, space } = parts;
  const { first: segment, endOfFirst: last } = segments;
  if (last === null || last.index > Math.min(upTo, starts.at)) return false;
  const mayAdopt = () => {
    if (archive.isFrozen || archive.manifest.staged !== null || bounds.lacksStart) return false;
    if (segment.index.mapped || corruptEntries.isBeingSearched(segment)) return false;
    return segments.first === segment && last.index > bounds.start.index;
  };
  if (!mayAdopt()) return false;
  const scanned = (yield* scan(parts, segment, starts)) ?? (yield* scan(parts, segment, starts));
  if (!mayAdopt()) return false;
  if (scanned === null) {
    const what = "the headers of its entries cannot be read";
    parts.damage.inSealed(segment, { code: "damaged", file: segment.store, position: 0, what });
    return false;
  }
  // Only after the scan, during which other programs could take the room that was released.
  const withRoom = <Result>(work: () => Flow<Result>) =>
    segment.before.index < trimIndex ? space.withReserve(work) : work();
  const id = yield* withRoom(() => archive.takeId());
  const { runBytes } = archive;
  const file = {
    id,
    after: segment.before.index,
    last,
    bytes: segment.end,
    runBytes,
    ...scanned.table.facts,
  };
  const { table, hasLive } = scanned;
  const encoded = hasLive
    ? yield* table.encode(file, archive.reader.blockSlots, parts.pace)
    : EMPTY_BYTES;
  const isAdopted = yield* withRoom(() =>
    archive.locked(function* () {
      if (!mayAdopt()) return false;
      yield* commit(parts, file, encoded, scanned, starts);
      return true;
    }),
  );
  yield* archive.saveTables();
  return isAdopted;
}

function* commit(
  parts: AdoptionParts,
  file: ArchiveFile,
  encodedTable: Uint8Array,
  scanned: Scanned,
  starts: Starts,
): Flow<void> {
  const { archive, segments, corruptEntries } = parts;
  const { first: segment } = segments;
  const { table, hasLive, marks } = scanned;
  assert(archive.preparing.isTaken, "an adoption holds the lock `preparing`");
  const leaps = withLeap(archive.summary.leaps, segment.before, file.last);
  const summary = { ...withMarks(withRemovals(archive.summary, starts), marks), leaps };
  const files = hasLive ? [...archive.files, file] : archive.files;
  const corrupt = corruptEntries.list.filter((entry) => entry.segment === segment);
  if (!hasLive) assertDeadSegment(table, file.last.index, starts);
  yield* archive.commit({ end: file.last, summary, files }, [], function* () {
    if (hasLive) {
      yield* rename(segment, file);
      archive.reader.unsaved.set(file.id, encodedTable);
    }
    segments.shift();
    // A reader could get a deleted key from the cache after its tombstone is gone.
    parts.resident.evict(file.last.index, 0);
    parts.maintenance.adopted(file.last);
  });
  for (const { head, position } of corrupt) {
    if (isLive(head, starts.startOf)) archive.reader.noteHoles(file, [bodyHole(head, position)]);
  }
  const { store, indexName, seal, topicName } = segment;
  yield* removeExisting([indexName, seal, topicName, store]);
  if (!hasLive) archive.freedBytes += file.bytes;
}

/** The commit cannot be undone, so a failure stops the log, and the next opening does the rest. */
function* rename({ store, seal }: Segment, { id }: ArchiveFile): Flow<void> {
  // This makes room in the directory for the new name.
  yield* removeExisting([seal]);
  const operation: FlowOperation = { kind: "rename", from: store, to: archiveFile(id) };
  const result = yield* attempt(operation);
  if (result.kind === "failed") throw new DiskError(diskFault(operation, result));
}

/** Null if the store does not have the entries that were sealed. */
function* scan(
  { options, archive, pace }: AdoptionParts,
  segment: Segment,
  { startOf }: Starts,
): Flow<Scanned | null> {
  let digest = NO_DIGEST;
  let hasLive = false;
  const marks = new Map<PartitionId, CompactionMark>();
  const visit = (head: EntryHead) => {
    digest = digestAfter(digest, head);
    hasLive ||= isLive(head, startOf);
    if (head.isCompacted !== true || head.partition === undefined) return;
    // OLD DATA 0.1b: that build compacted entries within segments, so assume that this one has lost
    // a tombstone.
    const { id, offset, count } = head.partition;
    if (offset + count > (startOf(id) ?? Infinity))
      marks.set(id, { id, cleanTo: NO_INDEX, purgedTo: head.index });
  };
  const chunkBytes = options.sizes?.scanChunkBytes ?? SCAN_CHUNK_BYTES;
  const read = (position: number) => readStore(segment, position as Position, chunkBytes);
  const table = yield* scanFrames(
    read,
    { bytes: segment.end, runBytes: archive.runBytes },
    visit,
    pace,
  );
  return table === null || digest !== segment.digest
    ? null
    : { table, hasLive, marks: [...marks.values()] };
}

/** An I/O error says nothing about the content, so it only postpones the adoption. */
function* readStore({ store }: Segment, position: Position, length: number): Flow<FrozenBytes> {
  const operation: FlowOperation = { kind: "read-at", file: store, position, length };
  const result = yield* attempt(operation);
  if (result.kind === "failed" && result.code !== "ENOENT")
    throw new Unreadable(diskFault(operation, result));
  return result.kind === "read" ? result.bytes : EMPTY_BYTES;
}

/** Retention looks for long leaps, so a new one replaces all shorter ones. */
function withLeap(leaps: readonly Leap[], before: LogPoint, last: LogPoint): readonly Leap[] {
  const length = last.timestamp - before.timestamp;
  // Log time may have been set back.
  const past = leaps.filter(({ toMs }) => toMs <= last.timestamp);
  if (before.timestamp === 0 || length <= LEAP_MS) return past;
  const longer = past.filter(({ fromMs, toMs }) => toMs - fromMs > length);
  return [...longer, { fromMs: before.timestamp, toMs: last.timestamp }];
}
