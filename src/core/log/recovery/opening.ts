// Opens a directory: creates an empty one or recovers a used one, and returns when the result is
// durable. This file handles identity, hard state, clean-stop mark, interrupted installations and
// leftover files; segment-recovery.ts recovers the segments.

import type { Damage } from "../../base/faults.ts";
import { type LogIndex, NO_INDEX, NO_TERM } from "../../base/ids.ts";
import { type EntryHead, LOG_START, type LogPoint } from "../../entries/entry.ts";
import {
  installedAt,
  ManifestCopies,
  NO_ARCHIVE,
  readArchiveManifest,
} from "../archive/manifest.ts";
import { type FoundArchive, isAdoptedStore, recoverArchive } from "../archive/recovery.ts";
import { isFull } from "../disk-space.ts";
import { type Flow, type FlowOperation, listFiles, perform, readAt, sizesOf } from "../flow.ts";
import { type FoundCatalogue, NO_CATALOGUE, readCatalogue } from "../format/catalogue.ts";
import {
  baseOfIndex,
  baseOfSeal,
  baseOfStore,
  baseOfTopics,
  CATALOGUE_FILE,
  HARD_STATE_FILE,
  idOfArchived,
  incomingFile,
  indexOfCheckpoint,
  indexOfIncoming,
  indexOfInstall,
  isLeftover,
  MANIFEST_FILE,
  RESERVE_FILE,
  storeFile,
} from "../format/file-names.ts";
import {
  areSlotsWhole,
  type DecodedHardState,
  decodeHardState,
  HARD_STATE_FILE_BYTES,
  HardStateFile,
  type HardStateSlot,
  newerOf,
  type SlotNumber,
  withLoss,
  writeSlots,
} from "../format/hard-state.ts";
import {
  decodeManifest,
  describeDifference,
  encodeManifest,
  type Manifest,
  withoutOldStop,
} from "../format/manifest.ts";
import { SECTOR_BYTES } from "../format/sector.ts";
import { SEGMENT_HEADER_BYTES } from "../format/segment-header.ts";
import { findIncoming, type Resumable } from "../incoming-checkpoint.ts";
import { finishInstall } from "../maintenance/maintenance.ts";
import type { Identity, LogOpened, LogOptions } from "../protocol.ts";
import type { CorruptEntry } from "../repair/corrupt-entries.ts";
import { removeSegments } from "../repair/refill.ts";
import { replaceFile } from "../replace-file.ts";
import { knownTrim, mayDrop } from "../retention/trimmed.ts";
import { Segment } from "../segment.ts";
import { createBareFile, createFiles, mapIndex, removeUnfinished } from "../segment-files.ts";
import { TermRuns } from "../term-runs.ts";
import {
  type FoundCheckpoints,
  findCheckpoints,
  readCheckpoint,
  restoreCheckpointName,
} from "./checkpoint-files.ts";
import { beginCut, completeCut, findCut } from "./lost-end.ts";
import { damaged, type FileNames, LostEnd, newerFormat, Refused } from "./refusal.ts";
import { type RecoveredSegments, type RecoveryFacts, recoverSegments } from "./segment-recovery.ts";
import { isZeroFrom } from "./store-scan.ts";

/** The content of an open directory; all of it is durable. */
export interface OpenDirectory {
  readonly identity: Identity;
  readonly cleanStop: boolean;
  readonly hardState: HardStateFile;
  readonly checkpoints: FoundCheckpoints;
  /** The log position before the first entry. */
  readonly start: LogPoint;
  /** Ascending; the last one is active, with its index mapped. */
  readonly segments: readonly Segment[];
  readonly end: LogPoint;
  readonly termRuns: TermRuns;
  /** Headers of all entries after the checkpoint. */
  readonly tail: readonly EntryHead[];
  /** Entries whose bodies are corrupt. */
  readonly corruptEntries: readonly CorruptEntry[];
  readonly tornBytes: number;
  /** Why acknowledged entries were cut; null if none were. */
  readonly lost: Damage | null;
  /** Why entries before `start` are missing that the log should have; null if none are. */
  readonly missing: Damage | null;
  /** Whether files of segments before the first one are still there, intact or not. */
  readonly hasOldSegments: boolean;
  /** What is left of the reserve. */
  readonly reserveBytes: number;
  readonly catalogue: FoundCatalogue;
  readonly archive: FoundArchive;
  /** A checkpoint that was being received. */
  readonly resumable: Resumable | null;
}

/**
 * Throws a DiskError, or Refused if the directory cannot be used; nothing is changed before a
 * refusal. `lost` is what has just been cut.
 */
export function* openDirectory(
  options: LogOptions,
  lost: Damage | null = null,
): Flow<OpenDirectory> {
  const files = yield* listFiles();
  if (!files.has(MANIFEST_FILE)) {
    yield* clearUnfinished(files);
    return yield* createDirectory(options);
  }
  const found = yield* readManifest(options);
  const [slot, state] = yield* readHardState(files, found);
  checkCluster(options, found.identity, state);
  const manifest = withoutOldStop(yield* completeCut(found, state, files), state);
  const installing = [...files].find((file) => indexOfInstall(file) !== null);
  if (installing !== undefined) {
    yield* completeInstall({ options, manifest, slot, state, file: installing, files });
    return yield* openDirectory(options, lost);
  }
  const archived = yield* readArchiveManifest(files);
  for (const file of files) if (isAdoptedStore(file, archived)) files.delete(file);
  yield* restoreCheckpointName(files);
  const checkpoints = yield* findCheckpoints(files, options);
  const { identity, cleanStop } = manifest;
  const catalogue = yield* readCatalogue(files, identity);
  const known = { identity, cleanStop, slot, state, archiveEnd: archived.manifest.end };
  const facts = { options, ...known, checkpoints, catalogue, files };
  const recovered = yield* recoverOrCut(facts);
  if (recovered instanceof LostEnd) {
    yield* beginCut(slot, withLoss(state, recovered.from));
    return yield* openDirectory(options, recovered.damage);
  }
  const newestIndex = checkpoints.newest?.at.index ?? NO_INDEX;
  const resumable = yield* findIncoming(files, newestIndex, options.incomingBytesMax);
  const reserveBytes = yield* usableReserveBytes(files, options);
  const isKept = (file: string) =>
    (reserveBytes > 0 && file === RESERVE_FILE) ||
    (recovered.catalogue.end !== null && file === CATALOGUE_FILE) ||
    file === incomingFile(resumable?.base.at.index ?? NO_INDEX);
  const archive = archived.copies.exists
    ? yield* recoverArchive(archived, yield* listFiles())
    : { ...archived, lost: [] };
  // Recovery itself has removed files if a trim was interrupted.
  const left = yield* listFiles();
  const leftovers = [...left].filter((file) => isRemovable(file, left) && !isKept(file));
  const hardState = yield* settle(leftovers, slot, state, manifest, recovered);
  const hasOldSegments = [...files].some((file) => isBefore(file, recovered));
  const rest = { archive, reserveBytes, lost, resumable, hasOldSegments, ...recovered };
  return { identity, cleanStop: cleanStop !== null, hardState, checkpoints, ...rest };
}

/**
 * Recovers the segments, or returns the place where the log must be cut. If the end seems to be
 * lost although its entries were durable, the segments are read again, and an entry with a wrong
 * body then counts as a corrupt entry instead of the end of the log.
 */
function* recoverOrCut(facts: RecoveryFacts): Flow<RecoveredSegments | LostEnd> {
  let first: LostEnd | null = null;
  for (let durableThrough = NO_INDEX; ;) {
    const seen = { ...facts, durableThrough };
    try {
      return yield* recoverSegments(seen);
    } catch (thrown) {
      if (!(thrown instanceof LostEnd)) throw thrown;
      first ??= thrown;
      if (thrown.provenIndex > durableThrough && facts.options.mayRepair !== undefined) {
        durableThrough = thrown.provenIndex;
        continue;
      }
      const behind = yield* recoverAfter(seen, thrown);
      if (behind !== null) return behind;
      const cut = yield* findCut(seen, thrown);
      if (cut === null) throw first;
      return cut;
    }
  }
}

/**
 * Tries to open the log from the first segment after a loss, so that readable entries are not
 * removed because an older file is damaged. That part must be intact apart from corrupt bodies, and
 * peers must be able to refill what is before it. Otherwise returns null.
 */
function* recoverAfter(facts: RecoveryFacts, lost: LostEnd): Flow<RecoveredSegments | null> {
  if (facts.options.mayRepair === undefined) return null;
  let { durableThrough = NO_INDEX } = facts;
  for (let loss = lost; ;) {
    const beginsWith = segmentAfter(facts, loss);
    if (beginsWith === null) return null;
    try {
      const recovered = yield* recoverSegments({ ...facts, beginsWith, durableThrough });
      const known = knownTrim(facts.options, facts.checkpoints.newest?.state ?? null, facts.state);
      // The cluster has trimmed everything before this segment: an interrupted trim has left the
      // files.
      if (mayDrop(known, recovered.start)) yield* removeSegments((base) => base < beginsWith);
      return recovered;
    } catch (thrown) {
      if (!(thrown instanceof Refused)) throw thrown;
      if (!(thrown instanceof LostEnd)) return null;
      // The loss proves nothing about the entries behind it. They need evidence of their own.
      if (thrown.provenIndex > durableThrough) durableThrough = thrown.provenIndex;
      else loss = thrown;
    }
  }
}

/**
 * The next segment after a loss with which a log can begin: a checkpoint must cover what is before
 * it.
 */
function segmentAfter(
  { options, files, checkpoints }: RecoveryFacts,
  lost: LostEnd,
): LogIndex | null {
  if (options.startOffsetIn === undefined) return null;
  const newestIndex = checkpoints.newest?.at.index ?? NO_INDEX;
  let behind: LogIndex | null = null;
  for (const file of files) {
    const base = baseOfStore(file);
    if (base === null || base <= lost.from || base > newestIndex + 1) continue;
    if (behind === null || base < behind) behind = base;
  }
  return behind;
}

/**
 * A corrupt entry differs from a torn write in that it is known to be durable. This opening removes
 * some of the evidence, so the hard state records it.
 */
function withDurableIndex(
  { corruptEntries, end }: RecoveredSegments,
  state: HardStateSlot,
): HardStateSlot {
  if (corruptEntries.length === 0) return state;
  return { ...state, sequence: state.sequence + 1, durableIndex: end.index };
}

function isBefore(file: string, { segments }: RecoveredSegments): boolean {
  const [first, base] = [segments[0]?.baseIndex, baseOfStore(file)];
  return first !== undefined && base !== null && base < first;
}

/** What the log reports once the directory is open. */
export function openedOf(directory: OpenDirectory): LogOpened {
  const { identity, cleanStop, hardState, checkpoints, start, termRuns, ...rest } = directory;
  return {
    identity,
    cleanStop,
    hardState: hardState.current.hardState,
    founding: hardState.current.founding,
    committed: hardState.current.committed,
    checkpoint: checkpoints.newest && {
      at: checkpoints.newest.at,
      state: checkpoints.newest.state,
    },
    skipped: checkpoints.skipped,
    base: start,
    startIndex: (start.index + 1) as LogIndex,
    startOffset: start.endOffset,
    termRuns: termRuns.list(),
    tail: rest.tail,
    end: rest.end,
    tornBytes: rest.tornBytes,
    lost: rest.lost,
    missing: rest.missing,
  };
}

function* usableReserveBytes(files: FileNames, { reserveBytes = 0 }: LogOptions): Flow<number> {
  if (reserveBytes === 0 || !files.has(RESERVE_FILE)) return 0;
  const [bytes = 0] = yield* sizesOf(RESERVE_FILE);
  if (bytes === 0 || bytes > reserveBytes) return 0;
  // OLD DATA 0.3: its reserve has only zeros, which may be compressed.
  return isZeroFrom(yield* readAt(RESERVE_FILE, 0, Math.min(bytes, SECTOR_BYTES)), 0) ? 0 : bytes;
}

/** Whether a file is removed unless it is known to be needed. */
function isRemovable(file: string, files: FileNames): boolean {
  if (file === RESERVE_FILE || file === CATALOGUE_FILE) return true;
  return isLeftover(file) || isOrphan(file, files) || indexOfIncoming(file) !== null;
}

interface InterruptedInstall {
  readonly options: LogOptions;
  readonly manifest: Manifest;
  readonly slot: SlotNumber;
  readonly state: HardStateSlot;
  readonly file: string;
  readonly files: FileNames;
}

/** Completes an installation that a crash interrupted: only its checkpoint counts. */
function* completeInstall({
  options,
  manifest,
  slot,
  state,
  file,
  files,
}: InterruptedInstall): Flow<void> {
  const base = yield* readCheckpoint(file, options);
  if (base === null) throw damaged(file, 0, "the checkpoint that replaces the log cannot be read");
  const { at } = base;
  // The file may be readable under its name and yet not durable, if an earlier sync failed.
  yield* perform({ kind: "sync", file }, { kind: "sync-dir" });
  const found = yield* readArchiveManifest(files);
  const archive = installedAt(found.manifest, at);
  if (found.copies.exists) {
    yield* found.copies.write(archive);
    // An adopted store may still have its old name.
    yield* recoverArchive({ ...found, manifest: archive }, files);
  }
  const isStart = archive.end.index !== at.index;
  const voided = [...(yield* listFiles())].filter(
    (name) => isOfSegment(name) || indexOfCheckpoint(name) !== null,
  );
  yield* perform(...voided.map((name): FlowOperation => ({ kind: "unlink", file: name })));
  const segment = new Segment(at);
  const { identity } = manifest;
  const own = { ...options, identity };
  try {
    yield* perform(...createFiles(segment, own, isStart));
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    yield* removeUnfinished(segment);
    yield* perform(...createBareFile(segment, own, isStart));
  }
  const replaced: HardStateSlot = {
    ...state,
    sequence: state.sequence + 1,
    truncateFrom: null,
    durableIndex: at.index,
  };
  yield* perform(...writeSlots(replaced, [slot === 0 ? 1 : 0]));
  yield* finishInstall(at.index);
}

function* readManifest({ identity: expected }: LogOptions): Flow<Manifest> {
  const decoded = decodeManifest(yield* readAt(MANIFEST_FILE, 0, SECTOR_BYTES));
  if (decoded.kind === "malformed") throw damaged(MANIFEST_FILE, 0, decoded.what);
  if (decoded.kind === "newer") throw newerFormat(decoded.found);
  const { identity } = decoded.manifest;
  if (identity.nodeName !== expected.nodeName) {
    throw new Refused({ kind: "another-directory", found: identity, expected });
  }
  const { differs } = decoded.manifest;
  if (differs === undefined) return decoded.manifest;
  const what = describeDifference(differs);
  const damage = { file: MANIFEST_FILE, position: 400, what, index: null };
  throw new Refused({ kind: "damaged", damage, remedy: "replace" });
}

/**
 * A configured cluster id must be the one with which the log began, or that of the cluster that it
 * joined. An id that was derived from a list of members is not checked, because such lists change.
 */
function checkCluster(options: LogOptions, found: Identity, { founding }: HardStateSlot): void {
  const { identity: expected, isClusterIdDerived = false } = options;
  const known = [found.clusterId, founding?.clusterId];
  if (isClusterIdDerived || known.includes(expected.clusterId)) return;
  throw new Refused({ kind: "another-directory", found, expected });
}

function* readHardState(files: FileNames, manifest: Manifest): Flow<[SlotNumber, HardStateSlot]> {
  // The manifest is created last: if it exists, the hard state must exist, too.
  if (!files.has(HARD_STATE_FILE)) throw damaged(HARD_STATE_FILE, 0, "the file is missing");
  const decoded = yield* decodeSlots();
  if (decoded.kind === "newer") throw newerFormat(decoded.found);
  if (decoded.kind === "malformed") throw damaged(HARD_STATE_FILE, 0, decoded.what);
  if (decoded.state.sequence < (manifest.cleanStop?.hardSequence ?? 0)) {
    throw damaged(HARD_STATE_FILE, 0, "it is older than at the last clean stop");
  }
  return [decoded.slot, decoded.state];
}

/**
 * If a slot is not valid, the file is read again: the slot may have been misread and be the one
 * that counts, because a disk can lose the write of the other.
 */
function* decodeSlots(): Flow<DecodedHardState> {
  const bytes = yield* readAt(HARD_STATE_FILE, 0, HARD_STATE_FILE_BYTES);
  const decoded = decodeHardState(bytes);
  if (areSlotsWhole(bytes)) return decoded;
  const again = yield* readAt(HARD_STATE_FILE, 0, HARD_STATE_FILE_BYTES);
  return newerOf(decoded, decodeHardState(again));
}

/**
 * Makes the rest durable: the hard state, the removal of leftovers, and that a node now uses the
 * directory.
 */
function* settle(
  leftovers: readonly string[],
  slot: SlotNumber,
  found: HardStateSlot,
  manifest: Manifest,
  recovered: RecoveredSegments,
): Flow<HardStateFile> {
  const removals = leftovers.map((file): FlowOperation => ({ kind: "unlink", file }));
  // The slot may be readable and yet not durable, if an earlier sync failed. So the other slot gets
  // a copy.
  const other = slot === 0 ? 1 : 0;
  const state = withDurableIndex(recovered, withoutTruncation(found));
  yield* perform(...writeSlots(state, [other]), ...removals);
  if (state !== found) yield* perform(...writeSlots(state, [slot]));
  yield* perform({ kind: "sync-dir" });
  const isMarked = manifest.cleanStop !== null;
  return new HardStateFile(isMarked ? yield* markRunning(manifest, state, [other, slot]) : state);
}

/**
 * Removes the mark of a clean stop from the manifest. If the disk is full, the mark stays. It no
 * longer counts once the hard state has a higher sequence number than the mark names.
 */
function* markRunning(
  { identity }: Manifest,
  state: HardStateSlot,
  slots: readonly SlotNumber[],
): Flow<HardStateSlot> {
  try {
    yield* replaceFile(MANIFEST_FILE, [encodeManifest({ identity, cleanStop: null })]);
    return state;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
  }
  const later = { ...state, sequence: state.sequence + 1 };
  for (const slot of slots) yield* perform(...writeSlots(later, [slot]));
  return later;
}

/** The state after the recorded truncation, if there is one, is complete. */
function withoutTruncation(state: HardStateSlot): HardStateSlot {
  if (state.truncateFrom === null) return state;
  const durableIndex = Math.min(state.durableIndex, state.truncateFrom - 1) as LogIndex;
  return { ...state, sequence: state.sequence + 1, truncateFrom: null, durableIndex };
}

function isOfSegment(file: string): boolean {
  return baseOfStore(file) !== null || baseOfCache(file) !== null;
}

/** The base index in the name of a segment's file other than its store; null for others. */
function baseOfCache(file: string): LogIndex | null {
  return baseOfIndex(file) ?? baseOfSeal(file) ?? baseOfTopics(file);
}

function isOrphan(file: string, files: FileNames): boolean {
  const base = baseOfCache(file);
  return base !== null && !files.has(storeFile(base));
}

/**
 * A directory without a manifest is new, or its creation was interrupted. Removes the files of such
 * a creation. Refuses if there is more than that, because then the manifest was lost.
 */
function* clearUnfinished(files: FileNames): Flow<void> {
  const ours: string[] = [];
  for (const file of files) {
    if (indexOfCheckpoint(file) !== null) throw lostManifest(file);
    if (indexOfInstall(file) !== null || file === CATALOGUE_FILE) throw lostManifest(file);
    if ((indexOfIncoming(file) ?? idOfArchived(file)) !== null) throw lostManifest(file);
    if (file === HARD_STATE_FILE) yield* checkFresh(file, isFreshHardState);
    if (baseOfStore(file) !== null) yield* checkFresh(file, isFreshStore);
    const isFixed = file === HARD_STATE_FILE || file === RESERVE_FILE;
    if (isOfSegment(file) || isFixed || isLeftover(file)) ours.push(file);
  }
  if (ours.length === 0) return;
  yield* perform(...ours.map((file): FlowOperation => ({ kind: "unlink", file })));
  yield* perform({ kind: "sync-dir" });
}

function lostManifest(file: string): Refused {
  return damaged(MANIFEST_FILE, 0, `the manifest is missing, but ${file} was in use`);
}

function* checkFresh(file: string, isFresh: (bytes: Uint8Array) => boolean): Flow<void> {
  const [bytes = 0] = yield* sizesOf(file);
  if (!isFresh(yield* readAt(file, 0, bytes))) throw lostManifest(file);
}

function isFreshHardState(bytes: Uint8Array): boolean {
  const decoded = decodeHardState(bytes);
  return decoded.kind === "malformed" || (decoded.kind === "hard-state" && isUnused(decoded.state));
}

function isUnused(state: HardStateSlot): boolean {
  return state.hardState.term === NO_TERM && state.hardState.votedFor === null;
}

function isFreshStore(bytes: Uint8Array): boolean {
  return isZeroFrom(bytes, SEGMENT_HEADER_BYTES);
}

/** Hard state and first segment are durable under their names before the manifest is created. */
function* createDirectory(options: LogOptions): Flow<OpenDirectory> {
  const { identity } = options;
  const first = new Segment(LOG_START);
  const fresh: HardStateSlot = {
    hardState: { term: NO_TERM, votedFor: null },
    founding: null,
    sequence: 1,
    truncateFrom: null,
    durableIndex: NO_INDEX,
  };
  yield* perform(
    { kind: "create", file: HARD_STATE_FILE },
    ...writeSlots(fresh, [0, 1]),
    ...createFiles(first, options),
  );
  yield* perform({ kind: "sync-dir" });
  yield* replaceFile(MANIFEST_FILE, [encodeManifest({ identity, cleanStop: null })]);
  yield* mapIndex(first);
  return {
    identity,
    cleanStop: true,
    hardState: new HardStateFile(fresh),
    checkpoints: { indexes: [], newest: null, skipped: [] },
    start: LOG_START,
    segments: [first],
    end: LOG_START,
    termRuns: new TermRuns(),
    tail: [],
    corruptEntries: [],
    tornBytes: 0,
    lost: null,
    missing: null,
    hasOldSegments: false,
    reserveBytes: 0,
    catalogue: NO_CATALOGUE,
    resumable: null,
    archive: { manifest: NO_ARCHIVE, copies: new ManifestCopies(), lost: [] },
  };
}
