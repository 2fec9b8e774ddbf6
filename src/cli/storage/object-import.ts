// `cairn offload import`: appends the records of a lost cluster's objects to a topic, each to the
// partition that it was in. A cursor has the offset at which the import of a partition began, so a
// repeated command knows how many records the topic has already.

import { createHash } from "node:crypto";
import { REAL_PACKING } from "../../adapters/packing.ts";
import { type FoundObject, listNewer, openObject } from "../../backup/offline/newer-objects.ts";
import { blocksByPartition, refuseForks, replay } from "../../backup/offline/object-replay.ts";
import { awaited, finish } from "../../backup/offline/procedure.ts";
import { type ReadableStore, readEach } from "../../backup/offline/stored-objects.ts";
import { describeGap, type LostOffsets } from "../../backup/rewind/losses.ts";
import { type CairnClient, CairnError } from "../../client/client.ts";
import { equalBytes } from "../../core/base/encoding/bytes.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { bodyOf, type Entry } from "../../core/entries/entry.ts";
import { recordsOfBody } from "../../core/entries/entry-records.ts";
import { markTombstones, timeOf } from "../../core/entries/record-batch.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { ProgressBar, printResult, printWarning } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";
import { countOf } from "./entry-lines.ts";
import { openStore, type StoreFlags } from "./offloaded.ts";
import { remindOfLosses } from "./shortfalls.ts";

const CURSOR_MS = 30 * 86_400_000;
const APPEND_BYTES = 256 * 1024;
/** What a record costs in an append, beside its own bytes. */
const RECORD_BYTES = 32;
const NAMED_MAX = 10;
const KEEPING_FLAGS = "--cleanup delete --retention unlimited --retention-bytes unlimited";

export interface ImportFlags extends StoreFlags {
  readonly topic?: string;
  readonly after?: string;
  readonly allowMissing?: boolean;
}

export interface Imported {
  readonly topic: string;
  appended: number;
  /** An earlier run has appended these. */
  skipped: number;
  readonly missing: LostOffsets[];
}

export async function runImport(folder: string, flags: ImportFlags & OutputFlags): Promise<void> {
  const result = await withClient(findTarget(flags), {}, (client) =>
    importObjects(client, folder, flags),
  );
  const { topic, appended, skipped, missing } = result;
  if (missing.length > 0) printWarning(["these records are missing:", ...missing.map(describeGap)]);
  const earlier = skipped > 0 ? `; an earlier run has appended ${grouped(skipped)}` : "";
  await printResult(flags, result, [
    `appended ${grouped(appended)} records to ${topic}${earlier}`,
    ...remindOfLosses(missing),
  ]);
}

export async function importObjects(
  client: CairnClient,
  folder: string,
  flags: ImportFlags,
): Promise<Imported> {
  const { topic, allowMissing = false } = flags;
  if (topic === undefined)
    throw new CommandError("--topic: missing; name the topic that gets the records", EXIT.usage);
  const after = countOf("--after", flags.after ?? "0");
  using store = await openStore(folder, folder, flags);
  const objects = await findObjects(store, folder, after, allowMissing);
  return await copyObjects(client, store, objects, { topic, after, allowMissing });
}

async function findObjects(
  store: ReadableStore,
  folder: string,
  after: number,
  allowMissing: boolean,
): Promise<FoundObject[]> {
  const folders = await finish(listNewer(store, "", after));
  const names = folders.get("");
  if (names === undefined) {
    const others = await finish(
      readEach([...folders], function* ([below, [name = ""]]) {
        const found = yield* openObject(store, name);
        return `  ${folder}/${below} has ${typeof found === "string" ? "some" : `those of ${found.directory.topic}`}`;
      }),
    );
    throw new CommandError(
      [`${folder} has no objects after entry ${after}`, ...others],
      EXIT.usage,
    );
  }
  const progress = new ProgressBar("opening objects", names.length);
  let done = 0;
  const opening = readEach(names, (name) => {
    progress.update(done++, `${grouped(done)} of ${grouped(names.length)}`);
    return openObject(store, name);
  });
  const all = await finish(opening).finally(() => progress.stop());
  const objects = all.filter((each) => typeof each !== "string");
  if (new Set(objects.map(({ directory }) => directory.topicId)).size > 1)
    throw new CommandError(`${folder} has objects of several topics`, EXIT.usage);
  if (objects.length === all.length) return objects;
  const lines = [
    `${all.length - objects.length} of ${all.length} objects cannot be read:`,
    ...all.flatMap((each) => (typeof each === "string" ? `  ${each}` : [])).slice(0, NAMED_MAX),
  ];
  if (objects.length === 0) throw new CommandError(lines);
  if (!allowMissing) throw new CommandError([...lines, ALLOW_MISSING]);
  printWarning(lines);
  return objects;
}

const ALLOW_MISSING = "to go on without these records, add --allow-missing";

async function copyObjects(
  client: CairnClient,
  store: ReadableStore,
  objects: readonly FoundObject[],
  { topic, after, allowMissing }: { topic: string; after: number; allowMissing: boolean },
): Promise<Imported> {
  const source = (objects[0] as FoundObject).directory;
  const partitions = blocksByPartition(objects);
  for (const blocks of partitions.values()) await refuseForks(store, blocks);
  const target = await targetOf(client, topic, Math.max(...partitions.keys()) + 1);
  const key = JSON.stringify([source.topic, source.topicId, after, target.id]);
  const prefix = `import/${createHash("sha256").update(key).digest("hex").slice(0, 16)}/`;
  const begun = new Map(
    (await client.listCursors(prefix)).map(({ name, offset }) => [name, offset]),
  );
  const result: Imported = { topic, appended: 0, skipped: 0, missing: [] };
  const progress = new ProgressBar("importing", [...partitions.values()].flat().length);
  let done = 0;
  const passed = () => progress.update(++done, `${grouped(result.appended)} records`);
  const copying = readEach([...partitions], function* ([partition, blocks]) {
    const missing = (startOffset: number, endOffset: number): void => {
      const gap = { topic: source.topic, partition, startOffset, endOffset };
      if (!allowMissing)
        throw new CommandError([
          "no intact object has these records:",
          describeGap(gap),
          ALLOW_MISSING,
        ]);
      result.missing.push(gap);
    };
    const end = target.partitions[partition]?.endOffset ?? 0;
    const start = begun.get(prefix + partition) ?? end;
    yield* awaited(
      client.commitCursor(prefix + partition, start, { anyOffset: true, ttlMs: CURSOR_MS }),
    );
    const batches = batchesOf(replay(store, blocks, { after, missing, passed }));
    const isCompacted = target.settings.cleanup !== "delete";
    yield* awaited(copyPartition(client, batches, { partition, start, end, isCompacted }, result));
  });
  await finish(copying).finally(() => progress.stop());
  return result;
}

async function targetOf(client: CairnClient, topic: string, partitions: number) {
  const target = await client.describeTopic(topic).catch(async (error: unknown) => {
    if (!(error instanceof CairnError && error.code === "unknown-topic")) throw error;
    // Does not create the topic: guessed settings could move keys to other partitions, or let retention
    // delete the records.
    throw new CommandError(
      [
        `the topic ${topic} does not exist, and the objects do not say how many partitions and which retention it had`,
        `create it as it was, with at least these partitions: cairn topics create ${quoted(topic)} --partitions ${partitions} ${KEEPING_FLAGS}`,
      ],
      EXIT.usage,
    );
  });
  if (target.partitions.length >= partitions) return target;
  const what = `the objects have ${partitions} partitions, and ${topic} has ${target.partitions.length}`;
  throw new CommandError(`${what}: add partitions, or name a new topic`, EXIT.usage);
}

type Batch = ReturnType<typeof recordsIn>;

function recordsIn(entry: Entry) {
  const views = recordsOfBody(entry, bodyOf(entry), REAL_PACKING);
  if (views === null)
    throw new CommandError(`the records of entry ${entry.index} cannot be unpacked`);
  return views.map((view) => {
    const { key, value, headers, isNull } = view;
    return {
      ...(key !== null && { key }),
      value,
      headers,
      ...(isNull !== undefined && { isNull }),
      createdMs: timeOf(view, entry.timestamp),
    };
  });
}

async function* batchesOf(blocks: AsyncIterable<readonly Entry[]>): AsyncGenerator<Batch> {
  const batch: Batch = [];
  let bytes = 0;
  for await (const entries of blocks) {
    for (const entry of entries) {
      for (const record of recordsIn(entry)) {
        let size = RECORD_BYTES + record.value.length + (record.key?.length ?? 0);
        for (const { name, value } of record.headers) size += name.length + value.length;
        if (batch.length > 0 && bytes + size > APPEND_BYTES) yield batch.splice(0);
        bytes = batch.push(record) === 1 ? size : bytes + size;
      }
    }
  }
  if (batch.length > 0) yield batch;
}

interface PartitionImport {
  readonly partition: number;
  readonly start: number;
  readonly end: number;
  readonly isCompacted: boolean;
}

/** The offsets from `start` to `end` must be the work of an earlier run. Its last record is compared. */
async function copyPartition(
  client: CairnClient,
  batches: AsyncIterable<Batch>,
  { partition, start, end, isCompacted }: PartitionImport,
  result: Imported,
): Promise<void> {
  const topic = client.topic(result.topic);
  const mixed = new CommandError([
    `partition ${partition} of ${result.topic} has other records after offset ${start}, where this import began`,
    "the import cannot continue there; name a new topic, to which no producer writes",
  ]);
  let next = start;
  let skipped: Batch[number] | undefined;
  const compare = async (): Promise<void> => {
    if (skipped === undefined) return;
    const { value, createdMs } = skipped;
    skipped = undefined;
    for await (const stored of topic.read({ partition, from: next - 1, limit: 1, follow: false }))
      if (
        stored.offset === next - 1 &&
        stored.timestampMs === createdMs &&
        equalBytes(stored.value, value)
      )
        return;
    throw mixed;
  };
  for await (const batch of batches) {
    const known = batch.splice(0, Math.max(0, end - next));
    skipped = known.at(-1) ?? skipped;
    next += known.length;
    result.skipped += known.length;
    if (batch.length === 0) continue;
    await compare();
    if (isCompacted) markTombstones(batch);
    await topic.append(batch, { partition, expectedEndOffset: next }).catch((error: unknown) => {
      throw error instanceof CairnError && error.code === "end-offset-mismatch" ? mixed : error;
    });
    next += batch.length;
    result.appended += batch.length;
  }
  await compare();
}
