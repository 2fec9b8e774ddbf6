// The catalogue of a large log: one file with the seals of all segments that will not change any
// more. With it, opening reads one file instead of one seal for each segment. segment-recovery.ts
// decides whether the seals can be trusted.
//
//   0   8  "CAIRNCAT"            32  16  instance id
//   8   4  format version = 1   508   4  CRC-32C
//  16  16  cluster id           512      seals, as in their own files, one after the other
//
// It is a cache of the seal files and grows at its end. If it is missing or ends too early, the
// seals are read one by one. A catalogue with any wrong seal is removed on opening, before anything
// is written to the log.

import { concat, getId, putId } from "../../base/encoding/bytes.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { isFull } from "../disk-space.ts";
import {
  attempt,
  type Flow,
  type FlowOperation,
  Mutex,
  perform,
  readAt,
  sizesOf,
} from "../flow.ts";
import type { Identity } from "../protocol.ts";
import type { FileNames } from "../recovery/refusal.ts";
import { replaceFile } from "../replace-file.ts";
import type { Segment } from "../segment.ts";
import { breakSeal } from "../segment-files.ts";
import type { Segments } from "../segments.ts";
import { CATALOGUE_FILE, sealFile } from "./file-names.ts";
import { decodeSeal, encodeSeal, SEAL_BYTES_MAX, type Seal, sealLengthAt } from "./seal.ts";
import { beginSector, closeSector, openSector, SECTOR_BYTES } from "./sector.ts";

export const CATALOGUE_VERSION = 1;
const MAGIC = "CAIRNCAT";
/** Seals of removed segments stay in the file until they outnumber the others by more than this. */
const SURPLUS_MAX = 64;
/** Seal files read at once. */
const SEALS_AT_ONCE = 64;

export type Seals = ReadonlyMap<LogIndex, Seal>;

/** The content of the file; empty if there is none that can be read. */
export interface FoundCatalogue {
  /** By base index. */
  readonly seals: Seals;
  /** Where the next seal goes; null if there is no file, or if its end cannot be read. */
  readonly end: Position | null;
}

export const NO_CATALOGUE: FoundCatalogue = { seals: new Map(), end: null };

export function encodeCatalogue(identity: Identity, seals: readonly Seal[]): Uint8Array {
  const header = beginSector(MAGIC, CATALOGUE_VERSION);
  putId(header, 16, identity.clusterId);
  putId(header, 32, identity.instanceId);
  return concat([closeSector(header), ...seals.map(encodeSeal)]);
}

/** Decodes the seals that can be read. There are none if the file belongs to another directory. */
export function decodeCatalogue(bytes: Uint8Array, identity: Identity): FoundCatalogue {
  const isOurs =
    openSector(bytes, 0, MAGIC, CATALOGUE_VERSION).kind === "sector" &&
    getId(bytes, 16) === identity.clusterId &&
    getId(bytes, 32) === identity.instanceId;
  if (!isOurs) return NO_CATALOGUE;
  const seals = new Map<LogIndex, Seal>();
  let at = SECTOR_BYTES;
  while (at < bytes.length) {
    const length = sealLengthAt(bytes, at);
    const seal = decodeSeal(bytes.subarray(at, at + length));
    if (seal === null) return { seals, end: null };
    seals.set((seal.before.index + 1) as LogIndex, seal);
    at += length;
  }
  return { seals, end: at as Position };
}

export function* readCatalogue(files: FileNames, identity: Identity): Flow<FoundCatalogue> {
  if (!files.has(CATALOGUE_FILE)) return NO_CATALOGUE;
  const [bytes = 0] = yield* sizesOf(CATALOGUE_FILE);
  return decodeCatalogue(yield* readAt(CATALOGUE_FILE, 0, bytes), identity);
}

/**
 * The seals of these segments, whose seal files all exist. A seal that cannot be read is left out:
 * its segment is read instead, or a later update of the catalogue includes it.
 */
export function* readSeals(
  bases: readonly LogIndex[],
  { filesAtOnce = SEALS_AT_ONCE }: LogSizes = {},
): Flow<Map<LogIndex, Seal>> {
  const seals = new Map<LogIndex, Seal>();
  for (let n = 0; n < bases.length; n += filesAtOnce) {
    const some = bases.slice(n, n + filesAtOnce);
    const results = yield some.map(readingSeal);
    for (const [at, base] of some.entries()) {
      // A failed read ends its batch: those without a result are read again one by one.
      const result = results[at] ?? (yield* attempt(readingSeal(base)));
      const seal = result.kind === "read" ? decodeSeal(result.bytes) : null;
      if (seal !== null) seals.set(base, seal);
    }
  }
  return seals;
}

/** Seals written since the start are still in memory; the others are read from their files. */
function* sealsOf(segments: readonly Segment[], sizes: LogSizes): Flow<Map<LogIndex, Seal>> {
  const unread = segments.filter(({ freshSeal }) => freshSeal === null);
  const seals = yield* readSeals(
    unread.map(({ baseIndex }) => baseIndex),
    sizes,
  );
  for (const segment of segments) {
    if (segment.freshSeal !== null) seals.set(segment.baseIndex, segment.freshSeal);
    segment.freshSeal = null;
  }
  return seals;
}

/** Reads one byte more than the longest seal has, so that a longer file is not taken for a seal. */
function readingSeal(base: LogIndex): FlowOperation {
  const position = 0 as Position;
  return { kind: "read-at", file: sealFile(base), position, length: SEAL_BYTES_MAX + 1 };
}

/** The catalogue of a running log. */
export class Catalogue {
  readonly #segments: Segments;
  readonly #identity: Identity;
  readonly #sizes: LogSizes;
  readonly #mutex = new Mutex();
  /** Null while there is no file. */
  #end: Position | null;
  /** Base indexes of the segments whose seals it has, including removed segments. */
  #bases: Set<LogIndex>;

  /** `found` has been checked as a whole. If its `end` is null, there is no file yet. */
  constructor(segments: Segments, identity: Identity, found: FoundCatalogue, sizes: LogSizes = {}) {
    this.#sizes = sizes;
    this.#segments = segments;
    this.#identity = identity;
    this.#end = found.end;
    this.#bases = new Set(found.seals.keys());
  }

  /** Adds the seals of segments that will not change any more, if the disk has room. */
  *update(): Flow<void> {
    yield* this.#mutex.lock();
    try {
      yield* this.#update();
    } catch (thrown) {
      // Without room for the catalogue, seals are read one by one.
      if (!isFull(thrown)) throw thrown;
    } finally {
      this.#mutex.unlock();
    }
  }

  *#update(): Flow<void> {
    const { settled } = this.#segments;
    const bases = settled.map(({ baseIndex }) => baseIndex);
    const { surplusSealsMax = SURPLUS_MAX } = this.#sizes;
    const isLight = this.#bases.size <= 2 * bases.length + surplusSealsMax;
    const end = isLight ? this.#end : null;
    const missing = end === null ? settled : settled.filter((s) => !this.#bases.has(s.baseIndex));
    const seals = yield* sealsOf(missing, this.#sizes);
    if (seals.size === 0) return;
    const whole = encodeCatalogue(this.#identity, [...seals.values()]);
    if (end === null) {
      yield* replaceFile(CATALOGUE_FILE, [whole]);
      this.#bases = new Set(seals.keys());
      this.#end = whole.length as Position;
      return;
    }
    const file = CATALOGUE_FILE;
    const added = whole.subarray(SECTOR_BYTES);
    yield* perform(
      { kind: "write-at", file, position: end, parts: [added] },
      { kind: "sync", file },
    );
    for (const base of seals.keys()) this.#bases.add(base);
    this.#end = (end + added.length) as Position;
  }

  /** Makes sure that no seal describes this segment any more, not even after a crash. */
  *invalidateSeal(segment: Segment): Flow<void> {
    yield* this.#mutex.lock();
    try {
      if (this.#end !== null) {
        yield* perform({ kind: "unlink", file: CATALOGUE_FILE });
        yield* perform({ kind: "sync-dir" });
        this.#end = null;
      }
      yield* breakSeal(segment);
    } finally {
      this.#mutex.unlock();
    }
  }
}
