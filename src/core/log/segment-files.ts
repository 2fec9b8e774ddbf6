// Operations on the files of a segment as a whole: create, map, seal and remove them, in an order
// that is safe in a crash.

import { assert } from "../base/assert.ts";
import { zeros } from "../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../base/ids.ts";
import { isSamePoint } from "../entries/entry.ts";
import { isFull } from "./disk-space.ts";
import { attempt, type Flow, type FlowOperation, perform, readAt } from "./flow.ts";
import { INDEX_SLOT_BYTES } from "./format/index-file.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  misplacedHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from "./format/segment-header.ts";
import type { Identity, LogOptions } from "./protocol.ts";
import type { Segment } from "./segment.ts";
import type { Segments } from "./segments.ts";

const START = 0 as Position;

/**
 * Creates both files of a new segment and syncs their contents; their names are durable only after
 * the caller's sync-dir. Zeros are written ahead in the store, and in all of the index. `isStart`:
 * a snapshot has replaced the log, which begins with this segment.
 */
export function createFiles(
  segment: Segment,
  options: LogOptions,
  isStart = false,
): FlowOperation[] {
  const ahead = Math.min(options.preallocateBytes, options.segmentBytesMax);
  segment.storeFileBytes = SEGMENT_HEADER_BYTES + ahead;
  return [...createStore(segment, options, isStart), ...createIndex(segment, options)];
}

/** Creates a segment on a full disk: no zeros ahead, and the index stays in memory. */
export function createBareFile(segment: Segment, options: LogOptions, isStart = false) {
  segment.storeFileBytes = SEGMENT_HEADER_BYTES;
  segment.indexFileBytes = 0;
  return createStore(segment, options, isStart);
}

function createStore(segment: Segment, options: LogOptions, isStart: boolean): FlowOperation[] {
  const { clusterId, instanceId } = options.identity;
  const header = encodeSegmentHeader({ before: segment.before, clusterId, instanceId, isStart });
  const ahead = zeros(segment.storeFileBytes - SEGMENT_HEADER_BYTES);
  return [
    { kind: "create", file: segment.store },
    { kind: "write-at", file: segment.store, position: START, parts: [header, ...ahead] },
    { kind: "sync", file: segment.store },
  ];
}

/** Creates the index file, with room for the slots of a whole segment; those in use are written. */
export function createIndex(segment: Segment, options: LogOptions): FlowOperation[] {
  segment.indexFileBytes = Math.max(options.indexEntriesMax, segment.count) * INDEX_SLOT_BYTES;
  return [{ kind: "create", file: segment.indexName }, ...writeIndex(segment)];
}

/** Writes the whole index file, every byte of it, because it will be mapped. */
export function writeIndex(segment: Segment): FlowOperation[] {
  const used = segment.index.used.slice();
  const parts = [used, ...zeros(segment.indexFileBytes - used.length)];
  return [
    { kind: "write-at", file: segment.indexName, position: START, parts },
    { kind: "sync", file: segment.indexName },
  ];
}

/**
 * Runs `writing`, which writes the index file. On a full disk the file is removed instead, and the
 * index stays in memory until there is room (saveIndexes).
 */
export function* ifRoomForIndex(segment: Segment, writing: Flow<unknown>): Flow<void> {
  try {
    yield* writing;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    yield* removeIndex(segment);
  }
}

/** Frees the space of the index file. The index stays in memory. */
export function* removeIndex(segment: Segment): Flow<void> {
  const file = segment.indexName;
  if (segment.index.mapped) {
    segment.index.moveOut();
    yield* perform({ kind: "unmap", file });
  }
  segment.indexFileBytes = 0;
  yield* attempt({ kind: "unlink", file });
}

/**
 * Creates the index files that had no room, for segments that end at or before `lastIndex`: nothing
 * truncates these.
 */
export function* saveIndexes(segments: readonly Segment[], lastIndex: LogIndex): Flow<void> {
  for (const segment of segments) {
    if (segment.hasIndexFile || segment.lastIndex > lastIndex) continue;
    segment.indexFileBytes = Math.max(segment.index.used.length, INDEX_SLOT_BYTES);
    const creation: FlowOperation = { kind: "create", file: segment.indexName };
    yield* ifRoomForIndex(segment, perform(creation, ...writeIndex(segment)));
    if (!segment.hasIndexFile) return;
  }
}

/**
 * Maps the active segment's index. If that fails, the index stays in memory, which costs only that
 * memory: the next opening rebuilds the file.
 */
export function* mapIndex(segment: Segment): Flow<void> {
  const length = segment.indexFileBytes;
  if (length === 0) return;
  const result = yield* attempt({ kind: "map", file: segment.indexName, length });
  if (result.kind === "failed") return;
  assert(result.kind === "mapped", "a map is answered with a view", result.kind);
  assert(result.view.length === length, "mapped view has another length", result.view.length);
  segment.index.moveInto(result.view);
}

/** Flushes and releases the mapped memory; the index continues in memory of its own. */
export function* sealIndex(segment: Segment): Flow<void> {
  const file = segment.indexName;
  if (!segment.hasIndexFile) return;
  if (!segment.index.mapped) {
    yield* perform(...writeIndex(segment));
    return;
  }
  segment.index.moveOut();
  yield* perform({ kind: "flush-map", file }, { kind: "sync", file }, { kind: "unmap", file });
}

/**
 * Seals the index of a segment that has just ended, while the log continues. On a full disk the
 * file is removed as in ifRoomForIndex, unless other work has taken it over meanwhile.
 */
export function* sealEndedIndex(segment: Segment, segments: Segments): Flow<void> {
  try {
    yield* sealIndex(segment);
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    // A removal deletes the file, and a truncation writes it again.
    if (!segments.has(segment) || segment === segments.active) return;
    // A released index is no longer in memory. A read rebuilds its file from the store.
    if (segment.hasIndexFile && !segment.isReleased) yield* removeIndex(segment);
  }
}

/**
 * Removes what exists of both files and of `others`, whose creation was interrupted; returns when
 * that is durable.
 */
export function* removeUnfinished(segment: Segment, others: readonly string[] = []): Flow<void> {
  const [listed] = yield* perform({ kind: "list" });
  const names = listed?.kind === "listed" ? listed.files : [];
  const ours = [segment.store, segment.indexName, ...others];
  const made = names.filter((file) => ours.includes(file));
  yield* perform(...made.map((file): FlowOperation => ({ kind: "unlink", file })));
  yield* perform({ kind: "sync-dir" });
}

/**
 * The segment will be written to again: makes sure that no seal describes it, not even after a
 * crash.
 */
export function* breakSeal(segment: Segment): Flow<void> {
  if (!segment.isSealed) return;
  yield* perform({ kind: "unlink", file: segment.seal });
  yield* perform({ kind: "sync-dir" });
  segment.isSealed = false;
  segment.freshSeal = null;
}

/** Removes a whole segment, and returns when that is durable. */
export function* dropFiles(segment: Segment): Flow<void> {
  const mapped = segment.index.mapped;
  if (mapped) segment.index.moveOut();
  const unmap: FlowOperation[] = mapped ? [{ kind: "unmap", file: segment.indexName }] : [];
  const { indexName, hasIndexFile } = segment;
  const unindex: FlowOperation[] = hasIndexFile ? [{ kind: "unlink", file: indexName }] : [];
  const unseal: FlowOperation[] = segment.isSealed ? [{ kind: "unlink", file: segment.seal }] : [];
  // The topic file is only a cache and may have been deleted, so this may fail.
  if (segment.hasTopicFile) yield* attempt({ kind: "unlink", file: segment.topicName });
  yield* perform(...unmap, ...unseal, ...unindex, { kind: "unlink", file: segment.store });
  yield* perform({ kind: "sync-dir" });
}

/**
 * The header of a sealed segment's store, or why it is not the sealed one. Opening does not read
 * the stores of segments in the catalogue, so every reader of such a store must check it first.
 */
export function* readSealedHeader(
  segment: Segment,
  identity: Identity,
): Flow<SegmentHeader | string> {
  const decoded = decodeSegmentHeader(yield* readAt(segment.store, 0, SEGMENT_HEADER_BYTES));
  if (decoded.kind !== "header") return "segment header cannot be read";
  const { header } = decoded;
  const misplaced = misplacedHeader(header, identity, segment.baseIndex);
  if (misplaced !== null) return misplaced;
  if (!isSamePoint(header.before, segment.before))
    return "segment header differs from the sealed one";
  segment.isUnread = false;
  return header;
}
