// Histories of 200-byte records that were appended one at a time to a single node, and their space on
// its disk. Cairn packs a file after an hour, so its node is then restarted with a clock that is ahead.

import { readdirSync, statSync } from "node:fs";
import { filesIn } from "../archive/bed.ts";
import type { CairnAccess } from "./replays.ts";
import { progress, syncDisk } from "./rounds.ts";
import type { System } from "./systems.ts";

export interface History {
  readonly what: string;
  /** Its name says what it holds, and ends in its number of partitions. */
  readonly topic: string;
  readonly compression?: "gzip";
  /** What Kafka has in its place. */
  readonly kafkaTopic?: string;
}

/** Their records are interleaved. Kafka would compress each record alone, which only slows its replay. */
export const NARROW_HISTORIES: readonly History[] = [
  { what: "JSON", topic: "json-1" },
  { what: "JSON with gzip", topic: "json-gzip-1", compression: "gzip", kafkaTopic: "json-1" },
  { what: "random bytes", topic: "random-1" },
];
export const WIDE_HISTORY: History = { what: "JSON in 600 busy partitions", topic: "json-600" };

const FILLER_TOPIC = "random-filler-1";
const CHUNK_RECORDS = 2000;
/** A merge is over when it has not written for this long. */
const QUIET_MS = 3000;
const WAIT_MS_MAX = 600_000;

/** Appends about `records` to each history. For Cairn, returns the merge that will pack them. */
export async function appendHistories(
  system: System,
  histories: readonly History[],
  records: number,
): Promise<Merge | null> {
  const { cairn, name } = system;
  const own = histories.filter(({ kafkaTopic }) => cairn !== null || kafkaTopic === undefined);
  for (const { topic, compression = "" } of own)
    await system.ask(`create ${topic} ${topic.split("-").at(-1)} ${compression}`);
  const topics = own.map(({ topic }) => topic).join();
  progress(`appending ${records} single records to each of ${topics} of ${name}`);
  for (let left = records * own.length; left > 0; left -= CHUNK_RECORDS)
    await system.ask(`events ${topics} ${Math.min(left, CHUNK_RECORDS)}`);
  syncDisk(system.folder);
  if (cairn === null) return null;
  // Nothing leaves the active segment.
  const segments = cairn.files(".store");
  await system.ask(`create ${FILLER_TOPIC} 1`);
  while (cairn.files(".store").every((file) => segments.includes(file)))
    await system.ask(`events ${FILLER_TOPIC} ${CHUNK_RECORDS}`);
  return new Merge(cairn, segments);
}

/** Follows a node's files until it has archived these segments, and copied their live records. */
export class Merge {
  readonly #cairn: CairnAccess;
  readonly #segments: readonly string[];
  readonly #dueAt = Date.now();

  constructor(cairn: CairnAccess, segments: readonly string[]) {
    this.#cairn = cairn;
    this.#segments = segments;
  }

  /** A segment that becomes an archive file keeps its time, so only a copy has a later one. */
  #times(ending: string): number[] {
    const files = this.#cairn.files(ending);
    return files.flatMap((file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? []);
  }

  /** A copy gets its table last. */
  get #isCopying(): boolean {
    return this.#times(".archive").length > this.#times(".table").length;
  }

  hasPackedSince(time: number): boolean {
    return this.#isCopying || this.#times(".archive").some((each) => each >= time);
  }

  /** Throws if that takes too long. */
  isDone(): boolean {
    const now = Date.now();
    const isArchived = !this.#cairn.files(".store").some((file) => this.#segments.includes(file));
    const isCopy = (time: number) => time > this.#dueAt && time < now - QUIET_MS;
    if (isArchived && !this.#isCopying && this.#times(".archive").every(isCopy)) return true;
    if (now > this.#dueAt + WAIT_MS_MAX) throw new Error("the records were not merged");
    return false;
  }
}

/** With indexes. Cairn's are shared, so each record of the node's histories gets an equal part of them. */
export async function cairnBytesPerRecord(cairn: CairnAccess, topic: string): Promise<number> {
  const topics = await cairn.client.listTopics({ sizes: true });
  const partitionsOf = (isWanted: (name: string) => boolean) =>
    topics.flatMap(({ name, partitions }) => (isWanted(name) ? partitions : []));
  const own = partitionsOf((name) => name === topic);
  const all = partitionsOf((name) => /^(json|random)-/.test(name));
  const recordsIn = (partitions: typeof own) => sum(partitions.map(({ endOffset }) => endOffset));
  const tableBytes = sum(cairn.files(".table").map((file) => statSync(file).size));
  return (
    sum(own.map(({ sizeBytes = 0 }) => sizeBytes)) / recordsIn(own) + tableBytes / recordsIn(all)
  );
}

/** Without its indexes, which are preallocated. `create` has put a record into each partition. */
export function kafkaBytesPerRecord(directory: string, topic: string, records: number): number {
  const partitions = readdirSync(directory).filter((name) => name.replace(/-\d+$/, "") === topic);
  const files = partitions.flatMap((name) => filesIn(directory, name));
  const bytes = sum(files.flatMap(({ name, size }) => (name.endsWith(".log") ? size : [])));
  return bytes / (records + partitions.length);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
