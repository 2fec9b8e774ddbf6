// The offloaded objects that a backup needs. It has only their names: the records are in the store,
// where the cluster that wrote them deletes them some time after they expire.

import { Failure } from "../core/base/failure.ts";
import type { Control } from "../core/entries/entry.ts";
import { writerOf } from "../core/entries/offload.ts";
import type { Directory } from "../core/offload/object-format.ts";
import type { ObjectRow } from "../core/state/offload-checkpoint.ts";
import type { State } from "../core/state/state.ts";
import type { Procedure } from "./offline/procedure.ts";
import {
  type ObjectDamage,
  type ReadableStore,
  readBlocks,
  readDirectory,
  readEach,
  readRange,
} from "./offline/stored-objects.ts";
import type { LostOffsets } from "./rewind/losses.ts";

/** An error names at most this many objects. */
const NAMED_MAX = 10;

export interface NeededObject extends ObjectRow {
  readonly topic: string;
}

export interface NeededObjects {
  /** Where the cluster wrote its last object. */
  readonly address: string;
  /** By topic, and then oldest first. */
  readonly objects: readonly NeededObject[];
  readonly bytes: number;
  /** Of the keys that encrypt them. */
  readonly keyIds: readonly string[];
  /** So many are another cluster's, which may delete them at any time. */
  readonly borrowed: number;
  /** The minimum time after the backup for which the cluster keeps its own objects. */
  readonly keepMs: number;
}

export interface DamagedObject extends ObjectDamage {
  readonly topic: string;
  readonly name: string;
}

export interface ObjectCheck {
  /** Gets the address in the backup. Null if no object may be read. */
  readonly open: ((address: string) => Procedure<ReadableStore>) | null;
  /** Where the operator says that the objects are. */
  readonly address?: string | undefined;
  /** Read every byte, instead of the directory and the last byte. */
  readonly isThorough: boolean;
  readonly progress?: (done: number, total: number) => void;
}

/** Null if the state lists no objects but those that are `dropped`. */
export function objectsNeededBy(state: State, dropped?: ReadonlySet<string>): NeededObjects | null {
  const { offload } = state.topics;
  const objects = offload.topics
    .toSorted((a, b) => a.id - b.id)
    .flatMap(({ id: topicId, objects: rows }) => {
      const topic = state.topics.withId(topicId)?.name ?? "";
      return rows.filter(({ name }) => !dropped?.has(name)).map((row) => ({ topic, ...row }));
    });
  if (objects.length === 0) return null;
  const writer = offload.writerIn(state.committedMembership.founding?.id ?? "");
  return {
    address: offload.use.address,
    objects,
    bytes: objects.reduce((sum, { bytes }) => sum + bytes, 0),
    keyIds: [...new Set(objects.flatMap(({ keyId }) => (keyId === "" ? [] : keyId)))],
    borrowed: objects.filter(({ name }) => writerOf(name) !== writer).length,
    keepMs: state.settings.committed["offload-keep-ms"],
  };
}

/** Throws a Failure if the store cannot be reached, or a key is not at hand. */
export function* findDamaged(
  { address, objects }: NeededObjects,
  { open, isThorough, progress }: ObjectCheck,
): Procedure<DamagedObject[]> {
  if (open === null) return [];
  const store = yield* open(address);
  let done = 0;
  const found = yield* readEach(objects, function* (object) {
    const damage = yield* damageOf(store, object, isThorough);
    progress?.(++done, objects.length);
    return damage === null ? [] : [{ topic: object.topic, name: object.name, ...damage }];
  });
  return found.flat();
}

function* damageOf(
  store: ReadableStore,
  object: ObjectRow,
  isThorough: boolean,
): Procedure<ObjectDamage | null> {
  const directory = yield* readDirectory(store, object);
  if ("reason" in directory) return directory;
  if (!isThorough) {
    const last = yield* readRange(store, object, object.bytes - 1, 1);
    return "reason" in last ? last : null;
  }
  let damage: ObjectDamage | null = null;
  yield* readBlocks(store, object, directory.blocks, (_, records) => {
    if ("reason" in records) damage = records;
    return damage === null;
  });
  return damage;
}

export function describeDamaged(damaged: readonly DamagedObject[]): string[] {
  const more = damaged.length - NAMED_MAX;
  return damaged
    .slice(0, NAMED_MAX)
    .map(({ topic, name, what }) => `  ${name}, of the topic ${topic}: ${what}`)
    .concat(more > 0 ? [`  and ${more} more`] : []);
}

export class DamagedObjectsError extends Failure {
  constructor({ objects }: NeededObjects, damaged: readonly DamagedObject[], advice: string) {
    super([
      `${damaged.length} of the backup's ${objects.length} offloaded objects cannot be read:`,
      ...describeDamaged(damaged),
      "a cluster deletes an object once it has expired and offload-keep-ms has passed",
      "if the objects were moved, give their address with --offload-to",
      advice,
    ]);
  }
}

export interface DroppedObjects {
  /** Entries for the end of the restored log. */
  readonly controls: Control[];
  readonly gaps: LostOffsets[];
  readonly names: Set<string>;
}

/**
 * Lets each topic begin after its oldest objects if they are missing, as the old cluster does since it
 * deleted them. Other damaged objects stay listed: to drop one would discard all intact ones before it.
 */
export function* dropMissing(
  state: State,
  damaged: readonly DamagedObject[],
  store: ReadableStore,
): Procedure<DroppedObjects> {
  const missing = new Set(damaged.flatMap((each) => (each.reason === "missing" ? each.name : [])));
  const dropped: DroppedObjects = { controls: [], gaps: [], names: new Set() };
  const { topics } = state;
  for (const { id: topicId, objects } of topics.offload.topics) {
    const next = objects.find(({ name }) => !missing.has(name));
    const gone = objects.filter(({ index }) => index < (next?.index ?? Infinity));
    const topic = topics.withId(topicId);
    const lastIndex = gone.at(-1)?.index;
    if (lastIndex === undefined || topic === null) continue;
    const directory: Directory | ObjectDamage | null =
      next === undefined ? null : yield* readDirectory(store, next);
    // Only the next directory says where the dropped records end.
    if (directory !== null && "reason" in directory) continue;
    const starts = topic.partitions.flatMap((id, partition) => {
      const from = topics.offload.startOf(id);
      const startOffset =
        directory === null
          ? topics.committedRecords(id).startOffset
          : (directory.partitions.get(id)?.before.endOffset ?? from);
      if (startOffset <= from) return [];
      dropped.gaps.push({
        topic: topic.name,
        partition,
        startOffset: from,
        endOffset: startOffset,
      });
      return { id, startOffset };
    });
    dropped.controls.push({
      kind: "offload",
      change: { kind: "dropped", topicId, lastIndex, starts },
    });
    for (const { name } of gone) dropped.names.add(name);
  }
  return dropped;
}
