// The records of open transactions, which a user's state machine gets at their commit marker. They
// are saved with the machine, so what it gets depends on the log alone, and a checkpoint never waits
// for a transaction.

import { assertOnlyLive } from "../../base/assert.ts";
import { concat, type FrozenBytes, viewOf } from "../../base/encoding/bytes.ts";
import type { PartitionId } from "../../base/ids.ts";
import { type Entry, partitionOf } from "../../entries/entry.ts";
import { decodeFrame, FRAME_LIMITS } from "../../log/format/frame.ts";

const COUNT_BYTES = 4;

export class HeldEntries {
  /** By partition and producer. No list is empty. */
  readonly #open = new Map<string, Entry[]>();

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** Takes an entry of a transaction, and returns those that it commits. */
  add(entry: Entry): readonly Entry[] {
    const key = `${partitionOf(entry)}/${entry.producerId}`;
    const held = this.#open.get(key) ?? [];
    if (entry.transaction === "records") {
      // A view would keep the whole read in memory.
      held.push({ ...entry, frame: new Uint8Array(entry.frame) as Uint8Array as FrozenBytes });
      this.#open.set(key, held);
    } else this.#open.delete(key);
    return entry.transaction === "commit" ? held : [];
  }

  /** For partitions whose markers will not come. */
  drop(isGone: (id: PartitionId) => boolean): void {
    for (const [key, [first]] of this.#open)
      if (isGone(partitionOf(first as Entry))) this.#open.delete(key);
  }

  /** The number of frames, big-endian, and the frames. */
  encode(): Uint8Array {
    const frames = [...this.#open.values()].flat().map(({ frame }) => frame);
    const count = new Uint8Array(COUNT_BYTES);
    viewOf(count).setUint32(0, frames.length);
    return concat([count, ...frames]);
  }

  /** Adds what `encode` has written, and returns the bytes after it. */
  restore(bytes: Uint8Array): Uint8Array {
    let at = COUNT_BYTES;
    for (let left = viewOf(bytes).getUint32(0); left > 0; left--) {
      const decoded = decodeFrame(bytes, at, FRAME_LIMITS);
      if (decoded.kind !== "entry") throw new Error("its open transactions cannot be read");
      this.add(decoded.entry);
      at += decoded.length;
    }
    return bytes.subarray(at);
  }

  checkBounds(isApplied: (id: PartitionId) => boolean): void {
    const partitions = [...this.#open.values()].map(([first]) => partitionOf(first as Entry));
    assertOnlyLive("partitions of held entries", partitions, isApplied);
  }
}
