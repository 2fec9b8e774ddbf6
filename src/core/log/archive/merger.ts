// Frees the space of records that are trimmed, deleted, or replaced by a later one with their key.
// A pass deletes the archive files with nothing live, and copies the live frames of those that
// merge-plan.ts chooses. It also copies cold files to pack them (../packs/pack-plan.ts). The newest
// durable checkpoint says what is live, so the state after a restart never asks for a record that is gone.

import { assert } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import { type LogIndex, NO_INDEX, type PartitionId } from "../../base/ids.ts";
import { bodyOf, type Entry, type EntryHead } from "../../entries/entry.ts";
import { onlyEntries } from "../../entries/joining/joined-batch.ts";
import type { Sees } from "../context.ts";
import { isFull } from "../disk-space.ts";
import { DiskError, type Flow } from "../flow.ts";
import { checkpointFile } from "../format/file-names.ts";
import { compactedFrame, decodeFrame, FRAME_LIMITS } from "../format/frame.ts";
import type { Headroom } from "../headroom.ts";
import { type Pace, workOfFrame, workOfRecords } from "../pace.ts";
import { keepingCompressed } from "../packs/kept-compression.ts";
import { PackPlan } from "../packs/pack-plan.ts";
import type { LogEvent } from "../protocol.ts";
import { readCheckpoint } from "../recovery/checkpoint-files.ts";
import type { Segment } from "../segment.ts";
import type { MergeView } from "../view.ts";
import { type AdoptionParts, adoptFirst } from "./adoption.ts";
import { bytesOf, unpackedBytesOf } from "./archive.ts";
import { FileDropped, Unreadable } from "./file-reader.ts";
import { type FileWriter, removeFiles } from "./file-writer.ts";
import { type FrameCounts, proveCopied, proveDead, type RemovalReason } from "./invariants.ts";
import type { ArchiveFile } from "./manifest.ts";
import { planMerges, planUrgentMerges, type Usage, untouched } from "./merge-plan.ts";
import { readRows } from "./reads.ts";
import { isLive } from "./runs.ts";
import {
  type CompactionMark,
  FROM_ZERO,
  type StartOf,
  type Starts,
  withMarks,
  withRemovals,
} from "./summary.ts";
import { type ArchivedExtent, CLOCKS, PACKED_FILE_BYTES_MAX, tableBytesOf } from "./table.ts";

interface MergerParts extends AdoptionParts, Sees<"checkpoints"> {
  readonly headroom: Headroom;
}

export type MergerEvent = Extract<LogEvent, { kind: "adopt" | "merge" | "free" | "compacted" }>;
type Request = Extract<LogEvent, { kind: "merge" }>;

/** What is live in a file. */
interface Measure {
  readonly liveBytes: number;
  readonly hasDead: boolean;
  readonly isExpiring: boolean;
  readonly hasReplaced: boolean;
}

export class Merger implements MergeView {
  readonly #parts: MergerParts;
  readonly #packPlan: PackPlan;
  #running = 0;
  #starts: Starts | null = null;
  #fault: Fault | null = null;
  passes = 0;
  /** The last pass has removed all replaced records up to this entry. */
  compactedTo = NO_INDEX;
  hasMoreToPack = false;
  hasMoreToFree = false;
  /** The checkpoint of the last pass, if that has done all it planned; else 0. */
  mergedAt = NO_INDEX;

  constructor(parts: MergerParts) {
    this.#parts = parts;
    this.#packPlan = new PackPlan(
      parts.archive.reader,
      parts.pace,
      parts.options.sizes?.packPassBytes,
    );
  }

  get firstSegment(): Segment {
    return this.#parts.segments.first;
  }

  get activeSegment(): Segment {
    return this.#parts.segments.active;
  }

  get generation(): number {
    return this.#parts.archive.generation;
  }

  get deadSince(): number {
    const { files } = this.#parts.archive;
    return files.reduce((since, { deadSince = since }) => Math.min(since, deadSince), Infinity);
  }

  get packsDueAt(): number {
    return this.#packPlan.dueAt;
  }

  get isRunning(): boolean {
    return this.#running > 0;
  }

  takeFault(): Fault | null {
    const fault = this.#fault;
    this.#fault = null;
    return fault;
  }

  /** False if the disk is full or something cannot be read. A later pass tries again. */
  *#ifPossible<Result>(flow: Flow<Result>): Flow<Result | false> {
    try {
      return yield* flow;
    } catch (thrown) {
      if (!isFull(thrown) && !(thrown instanceof Unreadable)) throw thrown;
      const isOvertaken = this.#parts.archive.isFrozen || thrown instanceof FileDropped;
      if (!isOvertaken) this.#fault = (thrown as DiskError).fault;
      return false;
    }
  }

  step(event: MergerEvent): void {
    this.#parts.runner.start(this.#run(event), this.#parts.failed);
  }

  *#run(event: MergerEvent): Flow<void> {
    this.#running++;
    if (event.kind === "adopt") yield* this.adopt(event.upTo, event.trimIndex);
    else if (event.kind === "merge") yield* this.#pass(event);
    else if (event.kind === "free") yield* this.#dropDead(event);
    else yield* this.#ifPossible(this.#parts.archive.locked(() => this.#mark(event)));
    this.#running--;
  }

  /** Adopts the segments that end at or before `upTo`, as far as it can. */
  *adopt(upTo: LogIndex, trimIndex = NO_INDEX): Flow<void> {
    const { archive, segments } = this.#parts;
    if ((segments.endOfFirst?.index ?? Infinity) > upTo) return;
    const starts = yield* this.newestStarts();
    if (starts === null) return;
    const adopt = () => this.#ifPossible(adoptFirst(this.#parts, upTo, starts, trimIndex));
    while (yield* archive.preparing.around(adopt));
  }

  /** Null if the checkpoint cannot be read, as when a newer one has just replaced it. */
  *newestStarts(): Flow<Starts | null> {
    const { checkpoints, options } = this.#parts;
    const at = checkpoints.newestIndex;
    if (at === NO_INDEX || this.#starts?.at === at) return this.#starts;
    try {
      const checkpoint = yield* readCheckpoint(checkpointFile(at), options);
      if (checkpoint === null) return null;
      this.#starts = { at, startOf: options.startsIn?.(checkpoint.state) ?? FROM_ZERO };
      return this.#starts;
    } catch (thrown) {
      if (thrown instanceof DiskError) return null;
      throw thrown;
    }
  }

  *#mark({ marks, generation }: Extract<LogEvent, { kind: "compacted" }>): Flow<boolean> {
    const { archive } = this.#parts;
    if (generation !== archive.generation || archive.isFrozen) return false;
    yield* archive.commit({ summary: withMarks(archive.manifest.summary, marks) });
    return true;
  }

  *#pass(request: Request): Flow<void> {
    const { archive, options, headroom } = this.#parts;
    this.compactedTo = NO_INDEX;
    this.mergedAt = NO_INDEX;
    this.hasMoreToPack = false;
    this.hasMoreToFree = false;
    const starts = yield* this.newestStarts();
    if (starts === null || archive.isFrozen) return;
    const { index: end } = this.#parts.bounds.start;
    const measures = yield* this.#dropDead(starts, request);
    yield* this.#ifPossible(archive.locked(() => this.#noteDead(measures, request)));
    const loose = yield* this.#dueForPacks(measures, request);
    const usages = archive.files.map((file) =>
      this.#usageOf(file, measures.get(file.id), loose.has(file.id), request),
    );
    const bytesMax = Math.min(options.segmentBytesMax, copyBytesMaxOf(headroom));
    const { groups, isWhole } = request.isUrgent
      ? planUrgentMerges(usages, bytesMax, this.#parts.options.sizes?.urgentPassBytes)
      : { groups: planMerges(usages, bytesMax), isWhole: true };
    let isClean = isWhole && !this.#parts.bounds.lacksStart;
    isClean &&= archive.files.every(({ id }) => measures.has(id));
    let isDone = isClean;
    let hasMerged = false;
    const wasUsedUp = headroom.isUsedUp;
    for (const group of groups) {
      // The disk has become full, so an urgent pass takes over.
      if (!request.isUrgent && !wasUsedUp && headroom.isUsedUp) {
        isClean = isDone = false;
        break;
      }
      const merge = () => this.#ifPossible(this.#mergeWithRoom(group, starts, request));
      if (yield* archive.preparing.around(merge)) {
        hasMerged = true;
        continue;
      }
      isDone = false;
      if (group.some(({ file }) => measures.get(file.id)?.hasReplaced)) isClean = false;
    }
    yield* archive.saveTables();
    this.passes++;
    if (isClean) this.compactedTo = end;
    if (isDone) this.mergedAt = starts.at;
    this.hasMoreToFree = hasMerged && !isWhole;
    this.hasMoreToPack = isDone && this.packsDueAt <= request.time;
  }

  /** Deletes the files without live frames. Returns the measures of all that could be read. */
  *#dropDead(starts: Starts, request?: Request): Flow<ReadonlyMap<number, Measure>> {
    const { archive } = this.#parts;
    const measures = new Map<number, Measure>();
    const removals = new Map<number, RemovalReason>();
    // A state says nothing about the partitions that were created after it.
    for (const file of archive.files.filter(({ last }) => last.index <= starts.at)) {
      if (archive.isFrozen) break;
      const measure = yield* this.#ifPossible(this.#measure(file, starts.startOf, request));
      if (measure === false) continue;
      if (measure.liveBytes === 0) {
        const removal = yield* this.#ifPossible(proveDead(archive.reader, file, starts));
        if (removal === false) continue;
        removals.set(file.id, removal);
      }
      measures.set(file.id, measure);
    }
    yield* archive.locked(function* () {
      const dead = archive.files.filter(({ id }) => removals.has(id));
      if (dead.length === 0) return;
      yield* archive.drop(dead, withRemovals(archive.manifest.summary, starts), [
        ...removals.values(),
      ]);
    });
    return measures;
  }

  *#measure(file: ArchiveFile, startOf: StartOf, request?: Request): Flow<Measure> {
    const { reader } = this.#parts.archive;
    const found = { liveBytes: 0, hasDead: false, isExpiring: true, hasReplaced: false };
    const controls: ArchivedExtent[] = [];
    for (const extent of yield* reader.extents(file)) {
      const { id, offset, endOffset, bytes } = extent;
      if (id >= CLOCKS) {
        controls.push(extent);
        continue;
      }
      const start = startOf(id) ?? endOffset;
      let deadBytes = start >= endOffset ? bytes : 0;
      if (start > offset && start < endOffset) {
        const first = yield* reader.firstRow(file, extent, (row) => row.endOffset > start);
        deadBytes = first.found?.bytesBefore ?? 0;
      }
      found.liveBytes += bytes - deadBytes;
      found.hasDead ||= deadBytes > 0;
      found.isExpiring &&= deadBytes > 0;
      found.hasReplaced ||= request?.compaction?.mayShorten(id, offset, endOffset) === true;
    }
    found.isExpiring &&= found.liveBytes > 0;
    // A damaged file cannot be copied, and is not worth a repair once its records are gone.
    const hasRecords = found.liveBytes > 0;
    for (const extent of this.#isDamaged(file) ? [] : controls) {
      const isLittle = hasRecords && extent.bytes < file.bytes / 8;
      found.liveBytes += isLittle
        ? extent.bytes
        : yield* this.#neededBytes(file, extent, startOf, request);
    }
    return found;
  }

  /** The table does not say which control entries are still needed, so they are read. */
  *#neededBytes(
    file: ArchiveFile,
    extent: ArchivedExtent,
    startOf: StartOf,
    request?: Request,
  ): Flow<number> {
    const { archive, options, pace } = this.#parts;
    const limits = { lastIndex: file.last.index, bytesMax: archive.runBytes };
    const rows = archive.reader.rows(file, extent);
    let bytes = 0;
    for (let nth = 0; nth < rows.count;) {
      const entries = yield* readRows(archive, { file, rows, nth }, limits, options.sizes);
      for (const entry of onlyEntries(entries)) {
        if (isNeeded(entry, startOf, request)) bytes += entry.frame.length;
        if (pace.spend(workOfFrame(entry))) yield* pace.rest();
      }
      nth += entries.length;
    }
    return bytes;
  }

  /** Throws if it is interrupted. */
  *#readAll(
    file: ArchiveFile,
    isWanted: (head: EntryHead) => boolean,
    take: (entries: readonly Entry[]) => Flow<unknown>,
    pace: Pace,
  ): Flow<void> {
    const { archive } = this.#parts;
    let through = NO_INDEX;
    for (const run of yield* archive.reader.runs(file)) {
      while (through < run.lastIndex) {
        if (archive.isFrozen) throw new Unreadable({ code: "not-serving", state: "stopping" });
        const read = yield* archive.reader.readRun(
          file,
          run,
          { after: through, isWanted, isNeeded: () => true },
          Infinity,
          pace,
        );
        through = read.through;
        yield* take(read.entries);
      }
    }
  }

  /** The manifest records since when files have dead records, so that restarts do not delay them. */
  *#noteDead(measures: ReadonlyMap<number, Measure>, { time }: Request): Flow<boolean> {
    const { archive } = this.#parts;
    const isNew = ({ id, deadSince }: ArchiveFile) =>
      measures.get(id)?.hasDead && (deadSince ?? Infinity) > time;
    if (!archive.files.some(isNew)) return false;
    yield* archive.commit({
      files: archive.files.map((file) => (isNew(file) ? { ...file, deadSince: time } : file)),
    });
    return true;
  }

  /** The ids of the files that are copied to pack them. One that is expiring goes soon enough. */
  *#dueForPacks(
    measures: ReadonlyMap<number, Measure>,
    { time, packs }: Request,
  ): Flow<ReadonlySet<number>> {
    const { archive } = this.#parts;
    const packer = archive.packer();
    if (packer === null || packs === undefined) return new Set();
    const files = archive.files.filter(
      (file) => measures.get(file.id)?.isExpiring === false && !this.#isDamaged(file),
    );
    return yield* this.#packPlan.choose(files.filter(mayHavePacks), packer, time, packs);
  }

  #isDamaged({ id }: ArchiveFile): boolean {
    return this.#parts.archive.reader.damage.some(({ file }) => file.id === id);
  }

  #usageOf(
    file: ArchiveFile,
    measure: Measure | undefined,
    needsPacks: boolean,
    { time, deadMsMax }: Request,
  ): Usage {
    if (measure === undefined) return untouched(file);
    const { liveBytes, hasDead, isExpiring, hasReplaced } = measure;
    const isDue = needsPacks || hasReplaced || time - (file.deadSince ?? Infinity) >= deadMsMax;
    const onlyNeedsPacks = needsPacks && !hasReplaced && !hasDead;
    const isApart = this.#isDamaged(file);
    return { file, liveBytes, hasDead, isDue, onlyNeedsPacks, isExpiring, isApart };
  }

  /**
   * A copy that cannot fit is not begun, because appends would wait while it fills the disk. One that
   * fits into the reserve may use it if it frees much more than it needs, or if clients wait for it.
   */
  *#mergeWithRoom(group: readonly Usage[], starts: Starts, request: Request): Flow<boolean> {
    const { archive, space, headroom } = this.#parts;
    const files = group.map(({ file }) => file);
    const liveBytes = group.reduce((sum, usage) => sum + usage.liveBytes, 0);
    const tableBytes = files.reduce((sum, file) => sum + tableBytesOf(file), 0);
    const isGentle = request.isUrgent !== true && group.every((usage) => usage.onlyNeedsPacks);
    const pace = isGentle ? this.#parts.pace.gentle : this.#parts.pace;
    const merge = () => headroom.copying(this.#merge(files, starts, request, pace));
    const fits = liveBytes + tableBytes <= (yield* headroom.measure());
    // Records wait for a whole reserve. After an absence, readers wait for compaction.
    const isAwaited =
      space.lacksReserve || (request.compaction !== undefined && archive.absence !== undefined);
    const mayUseReserve = isAwaited || 2 * liveBytes < unpackedBytesOf(files);
    if (mayUseReserve && liveBytes <= space.reserve.bytes) return yield* space.withReserve(merge);
    // Compaction may leave much less than is live.
    if (fits || request.compaction !== undefined) return yield* merge();
    throw new DiskError({ code: "disk-full" }, true);
  }

  /** Replaces neighbouring files with one copy; false if something has changed meanwhile. */
  *#merge(
    old: readonly ArchiveFile[],
    starts: Starts,
    request: Request,
    pace: Pace,
  ): Flow<boolean> {
    const { archive } = this.#parts;
    const [after = 0, last = 0] = [old[0]?.after, old.at(-1)?.last.index];
    const isValid = () => {
      const repairEnd = archive.repairEnd ?? 0;
      if (archive.isFrozen || (repairEnd > after && repairEnd < last)) return false;
      return request.generation === archive.generation && old.every(({ id }) => archive.has(id));
    };
    assert(archive.preparing.isTaken, "a merge holds the lock `preparing`");
    if (!isValid()) return false;
    const usual = old.every(mayHavePacks) ? archive.packer() : null;
    const packer =
      usual && archive.packer(yield* keepingCompressed(archive.reader, old, usual.compressionOf));
    // Scale runs with the cache, because a run takes several times its size in memory.
    const runBytesMax = this.#parts.options.cacheBytesMax / 8;
    const writer = yield* archive.newWriter({ pace, packer, runBytesMax });
    let isUsed = false;
    try {
      const { marks, removed } = yield* this.#copy(old, writer, starts.startOf, request, pace);
      const packed = packer && request.packs && { codecIndex: request.packs.codecIndex };
      const copy = (yield* writer.finish()).map((file) => ({ ...file, ...packed }));
      const removal = yield* proveCopied(archive.reader, old, writer, starts, removed);
      yield* archive.locked(function* () {
        if (!isValid()) return;
        const first = archive.files.findIndex(({ id }) => id === old[0]?.id);
        const files = archive.files.toSpliced(first, old.length, ...copy);
        const summary = withMarks(withRemovals(archive.manifest.summary, starts), marks);
        yield* archive.commit({ files, summary }, [removal]);
        archive.freedBytes += Math.max(0, bytesOf(old) - bytesOf(copy));
        archive.copiedBytes += bytesOf(copy);
        isUsed = true;
      });
    } catch (thrown) {
      // After any other failure the manifest may list the copy.
      if (isFull(thrown) || thrown instanceof Unreadable) yield* removeFiles([writer]);
      throw thrown;
    }
    if (!isUsed) yield* removeFiles([writer]);
    return isUsed;
  }

  /** Returns where tombstones may have been removed, and how many frames compaction has removed. */
  *#copy(
    files: readonly ArchiveFile[],
    writer: FileWriter,
    startOf: StartOf,
    request: Request,
    pace: Pace,
  ): Flow<{ readonly marks: CompactionMark[]; readonly removed: FrameCounts }> {
    const marks = new Map<PartitionId, CompactionMark>();
    const removed = new Map<PartitionId, number>();
    const isWanted = (head: EntryHead) => isNeeded(head, startOf, request);
    function* write(entries: readonly Entry[]): Flow<void> {
      const kept: Entry[] = [];
      for (const entry of entries) {
        const remains = compacted(entry, request, marks, removed);
        if (remains !== null) kept.push(remains);
        if (isFiltered(entry, request) && pace.spend(workOfRecords(entry))) yield* pace.rest();
      }
      yield* writer.add(kept);
    }
    for (const file of files) yield* this.#readAll(file, isWanted, write, pace);
    return { marks: [...marks.values()], removed };
  }
}

/** Files are joined only up to the size of a segment, which is less. */
export function mayHavePacks({ bytes, packedBytes }: ArchiveFile): boolean {
  return packedBytes !== undefined || bytes <= PACKED_FILE_BYTES_MAX;
}

/** The headroom holds a copy of the largest file. A join may also take half of what is spare. */
function copyBytesMaxOf({ figures }: Headroom): number {
  if (figures === null) return Number.POSITIVE_INFINITY;
  return figures.largestBytes + Math.max(0, figures.spareBytes / 2);
}

/** Replaced fences and the changes of deleted topics stay this long, for a restore to their time. */
export const OBSOLETE_MS: number = 7 * 24 * 3_600_000;

function isNeeded(head: EntryHead, startOf: StartOf, request?: Request): boolean {
  const isOld = request !== undefined && request.time - head.timestamp >= OBSOLETE_MS;
  return isLive(head, startOf) && !(isOld && startOf.isObsolete?.(head) === true);
}

/** Whether compaction looks at the records of the entry. */
function isFiltered({ partition }: Entry, { compaction }: Request): boolean {
  return partition !== undefined && compaction?.has?.(partition.id) === true;
}

/** What compaction leaves of an entry; null if nothing. */
function compacted(
  entry: Entry,
  { compaction, deletionsBefore }: Request,
  marks: Map<PartitionId, CompactionMark>,
  removed: Map<PartitionId, number>,
): Entry | null {
  if (compaction === undefined || entry.partition === undefined) return entry;
  const remains = compaction.remainsOf(entry, bodyOf(entry));
  if (remains === "all") return entry;
  const { id } = entry.partition;
  if (entry.index < (deletionsBefore?.get(id) ?? 0))
    marks.set(id, { id, cleanTo: NO_INDEX, purgedTo: entry.index });
  if (remains === "none") {
    removed.set(id, (removed.get(id) ?? 0) + 1);
    return null;
  }
  const decoded = decodeFrame(compactedFrame(entry.frame, 0, remains), 0, FRAME_LIMITS);
  assert(decoded.kind === "entry", "a compacted frame is a frame", decoded.kind);
  return decoded.entry;
}
