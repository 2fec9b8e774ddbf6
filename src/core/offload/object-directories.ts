// Keeps the directories that were read last, and for each topic the objects whose directories could
// not be read. Searches go around those.

import { assert, assertAtMost } from "../base/assert.ts";
import { type Fault, isFault } from "../base/faults.ts";
import { after, type Instant, type LogIndex, type PartitionId } from "../base/ids.ts";
import type { ObjectRow, OffloadedTopic } from "../state/offload-checkpoint.ts";
import { type Directory, decodeDirectory } from "./object-format.ts";
import { FORGET_AFTER, type ObjectLoads } from "./object-loads.ts";
import { corruptObject, directoryRangeOf } from "./object-reads.ts";

/** A search needs a few directories at once, so these limits do not shrink with the cache. */
const DIRECTORIES_MAX = 256;
const DIRECTORY_BYTES_MAX = 4 * 1024 * 1024;

export interface CachedDirectory extends Directory {
  /** The entry that stored its object. */
  readonly index: LogIndex;
  readonly cost: number;
}

export interface BadObject {
  readonly index: LogIndex;
  readonly fault: Fault;
  readonly failedAt: Instant;
}

export class ObjectDirectories {
  readonly #loads: ObjectLoads;
  readonly #countMax: number;
  /** By name, the least recently used first. */
  readonly #cached = new Map<string, CachedDirectory>();
  /** By topic, the one that is forgotten next first. Each list is sorted by index. */
  readonly #bad = new Map<number, { readonly objects: BadObject[]; readonly until: Instant }>();
  #bytes = 0;

  constructor(loads: ObjectLoads, countMax: number = DIRECTORIES_MAX) {
    this.#countMax = countMax;
    this.#loads = loads;
  }

  /** Also those of other topics, and of objects that are no longer listed. */
  get cached(): ReadonlyMap<string, CachedDirectory> {
    return this.#cached;
  }

  /** Keeps a directory for longer. */
  touch(name: string): CachedDirectory | undefined {
    const directory = this.#cached.get(name);
    if (directory === undefined) return undefined;
    this.#cached.delete(name);
    this.#cached.set(name, directory);
    return directory;
  }

  /** A topic's list is forgotten as a whole, so that a long search never has to begin anew. */
  badObjects(now: Instant, topicId: number): readonly BadObject[] {
    for (const [id, { until }] of this.#bad) {
      if (now < until) break;
      this.#bad.delete(id);
    }
    return this.#bad.get(topicId)?.objects ?? [];
  }

  /** `asker` is woken after "loading". Without one, the load is skipped if there is no room. */
  get(
    now: Instant,
    { id, objects }: OffloadedTopic,
    nth: number,
    asker: PartitionId | null,
  ): CachedDirectory | Fault | "loading" {
    const object = objects[nth] as ObjectRow;
    const { name, index, directoryBytes: cost } = object;
    const loads = this.#loads;
    const known = this.touch(name) ?? (this.#isBad(id, index) ? loads.faultOf(now, name) : null);
    if (known !== null) return known;
    if (!loads.isLoading(name) && loads.hasRoom(cost, asker !== null)) {
      loads.start([name], object, directoryRangeOf(object), (read, later) => {
        const decoded = isFault(read) ? read : decodeDirectory(read, object);
        const result = typeof decoded === "string" ? corruptObject(name, 0, decoded) : decoded;
        if (isFault(result)) this.#fail(later, id, object, result);
        else this.#keep(name, { index, cost, ...result });
      });
    }
    if (asker !== null) loads.wait(name, asker);
    return "loading";
  }

  #keep(name: string, directory: CachedDirectory): void {
    const { cost, index, topicId } = directory;
    for (const [oldest, each] of this.#cached) {
      if (this.#bytes + cost <= DIRECTORY_BYTES_MAX && this.#cached.size < this.#countMax) break;
      this.#cached.delete(oldest);
      this.#bytes -= each.cost;
    }
    this.#cached.set(name, directory);
    this.#bytes += cost;
    // A bad object is back, so the others may be, too.
    if (this.#isBad(topicId, index)) this.#bad.delete(topicId);
  }

  #isBad(topicId: number, index: LogIndex): boolean {
    const bad = this.#bad.get(topicId)?.objects ?? [];
    return bad[countBefore(bad, index)]?.index === index;
  }

  #fail(now: Instant, topicId: number, { name, index }: ObjectRow, fault: Fault): void {
    const objects = this.#bad.get(topicId)?.objects ?? [];
    const at = countBefore(objects, index);
    objects.splice(at, objects[at]?.index === index ? 1 : 0, { index, fault, failedAt: now });
    this.#bad.delete(topicId);
    this.#bad.set(topicId, { objects, until: after(now, FORGET_AFTER) });
    this.#loads.fail(now, [name], fault);
  }

  checkBounds(): void {
    assertAtMost("directories", this.#cached, this.#countMax);
    const bytes = [...this.#cached.values()].reduce((sum, { cost }) => sum + cost, 0);
    assert(bytes === this.#bytes, "directories are counted", bytes, this.#bytes);
    for (const { objects } of this.#bad.values())
      assertAtMost("bad objects", objects, new Set(objects.map(({ index }) => index)).size);
  }
}

/** The number of objects that entries before `index` stored. */
export function countBefore(
  objects: readonly { readonly index: LogIndex }[],
  index: number,
): number {
  let [low, high] = [0, objects.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((objects[middle]?.index ?? 0) < index) low = middle + 1;
    else high = middle;
  }
  return low;
}
