// Tells the archive whether it may write packs, and what each partition's `compression.type` is. All
// functions return null below the feature level that has packs.

import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { PACKS_LEVEL } from "../base/features.ts";
import { type LogIndex, NO_INDEX, type PartitionId } from "../base/ids.ts";
import { type Compression, type CompressionOf, compressionOf } from "../entries/topics.ts";
import { partitionsIn } from "./checkpoint.ts";
import { splitSections } from "./sections.ts";
import type { State } from "./state.ts";
import { decodePage } from "./topic-pages.ts";

/** It follows the committed state. */
export function packPolicyOf({ featureLevel, topics }: State): CompressionOf | null {
  if (featureLevel < PACKS_LEVEL) return null;
  return (id) => compressionOf(topics.get(topics.placeOf(id)?.topic ?? "")?.settings);
}

/**
 * The last change of a topic that names a codec; NO_INDEX if there is none. Its creation does not
 * count, because no older file has its records.
 */
export function codecIndexOf({ featureLevel, topics }: State): LogIndex | null {
  if (featureLevel < PACKS_LEVEL) return null;
  let index = NO_INDEX;
  for (const { settings, createdIndex, changedIndex } of topics.all) {
    const isLater = changedIndex > Math.max(index, createdIndex);
    if (isLater && compressionOf(settings) === "codec") index = changedIndex;
  }
  return index;
}

/** The policy of a checkpoint, for the frames that arrive before it is installed. */
export function packPolicyIn(checkpoint: FrozenBytes): CompressionOf | null {
  if (splitSections(checkpoint).featureLevel < PACKS_LEVEL) return null;
  const unusual = new Map<PartitionId, Compression>();
  for (const { bytes } of partitionsIn(checkpoint)?.pages ?? []) {
    const page = decodePage(bytes);
    assert(page !== null, "a verified checkpoint can be decoded");
    for (const { settings, partitions } of page.topics) {
      const compression = compressionOf(settings);
      if (compression !== "producer") for (const id of partitions) unusual.set(id, compression);
    }
  }
  return (id) => unusual.get(id) ?? "producer";
}
