// Recovers the segments of a directory: reads and verifies every store, checks that the segments
// follow each other, cuts a torn write, writes again what a crash may have left unsynced, and
// rebuilds the indexes. Nothing is changed before everything has been checked.
//
// Several things prove that entries were durable, so that a shorter log is damaged: later markers
// (store-scan.ts), the existence of the next segment, the hard state's durable index, the
// clean-stop mark, and the checkpoint.

import { equalBytes, zeros } from "../../base/encoding/bytes.ts";
import type { Damage } from "../../base/faults.ts";
import type { LogIndex, Offset, Position } from "../../base/ids.ts";
import {
  brokenLink,
  type EntryHead,
  FRAME_HEADER_BYTES,
  isSamePoint,
  LOG_START,
  type LogPoint,
  type TermRun,
} from "../../entries/entry.ts";
import { isFull } from "../disk-space.ts";
import { attempt, type Flow, type FlowOperation, perform, readAt, sizesOf } from "../flow.ts";
import { type FoundCatalogue, NO_CATALOGUE, readSeals, type Seals } from "../format/catalogue.ts";
import {
  baseOfStore,
  checkpointFile,
  HARD_STATE_FILE,
  indexFile,
  sealFile,
  storeFile,
  topicFile,
} from "../format/file-names.ts";
import { decodeHead, FRAME_LIMITS, paddedLength } from "../format/frame.ts";
import { type HardStateSlot, type SlotNumber, writeSlots } from "../format/hard-state.ts";
import { INDEX_SLOT_BYTES } from "../format/index-file.ts";
import type { CleanStop } from "../format/manifest.ts";
import { isSealable, type Seal, writeSeal } from "../format/seal.ts";
import {
  decodeSegmentHeader,
  misplacedHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from "../format/segment-header.ts";
import type { Identity, IncompleteLog, LogOptions } from "../protocol.ts";
import { CORRUPT_ENTRIES_MAX, type CorruptEntry } from "../repair/corrupt-entries.ts";
import { advanced, knownTrim, mayDrop, NO_TOPICS, type Trimmed } from "../retention/trimmed.ts";
import { Segment } from "../segment.ts";
import { createIndex, ifRoomForIndex, mapIndex, writeIndex } from "../segment-files.ts";
import { TermRuns } from "../term-runs.ts";
import { type FoundCheckpoints, pointOf, unreadable } from "./checkpoint-files.ts";
import { damaged, type FileNames, lostEnd, newerFormat, Refused } from "./refusal.ts";
import {
  isZeroFrom,
  READS_DIFFERENTLY,
  SCAN_CHUNK_BYTES,
  StoreScan,
  type WholeBytes,
  wholeFrames,
} from "./store-scan.ts";

/** The rest of the directory, against which the stores are checked. */
export interface RecoveryFacts {
  readonly options: LogOptions;
  readonly identity: Identity;
  readonly cleanStop: CleanStop | null;
  readonly state: HardStateSlot;
  /** The slot from which the hard state was read. */
  readonly slot: SlotNumber;
  readonly checkpoints: FoundCheckpoints;
  readonly catalogue: FoundCatalogue;
  readonly files: FileNames;
  /** The archive has the records up to here. */
  readonly archiveEnd?: LogPoint;
  /**
   * Entries up to here were durable. If one of them has a wrong body, it is a corrupt entry, and
   * not the end of the log. Absent: no entry is known to have been durable.
   */
  readonly durableThrough?: LogIndex;
  /**
   * The log is opened from this segment on, because files before it are lost; absent: all of it.
   */
  readonly beginsWith?: LogIndex;
}

export interface RecoveredSegments {
  /** The log position before the first entry; the first segment may begin a little earlier. */
  readonly start: LogPoint;
  readonly segments: readonly Segment[];
  readonly end: LogPoint;
  readonly termRuns: TermRuns;
  readonly tail: readonly EntryHead[];
  readonly corruptEntries: readonly CorruptEntry[];
  readonly tornBytes: number;
  /** The catalogue, if it is valid; without an end if it is not, or if it is missing. */
  readonly catalogue: FoundCatalogue;
  /** Why entries before `start` are missing although they are not trimmed; null if none are. */
  readonly missing: Damage | null;
}

interface Recovered {
  readonly segment: Segment;
  /** The log position after its last entry. */
  readonly point: LogPoint;
  readonly hardSequence: number;
  /** Null if the store was not scanned, because its seal says what it contains. */
  readonly scan: StoreScan | null;
}

/** The result of reading the segments, before anything is changed. */
interface ReadSegments extends Omit<RecoveredSegments, "segments" | "tornBytes"> {
  readonly chain: readonly Recovered[];
  readonly last: Recovered;
  readonly scan: StoreScan;
  /** Segments after the log's end. */
  readonly dropped: readonly LogIndex[];
  /** The corrupt entries with those that are trimmed. */
  readonly allCorrupt: readonly CorruptEntry[];
}

/** Reads and checks everything, and refuses what `recoverSegments` refuses. Changes nothing. */
export function* readSegments(facts: RecoveryFacts): Flow<ReadSegments> {
  const bases = [...facts.files].map(baseOfStore).filter((base) => base !== null);
  bases.sort((a, b) => a - b);
  const { beginsWith = 0 } = facts;
  const kept = bases.filter((base) => {
    return base >= beginsWith && (base === bases[0] || isKept(facts.state, base));
  });
  const start = yield* findStart(facts, kept);
  const termRuns = new TermRuns();
  const tail: EntryHead[] = [];
  const newestIndex = facts.checkpoints.newest?.at.index ?? 0;
  const visit = (entry: EntryHead) => {
    if (entry.index === start.index + 1) checkBase(start, entry);
    if (entry.index > start.index) termRuns.append(entry);
    if (entry.index > newestIndex) tail.push(entry);
  };
  const found: CorruptEntry[] = [];
  const trusted = trustedCatalogue(facts, kept);
  const { seals: known } = trusted;
  const chain = yield* readChain(facts, kept, start, {
    visit,
    termRuns,
    corruptEntries: found,
    known,
  });
  const last = chain.at(-1);
  const scan = last?.scan ?? null;
  if (last === undefined || scan === null) {
    const first = ((facts.archiveEnd?.index ?? 0) + 1) as LogIndex;
    throw damaged(storeFile(first), 0, "the first segment is missing");
  }
  checkEvidence(facts, last, chain, start, termRuns);
  const corruptEntries = found.filter(({ head }) => head.index > start.index);
  yield* checkCorrupt(facts, corruptEntries, tail);
  const { baseIndex } = last.segment;
  const dropped = bases.filter((base) => base > baseIndex);
  const missing = yield* findMissing(facts, chain[0]?.segment ?? last.segment, tail);
  // Refilled segments will have seals of their own.
  const catalogue = known.has(baseIndex) || missing !== null ? NO_CATALOGUE : trusted;
  const rest = { chain, last, scan, dropped, catalogue, missing, allCorrupt: found };
  return { start, end: last.point, termRuns, tail, corruptEntries, ...rest };
}

/**
 * Whether a recorded truncation keeps the segment that begins at `base`. One that begins exactly
 * there stays and is emptied; but not after a loss, when its content is unknown.
 */
function isKept({ truncateFrom, hardState }: HardStateSlot, base: LogIndex): boolean {
  if (truncateFrom === null || base < truncateFrom) return true;
  return base === truncateFrom && hardState.loss === undefined;
}

export function* recoverSegments(facts: RecoveryFacts): Flow<RecoveredSegments> {
  const { start, end, termRuns, tail, corruptEntries, catalogue, missing, ...read } =
    yield* readSegments(facts);
  const { chain, last, scan, dropped } = read;
  // After a failed sync, the record of the truncation may be readable and yet not be durable. If a
  // power cut then removed it, the entries that are cut now would look lost.
  if (facts.state.truncateFrom !== null) yield* perform(...writeSlots(facts.state, [facts.slot]));
  yield* removeStores(facts, dropped);
  // A process that died during the truncation may have removed files without syncing the directory.
  // A power cut must not bring them back once the record is cleared. `removeStores` syncs it, too.
  if (facts.state.truncateFrom !== null && dropped.length === 0) {
    yield* perform({ kind: "sync-dir" });
  }
  // A trimmed entry needs no repair, but its wrong body must not be taken for a misread.
  const tornBytes = yield* repairTail(facts, last.segment, scan, read.allCorrupt);
  for (const recovered of chain.slice(0, -1)) {
    if (recovered.scan === null) continue;
    yield* checkIndex(facts, recovered.segment);
    if (corruptEntries.some(({ segment }) => segment === recovered.segment)) {
      yield* removeSeal(facts, recovered.segment);
    } else yield* sealAgain(facts, recovered);
  }
  yield* removeSeal(facts, last.segment);
  yield* rewriteActiveIndex(facts, last.segment);
  const segments = chain.map(({ segment }) => segment);
  return { start, segments, end, termRuns, tail, corruptEntries, tornBytes, catalogue, missing };
}

/**
 * Whether an entry with a wrong body may stay as a corrupt entry: it was durable, and is not needed
 * before it is restored. Otherwise the log ends there.
 */
function mayBeCorrupt(
  facts: RecoveryFacts,
  { index, kind }: EntryHead,
  corruptEntries: number,
): boolean {
  const { durableThrough = 0, checkpoints, options } = facts;
  if (index > durableThrough || corruptEntries >= CORRUPT_ENTRIES_MAX) return false;
  if (index <= (checkpoints.newest?.at.index ?? 0)) return true;
  return kind === "records" && options.replaysRecords !== true;
}

/**
 * Corrupt entries must still be corrupt when they are read again, and the host must accept them.
 */
function* checkCorrupt(
  { options, identity, checkpoints }: RecoveryFacts,
  corruptEntries: readonly CorruptEntry[],
  tail: readonly EntryHead[],
): Flow<void> {
  const left = { identity, checkpoint: checkpoints.newest, tail, lacks: "bodies" } as const;
  for (const { head, segment, position } of corruptEntries) {
    const bytes = yield* readAt(segment.store, position, FRAME_HEADER_BYTES + head.bodyLength);
    const { store } = segment;
    if (wholeFrames(bytes).length > 0)
      throw damaged(store, position, READS_DIFFERENTLY, head.index);
    const what = `the body of entry ${head.index} does not match its checksum`;
    if (options.mayRepair?.(left) !== true) throw lostEnd(store, position, what, head.index);
  }
}

/**
 * Where the log begins: before its very first entry, or at the first checkpoint that the oldest
 * segment allows. A log without its beginning and without such a checkpoint is damaged. But the
 * first checkpoint may not be the one with which the log began, because a disk can lose a rename
 * that it had confirmed. If the cluster still has records before it, the log begins with its first
 * segment.
 */
function* findStart(facts: RecoveryFacts, kept: readonly LogIndex[]): Flow<LogPoint> {
  const first = kept[0] ?? 1;
  if (first === 1) return LOG_START;
  const { indexes, skipped } = facts.checkpoints;
  // Behind an archive, any later checkpoint will do.
  if (facts.archiveEnd?.index === first - 1 && (indexes.at(-1) ?? 0) >= first - 1)
    return facts.archiveEnd;
  const base = indexes.find((index) => index >= first - 1);
  const point = base === undefined ? null : yield* pointOf(base);
  if (point !== null) {
    if (mayBeginAt(facts, point)) return point;
    const header = yield* readHeader(facts, first as LogIndex);
    if (header !== null) return header.before;
    // A segment in the catalogue is not read again, so nothing else would notice this.
    throw lostEnd(storeFile(first as LogIndex), 0, "segment header is missing", first as LogIndex);
  }
  // A checkpoint that cannot be read may be where the log begins: to begin at a later one would
  // lose records that are not trimmed.
  const unread =
    base === undefined
      ? skipped.findLast(({ index }) => index !== null && index >= first - 1)
      : unreadable(base);
  if (unread !== undefined) throw new Refused({ kind: "damaged", damage: unread });
  const what = "entries before it are missing, and no checkpoint covers them";
  throw damaged(storeFile(first as LogIndex), 0, what, 1 as LogIndex);
}

/** Whether everything before `point` is trimmed, as far as the newest checkpoint knows. */
function mayBeginAt(facts: RecoveryFacts, point: LogPoint): boolean {
  const { newest } = facts.checkpoints;
  return newest === null || mayDrop(knownTrim(facts.options, newest.state, facts.state), point);
}

/**
 * What is missing before the first segment. Its header says whether a snapshot has replaced the
 * log.
 *
 * An entry after the newest checkpoint that trims the missing records proves nothing while peers
 * can refill them: it may not be committed, and may still be truncated. Once it is committed, the
 * refill ends.
 */
function* findMissing(
  facts: RecoveryFacts,
  { before, baseIndex }: Segment,
  tail: readonly EntryHead[],
): Flow<Damage | null> {
  const { options, identity, checkpoints, state } = facts;
  const known = knownTrim(options, checkpoints.newest?.state ?? null, state);
  const damage = missingBefore(facts, before, known);
  if (damage === null || (yield* readHeader(facts, baseIndex))?.isStart === true) return null;
  const left = { identity, checkpoint: checkpoints.newest, tail, lacks: "start" } as const;
  const mayRepair = options.mayRepair?.(left) === true;
  // OLD DATA 0.1a: it removed files on a full disk before a checkpoint knew of the trim.
  if (mayRepair && state.founding !== null) return damage;
  const unproven = missingBefore(facts, before, latestTrim(options, left, known));
  if (unproven === null || mayRepair) return unproven;
  throw new Refused({ kind: "damaged", damage: unproven });
}

/** Adds the trims after the checkpoint to what is known. */
function latestTrim(options: LogOptions, left: IncompleteLog, known: Trimmed): Trimmed {
  const trims = left.tail.map(({ control }) => {
    return control?.kind === "trim" && control.partition === undefined ? control.startOffset : 0;
  });
  const offset = trims.reduce((one: number, other) => Math.max(one, other), 0) as Offset;
  return advanced(known, { offset, keptFrom: options.keptFromAfter?.(left) ?? NO_TOPICS });
}

function checkBase(start: LogPoint, entry: EntryHead): void {
  const broken = start.index === 0 ? null : brokenLink(start, entry);
  if (broken === null) return;
  throw damaged(
    checkpointFile(start.index),
    0,
    `it belongs to another log: ${broken}`,
    entry.index,
  );
}

interface Found {
  readonly visit: (entry: EntryHead) => void;
  readonly termRuns: TermRuns;
  readonly corruptEntries: CorruptEntry[];
  /** Seals that are trusted without a look at the store. */
  readonly known: Seals;
}

/**
 * Takes all kept segments in order: those in the catalogue without reading them, other sealed ones
 * by header and seal, and the rest by a scan. Each must continue the one before.
 */
function* readChain(
  facts: RecoveryFacts,
  kept: readonly LogIndex[],
  start: LogPoint,
  found: Found,
): Flow<Recovered[]> {
  const chain: Recovered[] = [];
  const { known } = found;
  const isApart = (base: LogIndex) => !known.has(base) && facts.files.has(sealFile(base));
  const apart = kept.slice(0, -1).filter(isApart);
  const seals = yield* readSeals(apart, facts.options.sizes);
  const sizes = yield* sizesOfFiles(facts, apart);
  for (const base of kept) {
    const sealed = known.get(base);
    const header =
      sealed === undefined
        ? yield* readHeader(facts, base)
        : { ...facts.identity, before: sealed.before };
    const previous = chain.at(-1);
    // A segment is created only when everything before it is durable.
    if (previous !== undefined) checkReaches(facts, previous, base);
    if (header === null) {
      // Created just before a crash: its header was not synced yet, so nothing was written after
      // it.
      if (previous !== undefined && base === kept.at(-1)) break;
      throw lostEnd(storeFile(base), 0, "segment header is missing", base);
    }
    if (previous !== undefined) checkJoin(previous, header, base);
    else if (header.before.index === start.index) checkStart(start, header, base);
    const seal = sealed ?? seals.get(base);
    if (seal !== undefined && (sealed === seal || isOfStore(facts, seal, header, sizes))) {
      chain.push(sealedSegment(facts, seal, sealed === seal));
      for (const run of runsAfter(seal, start.index)) found.termRuns.appendRun(run);
    } else chain.push(yield* scanSegment(facts, header, found));
  }
  // The last segment is always scanned. It has a seal if the one after it was just being created.
  const last = chain.at(-1);
  if (last === undefined || last.scan !== null) return chain;
  const header = { ...facts.identity, before: last.segment.before };
  const scanned = yield* scanSegment(facts, header, { ...found, visit: () => undefined });
  return [...chain.slice(0, -1), scanned];
}

function* scanSegment(
  facts: RecoveryFacts,
  header: SegmentHeader,
  { visit, corruptEntries }: Found,
): Flow<Recovered> {
  const segment = new Segment(header.before);
  const scan = new StoreScan({
    header,
    chunkBytes: facts.options.sizes?.scanChunkBytes,
    truncateFrom: facts.state.truncateFrom,
    mayBeCorrupt: (head) => mayBeCorrupt(facts, head, corruptEntries.length),
    visit: (entry, position, isCorrupt) => {
      segment.append(entry, position);
      if (isCorrupt) corruptEntries.push({ head: entry, segment, position });
      visit(entry);
    },
  });
  yield* runScan(segment.store, scan);
  checkVerdict(segment, scan);
  segment.end = scan.end;
  const sizes = yield* sizesOfFiles(facts, [segment.baseIndex]);
  segment.storeFileBytes = Math.max(sizes.get(segment.store) ?? 0, scan.end);
  segment.indexFileBytes = sizes.get(segment.indexName) ?? 0;
  segment.hasTopicFile = facts.files.has(segment.topicName);
  return { segment, point: scan.point, hardSequence: scan.hardSequence, scan };
}

function sealedSegment({ files }: RecoveryFacts, seal: Seal, isUnread: boolean): Recovered {
  const segment = new Segment(seal.before);
  segment.hasTopics = seal.hasTopics;
  segment.hasTopicFile = seal.hasTopics && files.has(segment.topicName);
  segment.release(seal.last.index - seal.before.index, seal.digest);
  segment.isSealed = true;
  segment.isUnread = isUnread;
  segment.end = seal.end;
  return { segment, point: seal.last, hardSequence: seal.hardSequence, scan: null };
}

/** The terms of entries after `index`; none for a segment that a trim was about to remove. */
function runsAfter({ runs, last }: Seal, index: LogIndex): TermRun[] {
  if (last.index <= index) return [];
  const first = (index + 1) as LogIndex;
  const kept = runs.filter((_, n) => (runs[n + 1]?.firstIndex ?? Number.MAX_SAFE_INTEGER) > first);
  return kept.map(({ term, firstIndex }) => {
    return { term, firstIndex: Math.max(firstIndex, first) as LogIndex };
  });
}

/** Seals a segment that had to be scanned, so that the next opening need not scan it. */
function* sealAgain(facts: RecoveryFacts, { segment, point, hardSequence }: Recovered): Flow<void> {
  yield* removeSeal(facts, segment);
  const seal = segment.sealAs(point, hardSequence);
  if (!isSealable(seal)) return;
  try {
    // The store may be a copy that was renamed just before the process died. A power failure must
    // not bring the old store back and keep this seal.
    yield* perform({ kind: "sync-dir" });
    yield* perform(...writeSeal(seal));
    segment.isSealed = true;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    yield* attempt({ kind: "unlink", file: segment.seal });
  }
}

function* removeSeal(facts: RecoveryFacts, segment: Segment): Flow<void> {
  if (facts.files.has(segment.seal)) yield* perform({ kind: "unlink", file: segment.seal });
}

/** Null for a store without a header and without any other content. */
function* readHeader(facts: RecoveryFacts, base: LogIndex): Flow<SegmentHeader | null> {
  const file = storeFile(base);
  const bytes = yield* readAt(file, 0, SEGMENT_HEADER_BYTES);
  const decoded = decodeSegmentHeader(bytes);
  if (decoded.kind === "newer") throw newerFormat(decoded.found);
  if (decoded.kind === "malformed") {
    if (yield* isBlank(file)) return null;
    const again = yield* readAt(file, 0, SEGMENT_HEADER_BYTES);
    if (!equalBytes(again, bytes)) throw damaged(file, 0, READS_DIFFERENTLY, base);
    const what = `segment header: ${decoded.what}`;
    throw lostEnd(file, 0, what, base);
  }
  const { header } = decoded;
  const misplaced = misplacedHeader(header, facts.identity, base);
  if (misplaced !== null) throw lostEnd(file, 0, misplaced, base);
  return header;
}

/** Whether only zeros follow the place of the header. */
function* isBlank(file: string): Flow<boolean> {
  for (let position = SEGMENT_HEADER_BYTES; ; position += SCAN_CHUNK_BYTES) {
    const bytes = yield* readAt(file, position, SCAN_CHUNK_BYTES);
    if (!isZeroFrom(bytes, 0)) return false;
    if (bytes.length < SCAN_CHUNK_BYTES) return true;
  }
}

function checkJoin(previous: Recovered, header: SegmentHeader, base: LogIndex): void {
  if (!isSamePoint(previous.point, header.before)) throw lostEnd(storeFile(base), 0, NO_JOIN, base);
}

function checkReaches(facts: RecoveryFacts, previous: Recovered, base: LogIndex): void {
  if (previous.point.index >= base - 1) return;
  throw endsEarly(facts, previous, `the next segment begins at ${base}`, (base - 1) as LogIndex);
}

/** `proof` says how it is known that the log had the entries up to `proven`. */
function endsEarly(
  { files, catalogue }: RecoveryFacts,
  { point, segment }: Recovered,
  proof: string,
  proven: LogIndex,
): Refused {
  const next = (point.index + 1) as LogIndex;
  const hadNext = files.has(indexFile(next)) || catalogue.seals.has(next);
  const missing = hadNext && next > segment.baseIndex ? `: ${storeFile(next)} is missing` : "";
  const what = `ends after entry ${point.index}, but ${proof}${missing}`;
  return lostEnd(segment.store, segment.end, what, next, proven);
}

function checkStart(point: LogPoint, header: SegmentHeader, base: LogIndex): void {
  if (!isSamePoint(point, header.before)) throw damaged(storeFile(base), 0, NO_JOIN, base);
}

const NO_JOIN = "does not continue where the log before it ends";

function* runScan(file: string, scan: StoreScan): Flow<void> {
  for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
    scan.take(yield* readAt(file, wanted.position, wanted.length));
  }
}

function checkVerdict(segment: Segment, scan: StoreScan): void {
  const { verdict } = scan;
  if (verdict.kind === "damage") {
    const { what, index } = verdict;
    throw index === null
      ? damaged(segment.store, scan.end, what)
      : lostEnd(segment.store, scan.end, what, index, scan.provenIndex);
  }
  if (verdict.kind === "unsupported") {
    const what = `${verdict.what} is of a newer version`;
    const index = (scan.point.index + 1) as LogIndex;
    const damage = { file: segment.store, position: scan.end, what, index };
    throw new Refused({ kind: "damaged", damage, remedy: "upgrade" });
  }
}

/** Refuses a log that is shorter, or a hard state that is older, than other files prove. */
function checkEvidence(
  facts: RecoveryFacts,
  last: Recovered,
  chain: readonly Recovered[],
  start: LogPoint,
  termRuns: TermRuns,
): void {
  const { state, cleanStop } = facts;
  const checkpoint = facts.checkpoints.newest;
  const { point } = last;
  const cut = state.truncateFrom ?? Number.MAX_SAFE_INTEGER;
  const durable = Math.max(state.durableIndex, cleanStop?.endIndex ?? 0, checkpoint?.at.index ?? 0);
  if (Math.min(durable, cut - 1) > point.index)
    throw endsEarly(facts, last, `entries up to ${durable} were durable`, durable as LogIndex);
  const sequence = Math.max(...chain.map(({ hardSequence }) => hardSequence));
  if (sequence > state.sequence || point.term > state.hardState.term) {
    throw damaged(HARD_STATE_FILE, 0, "it is older than the log shows to be durable");
  }
  if (checkpoint !== null && checkpoint.at.index > start.index) {
    const { index, term } = checkpoint.at;
    if (termRuns.at(index) !== term)
      throw damaged(checkpointFile(index), 0, "it belongs to another log");
  }
}

/** Removes segments after the log's end, the last one first, so that a crash never leaves a gap. */
function* removeStores(facts: RecoveryFacts, bases: readonly LogIndex[]): Flow<void> {
  for (const base of bases.toReversed()) {
    const all = [sealFile(base), topicFile(base), indexFile(base), storeFile(base)];
    const files = all.filter((file) => facts.files.has(file));
    yield* perform(...files.map((file): FlowOperation => ({ kind: "unlink", file })));
    yield* perform({ kind: "sync-dir" });
  }
}

/**
 * Writes zeros over a torn write. After an unclean stop it also writes the last group again, and
 * zeros after it, because what can be read need not be durable:
 * 1. A sync of the last group, or of a truncation's zeros, failed, and the node died.
 * 2. The pages stay readable but count as clean: a sync alone would not write them any more.
 * 3. After a power cut the group would be gone, or the truncated entries back.
 * Returns how many torn bytes were cut.
 */
function* repairTail(
  facts: RecoveryFacts,
  segment: Segment,
  scan: StoreScan,
  corruptEntries: readonly CorruptEntry[],
): Flow<number> {
  const file = segment.store;
  const tornEnd = scan.verdict.kind === "torn-tail" ? scan.verdict.tornEnd : scan.end;
  // A partial write can end the file before `tornEnd`, which is padded. The file must not grow,
  // because the disk may be full.
  let zeroEnd = Math.min(tornEnd, segment.storeFileBytes);
  if (facts.cleanStop === null) {
    const chunkBytes = facts.options.sizes?.scanChunkBytes ?? SCAN_CHUNK_BYTES;
    let from = scan.lastMarkerPosition ?? 0;
    for (const { head, position, segment: owner } of corruptEntries) {
      if (owner !== segment || position < from) continue;
      yield* writeAgain(file, from, position, chunkBytes);
      yield* writeHeadAgain(file, position);
      from = position + paddedLength(FRAME_HEADER_BYTES + head.bodyLength);
    }
    yield* writeAgain(file, from, scan.end, chunkBytes);
    zeroEnd = segment.storeFileBytes;
  }
  if (zeroEnd > scan.end) {
    const parts = zeros(zeroEnd - scan.end);
    yield* perform({ kind: "write-at", file, position: scan.end, parts });
  }
  yield* perform({ kind: "sync", file });
  return facts.state.truncateFrom === null ? tornEnd - scan.end : 0;
}

/** Verifies the bytes on the way: a single misread must not be written to the disk. */
function* writeAgain(file: string, start: number, end: number, chunkBytes: number): Flow<void> {
  let wanted = chunkBytes;
  for (let at = start; at < end;) {
    const bytes = yield* readAt(file, at, Math.min(wanted, end - at));
    const { length, needs } = at === 0 ? wholeHeader(bytes) : wholeFrames(bytes);
    if (length === 0 && needs <= wanted) throw damaged(file, at, READS_DIFFERENTLY);
    if (length > 0) {
      const parts = [bytes.subarray(0, length)];
      yield* perform({ kind: "write-at", file, position: at as Position, parts });
    }
    at += length;
    wanted = Math.max(chunkBytes, needs);
  }
}

/** The header of a corrupt entry; its body stays wrong until it is restored. */
function* writeHeadAgain(file: string, position: Position): Flow<void> {
  const bytes = yield* readAt(file, position, FRAME_HEADER_BYTES);
  if (decodeHead(bytes, 0, FRAME_LIMITS).kind !== "head") {
    throw damaged(file, position, READS_DIFFERENTLY);
  }
  yield* perform({ kind: "write-at", file, position, parts: [bytes] });
}

function wholeHeader(bytes: Uint8Array): WholeBytes {
  const isWhole = decodeSegmentHeader(bytes).kind === "header";
  return { length: isWhole ? SEGMENT_HEADER_BYTES : 0, needs: SEGMENT_HEADER_BYTES };
}

/** Compares a sealed segment's index file with its store, and writes it again if it differs. */
function* checkIndex(facts: RecoveryFacts, segment: Segment): Flow<void> {
  if (!isUsableSize(segment)) {
    yield* ifRoomForIndex(segment, recreateIndex(facts, segment));
  } else if (!(yield* isIndexRight(segment))) {
    yield* ifRoomForIndex(segment, perform(...writeIndex(segment)));
  }
}

function isUsableSize(segment: Segment): boolean {
  const bytes = segment.indexFileBytes;
  return bytes > 0 && bytes % INDEX_SLOT_BYTES === 0 && bytes >= segment.index.used.length;
}

function* isIndexRight(segment: Segment): Flow<boolean> {
  const { used } = segment.index;
  for (let at = 0; at < used.length; at += SCAN_CHUNK_BYTES) {
    const expected = used.subarray(at, at + SCAN_CHUNK_BYTES);
    const found = yield* readAt(segment.indexName, at, expected.length);
    if (!equalBytes(found, expected)) return false;
  }
  return true;
}

function* recreateIndex(facts: RecoveryFacts, segment: Segment): Flow<void> {
  if (facts.files.has(segment.indexName)) {
    yield* perform({ kind: "unlink", file: segment.indexName });
  }
  yield* perform(...createIndex(segment, facts.options));
}

/** Writes the whole active index, whatever it contained, and maps it. */
function* rewriteActiveIndex(facts: RecoveryFacts, segment: Segment): Flow<void> {
  const bytes = Math.max(facts.options.indexEntriesMax, segment.count) * INDEX_SLOT_BYTES;
  const isUsable = segment.indexFileBytes === bytes;
  const writing = isUsable ? perform(...writeIndex(segment)) : recreateIndex(facts, segment);
  yield* ifRoomForIndex(segment, writing);
  yield* mapIndex(segment);
}

// ---- which seals can be trusted ----

/** The sizes of the stores and indexes of these segments, as far as they exist. */
function* sizesOfFiles(
  { files }: RecoveryFacts,
  bases: readonly LogIndex[],
): Flow<ReadonlyMap<string, number>> {
  const names = bases.flatMap((base) => [storeFile(base), indexFile(base)]);
  const found = names.filter((file) => files.has(file));
  const sizes = yield* sizesOf(...found);
  return new Map(found.map((file, at) => [file, sizes[at] ?? 0]));
}

/**
 * The catalogue, if all of it can be trusted without reading other files: each segment exists
 * unless it is trimmed, and the next one begins where its seal ends. Otherwise none of it is used,
 * because a wrong seal could seem right later, once the segment has other entries.
 */
function trustedCatalogue(facts: RecoveryFacts, kept: readonly LogIndex[]): FoundCatalogue {
  const { catalogue, files } = facts;
  const nextOf = new Map(kept.map((base, at) => [base, kept[at + 1]]));
  const first = kept[0] ?? 0;
  for (const [base, seal] of catalogue.seals) {
    if (base < first) continue;
    const isThere = files.has(indexFile(base)) && files.has(sealFile(base));
    const isFollowed = nextOf.get(base) === seal.last.index + 1;
    if (!isThere || !isFollowed || !isSettled(facts, seal)) return NO_CATALOGUE;
  }
  return catalogue.end === null ? NO_CATALOGUE : catalogue;
}

/**
 * A seal is written once its segment is durable and will not change. It is trusted if a checkpoint
 * covers the segment, so that opening needs none of its entries, and if no truncation was in
 * progress in it.
 */
function isSettled({ state, checkpoints }: RecoveryFacts, { last }: Seal): boolean {
  if (last.index > (checkpoints.newest?.at.index ?? 0)) return false;
  return state.truncateFrom === null || state.truncateFrom > last.index;
}

/** A seal that was read from its own file must also match the store's header and size. */
function isOfStore(
  facts: RecoveryFacts,
  seal: Seal,
  { before }: SegmentHeader,
  sizes: ReadonlyMap<string, number>,
): boolean {
  if (!isSamePoint(seal.before, before) || !isSettled(facts, seal)) return false;
  const base = (before.index + 1) as LogIndex;
  const indexBytes = sizes.get(indexFile(base)) ?? 0;
  const isIndexed =
    indexBytes % INDEX_SLOT_BYTES === 0 &&
    indexBytes >= (seal.last.index - before.index) * INDEX_SLOT_BYTES;
  return isIndexed && (sizes.get(storeFile(base)) ?? 0) >= seal.end;
}

// ---- whether files at the start are missing ----

/** What is missing from a log whose first segment begins after `before`; null if nothing is. */
function missingBefore(facts: RecoveryFacts, before: LogPoint, trimmed: Trimmed): Damage | null {
  if (before.index === 0 || facts.options.startOffsetIn === undefined) return null;
  if (before.index === facts.archiveEnd?.index) return null;
  return mayDrop(trimmed, before) ? null : describeMissing(facts, before, trimmed);
}

/** Names the first lost file, as far as the seals of lost segments show. */
function describeMissing(
  { catalogue, files, archiveEnd }: RecoveryFacts,
  before: LogPoint,
  trimmed: Trimmed,
): Damage {
  const known = [...catalogue.seals].filter(([base, { last }]) => {
    return base > (archiveEnd?.index ?? 0) && base <= before.index && !mayDrop(trimmed, last);
  });
  const { offset, keptFrom } = trimmed;
  const base = offset === 0 && keptFrom === NO_TOPICS ? 1 : Math.min(...known.map(([at]) => at));
  const isNamed = Number.isFinite(base);
  const file = storeFile((isNamed ? base : before.index + 1) as LogIndex);
  const state = !isNamed
    ? "a segment before this one is missing"
    : `the file ${files.has(file) ? "cannot be used" : "is missing"}`;
  const records =
    before.endOffset > offset
      ? `records at offsets ${offset} to ${before.endOffset - 1} are missing`
      : `records of topics in entries from ${keptFrom} on are missing`;
  const what = `${state}: ${records}, and the log continues at entry ${before.index + 1}`;
  return { file, position: 0, what, index: Math.min(base, before.index) as LogIndex };
}
