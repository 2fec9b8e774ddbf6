// A hash table from the keys of partitions to offsets, for compaction. It lives in typed arrays,
// because a Map with millions of strings stalls the node whenever it grows or is garbage collected.
// Whole keys are compared, so a hash collision cannot remove a record.
//
//   shard:  | hash, address | empty | hash, address | ...       linear probing
//   chunk:  | offset (8), partition (4), key length (4), key | ...

import { viewOf } from "../../base/encoding/bytes.ts";
import type { Offset, PartitionId } from "../../base/ids.ts";

/** Each shard grows on its own, so that one insertion moves few slots. */
const SHARD_BITS = 6;
const SLOT_BYTES = 8;
const LOAD_MAX = 0.75;
/** An address is the number of a chunk, from 1, and a position in it. */
const CHUNK_BITS = 16;
const CHUNK_BYTES = 1 << CHUNK_BITS;
const ROW_HEAD_BYTES = 16;
/** Only keys that were chosen to collide need this many probes. */
const PROBES_MAX = 2048;

interface Shard {
  slots: Uint32Array;
  count: number;
}

interface Chunk {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  used: number;
}

export class KeyOffsets {
  readonly #shards: Shard[] = Array.from({ length: 1 << SHARD_BITS }, () => {
    return { slots: new Uint32Array(8), count: 0 };
  });
  readonly #chunks: Chunk[] = [];
  #bytes = 0;

  /** The memory that keys have added. Infinite once collisions make the table slow. */
  get bytes(): number {
    return this.#bytes;
  }

  get(id: PartitionId, key: Uint8Array): Offset | null {
    const hash = hashOf(id, key);
    const { slots } = this.#shardOf(hash);
    const address = slots[this.#find(slots, hash, id, key) + 1] as number;
    if (address === 0) return null;
    return this.#chunkOf(address).view.getFloat64(address % CHUNK_BYTES) as Offset;
  }

  /** Returns the offset that the key had before. */
  swap(id: PartitionId, key: Uint8Array, offset: Offset): Offset | null {
    const hash = hashOf(id, key);
    const shard = this.#shardOf(hash);
    const { slots } = shard;
    const slot = this.#find(slots, hash, id, key);
    const address = slots[slot + 1] as number;
    if (address === 0) {
      slots[slot] = hash;
      slots[slot + 1] = this.#addRow(id, key, offset);
      if (++shard.count * SLOT_BYTES > slots.byteLength * LOAD_MAX) this.#grow(shard);
      return null;
    }
    const { view } = this.#chunkOf(address);
    const before = view.getFloat64(address % CHUNK_BYTES) as Offset;
    view.setFloat64(address % CHUNK_BYTES, offset);
    return before;
  }

  #shardOf(hash: number): Shard {
    return this.#shards[hash >>> (32 - SHARD_BITS)] as Shard;
  }

  #chunkOf(address: number): Chunk {
    return this.#chunks[(address >>> CHUNK_BITS) - 1] as Chunk;
  }

  /** The key's slot, or the empty one where it belongs. */
  #find(slots: Uint32Array, hash: number, id: PartitionId, key: Uint8Array): number {
    for (let probes = 0; ; probes++) {
      const slot = slotOf(slots, hash + probes);
      const address = slots[slot + 1] as number;
      if (address === 0 || (slots[slot] === hash && this.#isAt(address, id, key))) return slot;
      if (probes === PROBES_MAX) this.#bytes = Number.POSITIVE_INFINITY;
    }
  }

  #isAt(address: number, id: PartitionId, key: Uint8Array): boolean {
    const { bytes, view } = this.#chunkOf(address);
    const at = address % CHUNK_BYTES;
    if (view.getUint32(at + 8) !== id || view.getUint32(at + 12) !== key.length) return false;
    for (let nth = 0; nth < key.length; nth++) {
      if (bytes[at + ROW_HEAD_BYTES + nth] !== key[nth]) return false;
    }
    return true;
  }

  /** Returns its address. A row that is larger than a chunk gets one of its own. */
  #addRow(id: PartitionId, key: Uint8Array, offset: Offset): number {
    const length = ROW_HEAD_BYTES + key.length;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.used + length > CHUNK_BYTES) {
      if (chunk !== undefined) this.#bytes += chunk.bytes.length - chunk.used;
      const bytes = new Uint8Array(Math.max(CHUNK_BYTES, length));
      chunk = { bytes, view: viewOf(bytes), used: 0 };
      this.#chunks.push(chunk);
    }
    const { bytes, view, used: at } = chunk;
    view.setFloat64(at, offset);
    view.setUint32(at + 8, id);
    view.setUint32(at + 12, key.length);
    bytes.set(key, at + ROW_HEAD_BYTES);
    chunk.used += length;
    this.#bytes += length;
    return this.#chunks.length * CHUNK_BYTES + at;
  }

  #grow(shard: Shard): void {
    const old = shard.slots;
    const slots = new Uint32Array(old.length * 2);
    for (let from = 0; from < old.length; from += 2) {
      if (old[from + 1] === 0) continue;
      let probe = old[from] as number;
      while (slots[slotOf(slots, probe) + 1] !== 0) probe++;
      slots[slotOf(slots, probe)] = old[from] as number;
      slots[slotOf(slots, probe) + 1] = old[from + 1] as number;
    }
    shard.slots = slots;
    this.#bytes += old.byteLength;
  }
}

function slotOf(slots: Uint32Array, probe: number): number {
  return (probe << 1) & (slots.length - 1);
}

/** FNV-1a, then MurmurHash3's finalizer, which spreads keys that differ only at their end. */
function hashOf(id: PartitionId, key: Uint8Array): number {
  let hash = Math.imul(id ^ 0x811c_9dc5, 0x0100_0193);
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] as number), 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
