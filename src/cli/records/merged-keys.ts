// Finds the lines of an import that would give a key an older value than it has. An export has a key in
// several partitions after its topic got more of them, and lists those in no order of time.

import { hash } from "node:crypto";
import type { PlacedRecord } from "../../terminal/notation/record-json.ts";

/** A slot takes 20 bytes, so the table takes 80 MB. */
const SLOTS = 4_000_000;
/** Searches get long in a fuller table. */
const LOAD_MAX = 0.75;

/** A hash table with linear probing. It has a hash of each key, so long keys take no more memory. */
export class MergedKeys {
  /** 0 marks a free slot. */
  readonly #hashes: BigUint64Array;
  /** Of each key's last line. */
  readonly #partitions: Uint32Array;
  readonly #timesMs: Float64Array;
  #size = 0;
  /** The latest time of the lines whose key found no slot. */
  #forgottenMs = 0;
  #onFull: ((keys: number) => void) | null;

  /** `onFull` is called once, at the first line for which the full table cannot tell. */
  constructor(onFull: (keys: number) => void, slots: number = SLOTS) {
    this.#onFull = onFull;
    this.#hashes = new BigUint64Array(slots);
    this.#partitions = new Uint32Array(slots);
    this.#timesMs = new Float64Array(slots);
  }

  /** Whether the record would replace a newer one that came from another partition. */
  isOutdated({ key, partition = 0, createdMs }: PlacedRecord): boolean {
    if (key == null || createdMs === undefined) return false;
    const hashes = this.#hashes;
    const keyHash = hash("sha256", key, "buffer").readBigUInt64BE() || 1n;
    let slot = Number(keyHash % BigInt(hashes.length));
    while (hashes[slot] !== 0n && hashes[slot] !== keyHash) slot = (slot + 1) % hashes.length;
    if (hashes[slot] === keyHash) {
      const isOlder = createdMs < (this.#timesMs[slot] as number);
      if (isOlder && this.#partitions[slot] !== partition) return true;
    } else if (this.#size >= LOAD_MAX * hashes.length) {
      this.#forget(createdMs);
      return false;
    } else this.#size++;
    hashes[slot] = keyHash;
    this.#partitions[slot] = partition;
    this.#timesMs[slot] = createdMs;
    return false;
  }

  /** Lines in the order of their times need no check, so they cause no warning. */
  #forget(timeMs: number): void {
    if (timeMs >= this.#forgottenMs) this.#forgottenMs = timeMs;
    else {
      this.#onFull?.(this.#size);
      this.#onFull = null;
    }
  }
}
