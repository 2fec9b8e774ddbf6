// Reads one page of a topic's records for the console, and turns their bytes into text.

import { isUtf8 } from "node:buffer";

import type { CairnClient, TopicRecord } from "../../client/client.ts";
import { startsOfLast } from "../records/last-records.ts";
import type { RecordPage, RecordQuery, RecordRow, Shown } from "./view/model.ts";

const PAGE_RECORDS = 50;
/** A search returns after so many records, and the page asks it to go on. */
const SEARCHED_MAX = 50_000;
const SHOWN_BYTES_MAX = 16 * 1024;
const INDENT_MAX = 20;

export async function readPage(
  client: CairnClient,
  { topic, from, search }: RecordQuery,
): Promise<RecordPage> {
  const description = await client.describeTopic(topic);
  const { partitions } = description;
  const each = Math.ceil(PAGE_RECORDS / partitions.length);
  const starts = from === "newest" ? await startsOfLast(client, description, each) : from;
  const next = partitions.map(({ startOffset, endOffset }, nth) => {
    const offset = starts === "oldest" ? 0 : (starts[nth] ?? 0);
    return Math.min(endOffset, Math.max(startOffset, offset));
  });
  const records: RecordRow[] = [];
  let searched = 0;
  let isAtEnd = true;
  const read = client.topic(topic).read({ from: [...next], ifTrimmed: "earliest", ifHeld: "end" });
  for await (const record of read) {
    isAtEnd = records.length < each * partitions.length && searched++ < SEARCHED_MAX;
    if (!isAtEnd) break;
    next[record.partition] = record.offset + 1;
    if (contains(record, search)) records.push(rowOf(record));
  }
  return { records: records.sort((a, b) => a.timestampMs - b.timestampMs), next, isAtEnd };
}

function contains({ key, value, headers = [] }: TopicRecord, text: string): boolean {
  const has = (bytes?: Uint8Array) => bytes !== undefined && bufferOf(bytes).includes(text);
  return has(value) || has(key) || headers.some((header) => has(header.value));
}

function rowOf(record: TopicRecord): RecordRow {
  const { partition, offset, timestampMs, key, headers = [] } = record;
  return {
    partition,
    offset,
    timestampMs,
    key: key === undefined ? null : shown(key),
    value: record.isNull === true ? null : shown(record.value),
    headers: headers.map(({ name, value }) => ({ name, value: shown(value) })),
  };
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function shown(bytes: Uint8Array): Shown {
  const head = bufferOf(bytes).subarray(0, SHOWN_BYTES_MAX);
  const omittedBytes = bytes.length - head.length;
  if (!isUtf8(bytes) || head.includes(0))
    return { kind: "hex", text: head.toString("hex"), omittedBytes };
  const text = head.toString();
  return isJson(text)
    ? { kind: "json", text: indented(text), omittedBytes }
    : { kind: "text", text, omittedBytes };
}

function isJson(text: string): boolean {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

/** Changes only white space. Parsing and printing would round ids above 2^53. */
function indented(json: string): string {
  let depth = 0;
  const newLine = (change: number): string => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  };
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}
