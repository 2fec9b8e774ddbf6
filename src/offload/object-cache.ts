// Keeps the directories and blocks that were read last, and loads those that are asked for. Nobody
// waits in here: a caller that gets "loading" is woken by its partition, and then asks again.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import { after, type Instant, type LogIndex, millis, type PartitionId } from "../base/ids.ts";
import type { LogSizes } from "../base/log-sizes.ts";
import type { ObjectRow } from "../state/offload-checkpoint.ts";
import {
  type Block,
  type BlockRecords,
  bytesOfBlock,
  type Directory,
  decodeBlock,
  decodeDirectory,
  type Extent,
  extentsOf,
} from "./object-format.ts";
import {
  type ByteRange,
  corruptObject,
  directoryRangeOf,
  type ObjectSource,
  readRange,
} from "./object-reads.ts";

/** A block has at most this many bytes unless one frame is larger, and so has the request of a seek. */
export const BLOCK_BYTES: number = 1024 * 1024;
const CACHE_BYTES = 128 * BLOCK_BYTES;
/** A search needs a few directories at once, so these limits do not shrink with the cache. */
const DIRECTORIES_MAX = 256;
const DIRECTORY_BYTES_MAX = 4 * 1024 * 1024;
/** The memory of a decoded entry, besides its frame. */
const ENTRY_BYTES = 300;
const LOADS_MAX = 32;
/** Read-ahead leaves the other loads to readers that wait. */
const LOADS_AHEAD_MAX = 24;
/** A failed read is not repeated within this time. */
const PAUSE_UNAVAILABLE = millis(500);
const PAUSE_DAMAGED = millis(5000);

export interface CachedDirectory extends Directory {
  /** The entry that stored its object. */
  readonly index: LogIndex;
  readonly extents: ReadonlyMap<Block, Extent>;
  readonly cost: number;
}

interface CachedExtent {
  /** By position. */
  readonly blocks: ReadonlyMap<number, BlockRecords | Fault>;
  readonly cost: number;
  /** It was read ahead, and no reader has used it yet. */
  isAhead: boolean;
}

export interface CacheListener {
  /** What these partitions waited for has arrived or failed, or there is room for their loads. */
  loaded(now: Instant, partitions: Iterable<PartitionId>): void;
  failed(now: Instant, fault: Fault): void;
}

/** The partition that waits for a load; null for read-ahead, which is skipped if there is no room. */
type Asker = PartitionId | null;

export class ObjectCache {
  readonly #store: ObjectSource;
  readonly #listener: CacheListener;
  readonly #blockBytes: number;
  readonly #bytesMax: number;
  /** Both by name, the least recently used first. */
  readonly #directories = new Map<string, CachedDirectory>();
  readonly #extents = new Map<string, CachedExtent>();
  readonly #failures = new Map<string, { readonly fault: Fault; readonly until: Instant }>();
  readonly #loads = new Map<string, Set<PartitionId>>();
  /** The partitions whose loads found no room. */
  readonly #queued = new Set<PartitionId>();
  #directoryBytes = 0;
  #extentBytes = 0;
  #aheadBytes = 0;
  #loadingBytes = 0;

  constructor(store: ObjectSource, listener: CacheListener, sizes: LogSizes = {}) {
    this.#store = store;
    this.#listener = listener;
    this.#blockBytes = sizes.objectBlockBytes ?? BLOCK_BYTES;
    this.#bytesMax = sizes.objectCacheBytes ?? CACHE_BYTES;
  }

  get bytes(): number {
    return this.#extentBytes + this.#loadingBytes;
  }

  /** Also those of other topics, and of objects that are no longer listed. */
  get directories(): ReadonlyMap<string, CachedDirectory> {
    return this.#directories;
  }

  /** Keeps a directory for longer. */
  touch(name: string): void {
    touched(this.#directories, name);
  }

  directory(now: Instant, object: ObjectRow, asker: Asker): CachedDirectory | Fault | "loading" {
    const { name, index, directoryBytes: cost } = object;
    const cached = touched(this.#directories, name);
    if (cached !== undefined) return cached;
    return this.#load(now, [name], object, directoryRangeOf(object), asker, (bytes) => {
      const directory = decodeDirectory(bytes, object);
      if (typeof directory === "string") return corruptObject(name, 0, directory);
      const extents = new Map<Block, Extent>();
      for (const extent of extentsOf(directory.blocks, this.#blockBytes))
        for (const block of extent.blocks) extents.set(block, extent);
      for (const [oldest, each] of this.#directories) {
        const isFull = this.#directoryBytes + cost > DIRECTORY_BYTES_MAX;
        if (!isFull && this.#directories.size < DIRECTORIES_MAX) break;
        this.#directories.delete(oldest);
        this.#directoryBytes -= each.cost;
      }
      this.#directories.set(name, { index, extents, cost, ...directory });
      this.#directoryBytes += cost;
      return null;
    });
  }

  block(
    now: Instant,
    object: ObjectRow,
    extent: Extent,
    block: Block,
    asker: PartitionId,
  ): BlockRecords | Fault | "loading" {
    const key = keyOf(object, extent);
    const cached = touched(this.#extents, key);
    if (cached === undefined) return this.#loadExtents(now, object, [extent], asker);
    const records = cached.blocks.get(block.position) as BlockRecords | Fault;
    if (cached.isAhead) this.#aheadBytes -= cached.cost;
    cached.isAhead = false;
    if (!("code" in records)) return records;
    // The bytes may have changed on their way, so they are read again later.
    const known = this.#failures.get(key);
    if (known === undefined) this.#fail(now, key, records);
    else if (now >= known.until) this.#evict(key, cached);
    return records;
  }

  /** If the first of these consecutive extents is missing, one request loads it and those after it. */
  readAhead(now: Instant, object: ObjectRow, extents: readonly Extent[]): void {
    const present = extents.findIndex((extent) => {
      const key = keyOf(object, extent);
      return touched(this.#extents, key) !== undefined || this.#loads.has(key);
    });
    if (present !== 0)
      this.#loadExtents(now, object, present === -1 ? extents : extents.slice(0, present), null);
  }

  #loadExtents(now: Instant, object: ObjectRow, extents: readonly Extent[], asker: Asker) {
    const { position } = extents[0] as Extent;
    const range = { position, bytes: extents.reduce((sum, { bytes }) => sum + bytes, 0) };
    const keys = extents.map((extent) => keyOf(object, extent));
    return this.#load(now, keys, object, range, asker, (all) => {
      for (const extent of extents) {
        const at = extent.position - position;
        const decoded = decodeExtent(
          object,
          extent,
          all.subarray(at, at + extent.bytes) as FrozenBytes,
        );
        this.#keep(keyOf(object, extent), { isAhead: asker === null, ...decoded });
      }
      return null;
    });
  }

  #keep(key: string, extent: CachedExtent): void {
    for (const [oldest, each] of this.#extents) {
      if (this.#extentBytes + extent.cost <= this.#bytesMax) break;
      this.#evict(oldest, each);
    }
    this.#extents.set(key, extent);
    this.#extentBytes += extent.cost;
    if (extent.isAhead) this.#aheadBytes += extent.cost;
  }

  #evict(key: string, { cost, isAhead }: CachedExtent): void {
    this.#extents.delete(key);
    this.#extentBytes -= cost;
    if (isAhead) this.#aheadBytes -= cost;
  }

  /** `accept` puts the bytes into the cache, or says why they are corrupt. */
  #load(
    now: Instant,
    keys: readonly string[],
    object: ObjectRow,
    range: ByteRange,
    asker: Asker,
    accept: (bytes: FrozenBytes) => Fault | null,
  ): Fault | "loading" {
    // A request for several extents that fails says nothing about any one of them.
    const key = keys.join();
    const failure = this.#failures.get(key);
    if (failure !== undefined && now < failure.until) return failure.fault;
    this.#failures.delete(key);
    if (!this.#loads.has(key) && this.#hasRoom(range.bytes, asker)) {
      const waiting = new Set<PartitionId>();
      for (const each of keys) this.#loads.set(each, waiting);
      this.#loadingBytes += range.bytes;
      readRange(this.#store, object, range, (read, later) => {
        for (const each of keys) this.#loads.delete(each);
        this.#loadingBytes -= range.bytes;
        const fault = "code" in read ? read : accept(read);
        if (fault !== null) this.#fail(later, key, fault);
        // Those that waited for this load come first, so that a search is not overtaken.
        for (const id of this.#queued) waiting.add(id);
        this.#queued.clear();
        this.#listener.loaded(later, waiting);
      });
    }
    if (asker !== null) (this.#loads.get(key) ?? this.#queued).add(asker);
    return "loading";
  }

  #hasRoom(bytes: number, asker: Asker): boolean {
    const { size } = this.#loads;
    const loading = this.#loadingBytes + bytes;
    if (asker !== null) return size === 0 || (size < LOADS_MAX && loading <= this.#bytesMax / 2);
    return size < LOADS_AHEAD_MAX && this.#aheadBytes + loading <= this.#bytesMax / 3;
  }

  #fail(now: Instant, key: string, fault: Fault): void {
    for (const [oldest, { until }] of this.#failures) {
      if (now < until) break;
      this.#failures.delete(oldest);
    }
    const pause = fault.code === "damaged" ? PAUSE_DAMAGED : PAUSE_UNAVAILABLE;
    this.#failures.set(key, { fault, until: after(now, pause) });
    this.#listener.failed(now, fault);
  }
}

function keyOf({ name }: ObjectRow, { position }: Extent): string {
  return `${name}@${position}`;
}

function decodeExtent(
  { name }: ObjectRow,
  extent: Extent,
  bytes: FrozenBytes,
): Omit<CachedExtent, "isAhead"> {
  const blocks = new Map<number, BlockRecords | Fault>();
  let cost = bytes.length;
  for (const block of extent.blocks) {
    const records = decodeBlock(bytesOfBlock(bytes, extent, block), block);
    const isCorrupt = typeof records === "string";
    blocks.set(block.position, isCorrupt ? corruptObject(name, block.position, records) : records);
    if (!isCorrupt) cost += ENTRY_BYTES * records.entries.length;
  }
  return { blocks, cost };
}

/** Returns the value of a key, which becomes the most recently used. */
function touched<Value>(map: Map<string, Value>, key: string): Value | undefined {
  const value = map.get(key);
  if (value === undefined) return undefined;
  map.delete(key);
  map.set(key, value);
  return value;
}
