// Keeps the blocks that were downloaded. Readers take a block in several answers, so a plain LRU
// cache would lose every block between two answers once there are more partitions than fit. This one
// evicts finished blocks first, and admits further downloads only while unread ones leave room.

import { assert, assertOnlyLive } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { isFault } from "../base/faults.ts";
import { after, type Instant, millis } from "../base/ids.ts";
import { ENTRY_OBJECT_BYTES } from "../entries/entry.ts";
import type { ObjectRow } from "../state/offload-checkpoint.ts";
import {
  type Block,
  type BlockRange,
  type BlockRecords,
  bytesOfBlock,
  decodeBlock,
} from "./object-format.ts";
import type { ObjectLoads } from "./object-loads.ts";
import { corruptObject, withOffsets } from "./object-reads.ts";

/** A block has at most this many bytes unless one frame is larger, and so has the request of a seek. */
export const BLOCK_BYTES: number = 1024 * 1024;
export const CACHE_BYTES: number = 64 * BLOCK_BYTES;
/** Without any read for this long, all readers count as gone. */
const IDLE = millis(300_000);

/** "urgent": a fetch has no other block. "spare": it has others. "ahead": none has asked yet. */
export type Urgency = "urgent" | "spare" | "ahead";

/** The share of the cache that unread blocks may fill. */
const SHARES: Readonly<Record<Urgency, number>> = { urgent: Infinity, spare: 2 / 3, ahead: 1 / 3 };

/** The blocks of one download. They share a buffer, and so leave together. */
interface Piece {
  readonly blocks: ReadonlyMap<string, BlockRecords>;
  /** The keys of the blocks that a reader is expected to come back for. */
  readonly unread: Set<string>;
  readonly cost: number;
  /** The cache's `#deliveredBytes` when it was last wanted. */
  wantedAt: number;
  hasDelivered: boolean;
}

export function keyOf({ name }: ObjectRow, { position }: Block): string {
  return `${name}@${position}`;
}

export class ObjectCache {
  readonly #loads: ObjectLoads;
  readonly #bytesMax: number;
  readonly #byKey = new Map<string, Piece>();
  /** Each piece is in one of these, the least recently wanted first. */
  readonly #unread = new Set<Piece>();
  readonly #finished = new Set<Piece>();
  #bytes = 0;
  #unreadBytes = 0;
  #deliveredBytes = 0;
  #idleAt = 0 as Instant;
  /** Of the last download. Small entries take several times their bytes. */
  #costPerByte = 4;

  constructor(loads: ObjectLoads, bytesMax: number) {
    this.#loads = loads;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes + this.#loads.bytes;
  }

  get(key: string): BlockRecords | undefined {
    const piece = this.#byKey.get(key);
    if (piece !== undefined) this.#touch(piece);
    return piece?.blocks.get(key);
  }

  /** A reader has taken bytes of a block. `willReturn` is null if that is not known. */
  delivered(now: Instant, key: string, bytes: number, willReturn: boolean | null): void {
    this.#deliveredBytes += bytes;
    this.#idleAt = after(now, IDLE);
    const piece = this.#byKey.get(key);
    if (piece === undefined) return;
    piece.hasDelivered = true;
    if (willReturn === true) piece.unread.add(key);
    if (willReturn === false) piece.unread.delete(key);
    this.#touch(piece);
  }

  /** Begins to download consecutive blocks. False if there is no room. */
  load(now: Instant, object: ObjectRow, blocks: readonly Block[], urgency: Urgency): boolean {
    const bytes = blocks.reduce((sum, block) => sum + block.bytes, 0);
    this.#forgetReaders(now);
    const unreadBytes = this.#unreadBytes + this.#costPerByte * (this.#loads.bytes + bytes);
    if (unreadBytes > SHARES[urgency] * this.#bytesMax) return false;
    if (!this.#loads.hasRoom(bytes, urgency === "urgent")) return false;
    const extent = { position: (blocks[0] as Block).position, bytes, blocks };
    const keys = blocks.map((block) => keyOf(object, block));
    this.#idleAt = after(now, IDLE);
    this.#loads.start(keys, object, extent, (read, later) => {
      if (isFault(read)) this.#loads.fail(later, keys, read);
      else this.#keep(later, object, extent, read, urgency);
    });
    for (const block of blocks) this.#loads.wait(keyOf(object, block), block.partition);
    return true;
  }

  #keep(
    now: Instant,
    object: ObjectRow,
    extent: BlockRange,
    bytes: FrozenBytes,
    urgency: Urgency,
  ): void {
    const blocks = new Map<string, BlockRecords>();
    let cost = bytes.length;
    for (const block of extent.blocks) {
      const key = keyOf(object, block);
      const records = decodeBlock(bytesOfBlock(bytes, extent, block), block);
      if (typeof records === "string") {
        const fault = corruptObject(object.name, block.position, records);
        this.#loads.fail(now, [key], withOffsets(fault, block));
      } else {
        blocks.set(key, records);
        cost += ENTRY_OBJECT_BYTES * records.entries.length;
      }
    }
    if (blocks.size === 0) return;
    this.#costPerByte = cost / bytes.length;
    while (this.#bytes > 0 && this.#bytes + cost > this.#bytesMax) this.#evictOne();
    // An urgent download may be for a single seek.
    const unread = new Set(urgency === "urgent" ? [] : blocks.keys());
    const piece = { blocks, unread, cost, wantedAt: 0, hasDelivered: false };
    for (const key of blocks.keys()) this.#byKey.set(key, piece);
    this.#bytes += cost;
    this.#touch(piece);
  }

  /** Readers take turns, so of the unread pieces the one that has just delivered is needed last. */
  #evictOne(): void {
    const [finished] = this.#finished;
    const unread = finished === undefined ? [...this.#unread] : [];
    const piece = finished ?? unread.findLast((each) => each.hasDelivered) ?? (unread[0] as Piece);
    this.#unlist(piece);
    for (const key of piece.blocks.keys()) this.#byKey.delete(key);
    this.#bytes -= piece.cost;
    assert(this.#unreadBytes <= this.#bytes, "unread blocks are in the cache", this.#unreadBytes);
  }

  /** A reader has gone if others have read a whole cache since it came. A timeout would hit slow ones. */
  #forgetReaders(now: Instant): void {
    for (const piece of this.#unread) {
      if (now < this.#idleAt && this.#deliveredBytes - piece.wantedAt < this.#bytesMax) break;
      piece.unread.clear();
      this.#touch(piece);
    }
  }

  #touch(piece: Piece): void {
    this.#unlist(piece);
    piece.wantedAt = this.#deliveredBytes;
    (piece.unread.size > 0 ? this.#unread : this.#finished).add(piece);
    if (piece.unread.size > 0) this.#unreadBytes += piece.cost;
  }

  #unlist(piece: Piece): void {
    if (this.#unread.delete(piece)) this.#unreadBytes -= piece.cost;
    else this.#finished.delete(piece);
  }

  checkBounds(): void {
    const pieces = new Set([...this.#unread, ...this.#finished]);
    assertOnlyLive("blocks", this.#byKey.values(), (piece) => pieces.has(piece));
    const bytes = [...pieces].reduce((sum, { cost }) => sum + cost, 0);
    assert(bytes === this.#bytes, "cached blocks are counted", bytes, this.#bytes);
    assert(bytes <= this.#bytesMax || pieces.size === 1, "cached blocks fit their limit", bytes);
  }
}
