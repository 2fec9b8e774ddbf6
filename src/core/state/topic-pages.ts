// Topics and partitions in a checkpoint, as bytes. They are divided into pages by the numbers of
// the partitions, so that a checkpoint encodes only the pages that have changed since the last one.
// Partition 0 is in the checkpoint's head, not in a page. docs/internals/formats.md has the layout.

import { decodeUtf8 } from "../base/encoding/utf8.ts";
import { FieldReader, FieldWriter } from "../base/encoding/varint.ts";
import {
  DEFAULT_PARTITION,
  isCount,
  type LogIndex,
  type Offset,
  type PartitionId,
  type WallMs,
} from "../base/ids.ts";
import {
  optionalNamesIn,
  TOPIC_SETTINGS,
  type TopicSettings,
  validateStoredSettings,
} from "../entries/topics.ts";
import { type History, LATEST, Versioned, VersionedMap } from "./history.ts";
import type { Steps } from "./steps.ts";
import { firstKept, NOTHING_KEPT, type Partition, type TopicEntry } from "./topic.ts";

/** Partition numbers of one page. */
export const PAGE_PARTITIONS = 1024;

export interface TopicPage {
  readonly number: number;
  readonly bytes: Uint8Array;
}

/** The data that a page is encoded from. */
export interface PageContent {
  /** The topic whose first partition this is. */
  topicAt(first: PartitionId, index: LogIndex): TopicEntry | undefined;
  partitionAt(id: PartitionId, index: LogIndex): Partition | undefined;
}

export interface DecodedPage {
  readonly topics: readonly TopicEntry[];
  readonly partitions: readonly (readonly [PartitionId, Partition])[];
}

interface Page {
  readonly number: number;
  /** The first entry that its partitions need. */
  readonly keptFrom: LogIndex;
  /** All versions of the page share it. The bytes are valid from the entry `changedIndex` on. */
  readonly cache: { changedIndex: LogIndex; bytes: Uint8Array | null };
}

/** The pages that are not empty. A trim searches one page for the oldest record, not all partitions. */
export class TopicPages {
  readonly #history: History;
  readonly #content: PageContent;
  readonly #pages: VersionedMap<number, Page>;
  readonly #keptFrom: Versioned<LogIndex>;

  constructor(history: History, content: PageContent) {
    this.#history = history;
    this.#content = content;
    this.#pages = new VersionedMap(history);
    this.#keptFrom = new Versioned(history, NOTHING_KEPT);
  }

  /** The first entry that any page needs. */
  keptFromAt(index: LogIndex): LogIndex {
    return this.#keptFrom.at(index);
  }

  /** The pages after the entry at `index`, ascending. */
  *at(index: LogIndex): Steps<TopicPage[]> {
    const pages: TopicPage[] = [];
    for (const { number, cache } of this.#pages.values(index).sort((a, b) => a.number - b.number)) {
      const isSettled = cache.changedIndex <= Math.min(index, this.#history.committed);
      const cached = isSettled ? cache.bytes : null;
      const bytes = cached ?? encodePage(number, this.#content, index);
      if (isSettled) cache.bytes = bytes;
      pages.push({ number, bytes });
      if (cached === null) yield bytes.length;
    }
    return pages;
  }

  topicChanged({ partitions }: TopicEntry): void {
    this.#touch(partitions[0] as PartitionId);
  }

  topicDeleted({ partitions }: TopicEntry): void {
    const pages = new Set(partitions.map((id) => this.#touch(id) as Page));
    for (const page of pages) this.#search(page);
  }

  partitionChanged(id: PartitionId, before: Partition | undefined, after: Partition): void {
    const page = this.#touch(id);
    const keptFrom = firstKept(after);
    if (page === null || keptFrom === page.keptFrom) return;
    if (keptFrom < page.keptFrom) {
      this.#pages.set(page.number, { ...page, keptFrom });
      if (keptFrom < this.#keptFrom.latest) this.#keptFrom.set(keptFrom);
    } else if (firstKept(before) === page.keptFrom) this.#search(page);
  }

  #touch(id: PartitionId): Page | null {
    if (id === DEFAULT_PARTITION) return null;
    const number = Math.floor(id / PAGE_PARTITIONS);
    const changedIndex = this.#history.end;
    let page = this.#pages.get(number);
    if (page === undefined) {
      page = { number, keptFrom: NOTHING_KEPT, cache: { changedIndex, bytes: null } };
      this.#pages.set(number, page);
    }
    page.cache.changedIndex = changedIndex;
    page.cache.bytes = null;
    return page;
  }

  /** The page has lost records, which may have been its oldest or its last. */
  #search(page: Page): void {
    let keptFrom = NOTHING_KEPT;
    let isEmpty = true;
    const [first, end] = rangeOf(page.number);
    // PERF: retention trims in ascending order, so the search from the end stops early.
    for (let id = (end - 1) as PartitionId; id >= first; id--) {
      const partition = this.#content.partitionAt(id, LATEST);
      isEmpty &&= (partition ?? this.#content.topicAt(id, LATEST)) === undefined;
      keptFrom = Math.min(keptFrom, firstKept(partition)) as LogIndex;
      if (!isEmpty && keptFrom === page.keptFrom) return;
    }
    this.#pages.set(page.number, isEmpty ? undefined : { ...page, keptFrom });
    if (page.keptFrom > this.#keptFrom.latest) return;
    const lowest = this.#pages
      .values()
      .reduce((low: number, each) => Math.min(low, each.keptFrom), keptFrom);
    this.#keptFrom.set(lowest as LogIndex);
  }
}

/** The first partition of a page, and that of the next. */
function rangeOf(number: number): readonly [PartitionId, number] {
  return [Math.max(1, number * PAGE_PARTITIONS) as PartitionId, (number + 1) * PAGE_PARTITIONS];
}

/** The pages of a state that no log has produced. `partitions` has all those of the topics. */
export function pagesOf(
  topics: readonly TopicEntry[],
  partitions: ReadonlyMap<PartitionId, Partition>,
): TopicPage[] {
  const firsts = new Map(topics.map((topic) => [topic.partitions[0], topic]));
  const content: PageContent = {
    topicAt: (id) => firsts.get(id),
    partitionAt: (id) => partitions.get(id),
  };
  const ids = [...partitions.keys()].filter((id) => id !== DEFAULT_PARTITION);
  return [...new Set(ids.map((id) => Math.floor(id / PAGE_PARTITIONS)))]
    .sort((a, b) => a - b)
    .map((number) => ({ number, bytes: encodePage(number, content, LATEST) }));
}

function encodePage(number: number, content: PageContent, index: LogIndex): Uint8Array {
  const topics: TopicEntry[] = [];
  const partitions: (readonly [PartitionId, Partition])[] = [];
  const [first, end] = rangeOf(number);
  for (let id = first; id < end; id++) {
    const topic = content.topicAt(id, index);
    const partition = content.partitionAt(id, index);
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
    writer.text(partition.fence);
  }
  return writer.written().slice();
}

function putTopic(writer: FieldWriter, topic: TopicEntry): void {
  writer.text(topic.name);
  writer.varint(topic.createdIndex);
  writer.varint(topic.createdAt);
  writer.varint(topic.changedIndex);
  writer.text(changedSettings(topic.settings));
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
  // Sorted, so that the bytes do not depend on whether a member began from a checkpoint.
  changed.push(
    ...optionalNamesIn(settings)
      .filter((name) => settings[name] !== null)
      .sort(),
  );
  if (changed.length === 0) return "";
  return JSON.stringify(Object.fromEntries(changed.map((name) => [name, settings[name]])));
}

/** Null if the bytes are not valid. */
export function decodePage(bytes: Uint8Array): DecodedPage | null {
  const reader = new FieldReader(bytes);
  const topics: TopicEntry[] = [];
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

function readTopic(reader: FieldReader): TopicEntry | null {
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
    return validateStoredSettings(settings) === null ? settings : null;
  } catch {
    return null;
  }
}
