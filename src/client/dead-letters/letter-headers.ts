// Writes and reads the headers that make a record a dead letter. A worker may read letters and fail at
// one. Its own letter then keeps the first one's headers under another prefix, and a replay restores them.

import { createHash } from "node:crypto";
import { DEAD_HEADER_PREFIX } from "../../core/base/dead-letters.ts";
import { DEFAULT_TOPIC, validateTopicName } from "../../core/entries/topics.ts";
import type { RecordInput } from "../arguments.ts";
import { headerTexts, type LogRecord, type ReadRecord, textOf } from "../reads/reader.ts";
import type { TopicRecord } from "../topics.ts";

const EARLIER_PREFIX = `${DEAD_HEADER_PREFIX}earlier-`;
/** A restored letter has this header, with the TOPIC/PARTITION/OFFSET of the first one. */
const COPY_HEADER = `${DEAD_HEADER_PREFIX}copy-of`;
const LONG_FACTS = /^(cause|stack|earlier-.*)$/;

/** What a letter says of itself. */
export interface LetterOrigin {
  readonly topic: string;
  readonly partition: number;
  readonly partitionId: number | undefined;
  readonly offset: number | undefined;
  readonly group: string | undefined;
}

/** Adds a header for each fact that is defined. "brief" drops the long headers of an earlier letter. */
export function withDeadHeaders(
  record: LogRecord,
  facts: object,
  earlier: "whole" | "brief" = "whole",
): RecordInput {
  const isLetter = originOf(record) !== null;
  const kept = (record.headers ?? []).flatMap((header) => {
    if (!header.name.startsWith(DEAD_HEADER_PREFIX)) return header;
    const fact = header.name.slice(DEAD_HEADER_PREFIX.length);
    if (!isLetter || (earlier === "brief" && LONG_FACTS.test(fact))) return [];
    return { ...header, name: EARLIER_PREFIX + fact };
  });
  const added = Object.entries(facts)
    .filter(([, value]) => value !== undefined)
    .map(([fact, value]) => ({ name: DEAD_HEADER_PREFIX + fact, value: `${value}` }));
  return { ...record, headers: [...kept, ...added] };
}

/** Returns the record as it was before it became this letter. */
export function restored(letter: LogRecord): ReadRecord {
  const headers = (letter.headers ?? []).flatMap((header) => {
    if (!header.name.startsWith(DEAD_HEADER_PREFIX)) return header;
    if (!header.name.startsWith(EARLIER_PREFIX)) return [];
    return { ...header, name: DEAD_HEADER_PREFIX + header.name.slice(EARLIER_PREFIX.length) };
  });
  const isLetter = headers.some(({ name }) => name.startsWith(DEAD_HEADER_PREFIX));
  if (isLetter && !headers.some(({ name }) => name === COPY_HEADER)) {
    const { topic, partition, offset } = originOf(letter) ?? {};
    headers.push({ name: COPY_HEADER, value: Buffer.from(`${topic}/${partition}/${offset}`) });
  }
  return { ...letter, headers };
}

/** Returns the offset of the letter in the same partition that this one claims to be a copy of, or null. */
export function earlierOffsetOf(topic: string, letter: TopicRecord): number | null {
  const header = letter.headers?.find(({ name }) => name === COPY_HEADER);
  const [place, prefix] = [header && textOf(header.value), `${topic}/${letter.partition}/`];
  const offset = place?.startsWith(prefix) ? numberOf(place.slice(prefix.length)) : undefined;
  return offset !== undefined && offset < letter.offset ? offset : null;
}

/** Returns null unless the headers name a valid topic and partition. */
export function originOf(letter: LogRecord): LetterOrigin | null {
  const headers = headerTexts(letter);
  const [topic, group] = ["topic", "group"].map((fact) => headers[DEAD_HEADER_PREFIX + fact]);
  const [partition, partitionId, offset] = ["partition", "partition-id", "offset"].map((fact) =>
    numberOf(headers[DEAD_HEADER_PREFIX + fact]),
  );
  if (topic === undefined || partition === undefined) return null;
  if (topic !== DEFAULT_TOPIC && validateTopicName(topic) !== null) return null;
  return { topic, partition, partitionId, offset, group };
}

/**
 * Hashes the place, key and value of a letter's record. The partition's id cannot replace the key and
 * value: ids repeat across clusters, and older letters have none.
 */
export function identityOf(letter: TopicRecord, origin: LetterOrigin | null): string {
  const place =
    origin?.offset === undefined
      ? `${letter.partition}/${letter.offset}`
      : `${origin.topic}/${origin.partition}/${origin.offset}`;
  return createHash("sha256")
    .update(`${place}/${letter.key?.length}/`)
    .update(letter.key ?? "")
    .update(letter.value)
    .digest("base64");
}

function numberOf(text = ""): number | undefined {
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}
