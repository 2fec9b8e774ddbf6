// Reads offloaded objects without a node: for `cairn log dump`, and to check what a backup needs.

import type { FrozenBytes } from "../../core/base/encoding/bytes.ts";
import { Failure } from "../../core/base/failure.ts";
import type { StoredObject } from "../../core/entries/offload.ts";
import {
  type Block,
  type BlockRecords,
  bytesOfBlock,
  type Directory,
  decodeBlock,
  decodeDirectory,
  directoryBytesOf,
  extentsOf,
  PREAMBLE_BYTES,
} from "../../core/offload/object-format.ts";
import type { StoreFailure, StoreOperation, StoreResult } from "../../core/ports/object-store.ts";
import { awaited, forEachAtOnce, type Procedure } from "./procedure.ts";

const REQUEST_BYTES_MAX = 8 * 1024 * 1024;
const OBJECTS_AT_ONCE = 16;

/** The store repeats a read that has failed or was broken off, so a short answer is the object's fault. */
export interface ReadableStore {
  perform(operation: StoreOperation): StoreResult | Promise<StoreResult>;
}

export interface ObjectDamage {
  readonly reason: "missing" | "corrupt";
  readonly what: string;
}

type Named = Pick<StoredObject, "name" | "keyId">;

const corrupt = (what: string): ObjectDamage => ({ reason: "corrupt", what });

/** Throws a Failure if the store cannot be reached, or a key is not at hand. */
export function* readRange(
  store: ReadableStore,
  { name, keyId }: Named,
  position: number,
  length: number,
): Procedure<FrozenBytes | ObjectDamage> {
  const result = yield* awaited(store.perform({ kind: "get", name, keyId, position, length }));
  if (result.kind === "read")
    return result.bytes.length === length ? result.bytes : corrupt("it is cut off");
  const { reason, what } = result as StoreFailure;
  if (reason === "unavailable") throw new Failure(`cannot read an offloaded object: ${what}`);
  return reason === "missing"
    ? { reason, what: "it is missing" }
    : corrupt("its decryption failed");
}

/** Of an object that the log lists, it must be the directory that the log has recorded. */
export function* readDirectory(
  store: ReadableStore,
  object: Named | StoredObject,
): Procedure<Directory | ObjectDamage> {
  const listed = "directoryBytes" in object ? object : undefined;
  const length = listed?.directoryBytes ?? (yield* directoryLength(store, object));
  if (typeof length !== "number") return length;
  const bytes = yield* readRange(store, object, 0, length);
  if ("reason" in bytes) return bytes;
  const directory = decodeDirectory(bytes, listed);
  return typeof directory === "string" ? corrupt(directory) : directory;
}

function* directoryLength(store: ReadableStore, object: Named): Procedure<number | ObjectDamage> {
  const preamble = yield* readRange(store, object, 0, PREAMBLE_BYTES);
  if ("reason" in preamble) return preamble;
  const length = directoryBytesOf(preamble);
  return typeof length === "string" ? corrupt(length) : length;
}

/** Checks every frame. It stops when `take` returns false. */
export function* readBlocks(
  store: ReadableStore,
  object: Named,
  blocks: readonly Block[],
  take: (block: Block, records: BlockRecords | ObjectDamage) => Procedure<boolean> | boolean,
): Procedure<boolean> {
  for (const extent of extentsOf(blocks, REQUEST_BYTES_MAX)) {
    const bytes = yield* readRange(store, object, extent.position, extent.bytes);
    for (const block of extent.blocks) {
      // One damaged block does not hide its neighbours.
      const own =
        "reason" in bytes
          ? yield* readRange(store, object, block.position, block.bytes)
          : bytesOfBlock(bytes, extent, block);
      const records = "reason" in own ? own : decodeBlock(own, block, true);
      const taken = take(block, typeof records === "string" ? corrupt(records) : records);
      if (!(typeof taken === "boolean" ? taken : yield* taken)) return false;
    }
  }
  return true;
}

/** Runs `read` for several objects at once. */
export function* readEach<Object, Result>(
  objects: readonly Object[],
  read: (object: Object) => Procedure<Result>,
): Procedure<Result[]> {
  const results: Result[] = [];
  yield* forEachAtOnce([...objects.entries()], OBJECTS_AT_ONCE, function* ([nth, object]) {
    results[nth] = yield* read(object);
  });
  return results;
}
