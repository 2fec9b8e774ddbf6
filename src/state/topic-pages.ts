// Topics and partitions in a checkpoint, as bytes. They are divided into pages by the numbers of
// the partitions, so that a checkpoint encodes only the pages that have changed since the last one.
// docs/formats.md has the layout.

import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import { FieldReader, FieldWriter } from "../base/encoding/varint.ts";
import { isCount, type LogIndex, type Offset, type PartitionId, type WallMs } from "../base/ids.ts";
import { faultOfTopicSettings, TOPIC_SETTINGS, type TopicSettings } from "../base/topics.ts";
import { firstKept, type Partition, type Topic } from "./topic.ts";

/** Partition numbers of one page. */
const PAGE_PARTITIONS = 1024;

export interface TopicPage {
  readonly number: number;
  readonly bytes: Uint8Array;
  /** The lowest `keptFrom` of its partitions with records. */
  readonly keptFrom: LogIndex;
  readonly isEmpty: boolean;
}

/** The data that a page is encoded from. */
export interface PageContent {
  /** The topic whose first partition this is. */
  topicAt(first: PartitionId): Topic | undefined;
  partitionAt(id: PartitionId): Partition | undefined;
}

export interface DecodedPage {
  readonly topics: readonly Topic[];
  readonly partitions: readonly (readonly [PartitionId, Partition])[];
}

export function pageOf(id: PartitionId): number {
  return Math.floor(id / PAGE_PARTITIONS);
}

export function encodePage(number: number, content: PageContent): TopicPage {
  const topics: Topic[] = [];
  const partitions: (readonly [PartitionId, Partition])[] = [];
  const end = (number + 1) * PAGE_PARTITIONS;
  for (let id = (number * PAGE_PARTITIONS) as PartitionId; id < end; id++) {
    const topic = content.topicAt(id);
    const partition = content.partitionAt(id);
    if (topic !== undefined) topics.push(topic);
    if (partition !== undefined) partitions.push([id, partition]);
  }
  const writer = new FieldWriter();
  writer.varint(topics.length);
  for (const topic of topics) putTopic(writer, topic);
  writer.varint(partitions.length);
  for (const [id, partition] of partitions) {
    writer.varint(id);
    writer.varint(partition.startOffset);
    writer.varint(partition.endOffset);
    writer.varint(partition.keptFrom);
    writer.varint(partition.changedIndex);
    writer.varint(partition.fenceIndex);
    writer.view(encodeUtf8(partition.fence));
  }
  const keptFrom = firstKept(partitions.map(([, partition]) => partition));
  const isEmpty = topics.length + partitions.length === 0;
  return { number, bytes: writer.written().slice(), keptFrom, isEmpty };
}

function putTopic(writer: FieldWriter, topic: Topic): void {
  writer.view(encodeUtf8(topic.name));
  writer.varint(topic.createdIndex);
  writer.varint(topic.createdAt);
  writer.varint(topic.changedIndex);
  writer.view(encodeUtf8(changedSettings(topic.settings)));
  writer.varint(topic.partitions.length);
  let before = 0;
  for (const id of topic.partitions) {
    writer.varint(id - before);
    before = id;
  }
}

/** JSON with the settings that are not the default; empty if there are none. */
function changedSettings(settings: TopicSettings): string {
  const names = Object.keys(TOPIC_SETTINGS) as (keyof TopicSettings)[];
  const changed = names.filter((name) => settings[name] !== TOPIC_SETTINGS[name]);
  if (changed.length === 0) return "";
  return JSON.stringify(Object.fromEntries(changed.map((name) => [name, settings[name]])));
}

/** Null if the bytes are not valid. */
export function decodePage(bytes: Uint8Array): DecodedPage | null {
  const reader = new FieldReader(bytes);
  const topics: Topic[] = [];
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    const topic = readTopic(reader);
    if (topic === null) return null;
    topics.push(topic);
  }
  const partitions: (readonly [PartitionId, Partition])[] = [];
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    const id = reader.varint() as PartitionId;
    const startOffset = reader.varint() as Offset;
    const endOffset = reader.varint() as Offset;
    const keptFrom = reader.varint() as LogIndex;
    const changedIndex = reader.varint() as LogIndex;
    const fenceIndex = reader.varint() as LogIndex;
    const fence = decodeUtf8(reader.view());
    if (fence === null) return null;
    partitions.push([id, { startOffset, endOffset, keptFrom, fence, fenceIndex, changedIndex }]);
  }
  return reader.ok && reader.at === reader.end ? { topics, partitions } : null;
}

function readTopic(reader: FieldReader): Topic | null {
  const name = decodeUtf8(reader.view());
  const createdIndex = reader.varint() as LogIndex;
  const createdAt = reader.varint() as WallMs;
  const changedIndex = reader.varint() as LogIndex;
  const settings = settingsIn(reader.view());
  const partitions: PartitionId[] = [];
  let last = 0;
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    last += reader.varint();
    partitions.push(last as PartitionId);
  }
  const isValid = reader.ok && isCount(last) && partitions.length > 0;
  if (name === null || settings === null || !isValid) return null;
  return { name, partitions, settings, createdIndex, createdAt, changedIndex };
}

function settingsIn(bytes: Uint8Array): TopicSettings | null {
  if (bytes.length === 0) return TOPIC_SETTINGS;
  const text = decodeUtf8(bytes);
  if (text === null) return null;
  try {
    const settings = { ...TOPIC_SETTINGS, ...JSON.parse(text) } as TopicSettings;
    return faultOfTopicSettings(settings) === null ? settings : null;
  } catch {
    return null;
  }
}
