// Verifies the packs that a read has brought from the disk, and gives their frames or their ready batch.
// It keeps the last few unpacked, because a read mostly begins in the pack where the last one ended.

import { assert } from "../../base/assert.ts";
import type { JoinedBatch, JoinFormat } from "../../entries/joining/joined-batch.ts";
import type { Codecs } from "../../entries/kafka-batch.ts";
import type { ArchiveFile } from "../archive/manifest.ts";
import type { LogOptions } from "../protocol.ts";
import { Cache } from "../reads/caches.ts";
import {
  contentOf,
  type IntactPack,
  PACK_BYTES_MAX,
  packAt,
  packSalt,
  readyPartOf,
  type Unpacked,
  unpack,
} from "./pack.ts";
import type { StoredSlot } from "./packed-rows.ts";
import { partitionOfReady, readyBatchOf } from "./ready-batch.ts";

/** 1 MiB. */
const OPEN_PACKS_MAX = 16;

export class OpenPacks {
  readonly #options: LogOptions;
  readonly #cache: Cache<string, Unpacked>;

  constructor(options: LogOptions) {
    this.#options = options;
    this.#cache = new Cache(options.sizes?.blocksMax ?? OPEN_PACKS_MAX);
  }

  get codecs(): Codecs {
    const { codecs } = this.#options;
    assert(codecs !== undefined, "a log with packs is opened with codecs");
    return codecs;
  }

  cached(file: ArchiveFile, stored: StoredSlot): Unpacked | null {
    return this.#cache.get(keyOf(file, stored)) ?? null;
  }

  /** The frames of the pack at `at`; null unless it is intact. */
  open(file: ArchiveFile, stored: StoredSlot, bytes: Uint8Array, at: number): Unpacked | null {
    const cached = this.cached(file, stored);
    if (cached !== null) return cached;
    const pack = verified(file, stored, bytes, at);
    const unpacked = pack && unpack(pack, this.codecs);
    if (unpacked !== null && stored.frameBytes <= PACK_BYTES_MAX)
      this.#cache.set(keyOf(file, stored), unpacked);
    return unpacked;
  }

  /** The ready batch of the pack at `at`; null unless it has one and is intact. */
  readyBatch(
    file: ArchiveFile,
    stored: StoredSlot,
    bytes: Uint8Array,
    at: number,
    format: JoinFormat,
  ): JoinedBatch | null {
    const pack = verified(file, stored, bytes, at);
    const part = pack && readyPartOf(pack);
    if (pack === null || part === null) return null;
    const { codecs } = this;
    const mayBeCompressed = this.#options.packPolicy?.()?.(partitionOfReady(part)) === "codec";
    const { frames: entryCount, frameBytes } = stored;
    const request = { format, mayBeCompressed, codecs };
    const batch = readyBatchOf(part, request, { entryCount, frameBytes, source: { pack } });
    const endOffset = batch && batch.partition.offset + batch.partition.count;
    return endOffset === stored.slot.endOffset ? batch : null;
  }
}

function keyOf({ id }: ArchiveFile, { slot }: StoredSlot): string {
  return `${id} ${slot.position}`;
}

/** Null unless the bytes at `at` are intact, and are the pack that the table describes. */
function verified(
  { id }: ArchiveFile,
  { slot, frames, frameBytes }: StoredSlot,
  bytes: Uint8Array,
  at: number,
): IntactPack | null {
  const pack = packAt(bytes, at, packSalt(id, slot.position));
  if (pack?.length !== slot.length) return null;
  const content = contentOf(pack);
  return content.frames === frames && content.frameBytes === frameBytes ? pack : null;
}
