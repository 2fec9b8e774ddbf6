// Reads everything that a client can see of a cluster. The client of the old build has written the
// result to expected.json, and today's client must get the same.

import { createHash } from "node:crypto";
import type { CairnClient, LogRecord } from "../../../src/client/client.ts";

/** What the build that wrote a cluster could do. */
export interface Abilities {
  readonly hasTopics: boolean;
  readonly featureLevel: number;
}

/** Only n0 has the entry that sets this cursor, so it may be committed or lost. */
export const TAIL_CURSOR = "tail";
/** The topic `default` is trimmed to here. */
export const START_OFFSET = 18;
const GROUPS = ["mailer", "stale", "till", "letters", "later", "gaps"];
const CLUSTER_SETTINGS = ["topic-partitions", "groups-max", "producer-expiry-ms"];

export async function readContent(client: CairnClient, { hasTopics, featureLevel }: Abilities) {
  const cursors = (await client.listCursors()).filter(({ name }) => name !== TAIL_CURSOR);
  return {
    default: summarize(await readAll(client.read({ from: START_OFFSET }))),
    cursors: cursors.map(({ name, offset }) => `${name}=${offset}`),
    ...(hasTopics && { topics: await readTopics(client), groups: await readGroups(client) }),
    ...(featureLevel >= 3 && { settings: await readSettings(client) }),
    ...(featureLevel >= 4 && { access: await readAccess(client) }),
  };
}
export type Content = Awaited<ReturnType<typeof readContent>>;

async function readAll(records: AsyncIterable<LogRecord>): Promise<LogRecord[]> {
  const all: LogRecord[] = [];
  for await (const record of records) all.push(record);
  return all;
}

const hex = (bytes: Uint8Array | null | undefined): string =>
  Buffer.from(bytes ?? []).toString("hex");

/** The number of records, their offsets, and a hash of all their fields. */
function summarize(records: readonly LogRecord[]): string {
  const rows = records.map(({ offset, timestampMs, key, value, isNull, headers = [] }) => {
    const pairs = headers.map((header) => [header.name, hex(header.value)]);
    return [offset, timestampMs, hex(key), isNull === true ? null : hex(value), pairs];
  });
  const hash = createHash("sha256").update(JSON.stringify(rows)).digest("hex").slice(0, 16);
  const span = records.length === 0 ? "" : ` at ${records[0]?.offset}..${records.at(-1)?.offset}`;
  return `${records.length} records${span}, ${hash}`;
}

/** Compaction may remove the others at any time. */
function keepLatest(records: readonly LogRecord[]): LogRecord[] {
  const latest = new Map(records.map((record) => [hex(record.key), record]));
  return records.filter((record) => latest.get(hex(record.key)) === record && record.value.length);
}

async function readTopics(client: CairnClient) {
  const names = (await client.listTopics()).map(({ name }) => name).sort();
  const topics: Record<string, { settings: string; partitions: string[] }> = {};
  for (const name of names.filter((each) => each !== "default")) {
    const { partitions, settings } = await client.describeTopic(name);
    const summaries: string[] = [];
    for (const partition of partitions.keys()) {
      const records = await readAll(client.topic(name).read({ partition }));
      summaries.push(summarize(settings.cleanup === "compact" ? keepLatest(records) : records));
    }
    const { cleanup, retentionBytes, recordBytesMax } = settings;
    const limits = name === "orders" ? `, ${retentionBytes} bytes, ${recordBytesMax} each` : "";
    topics[name] = { settings: `${cleanup}${limits}`, partitions: summaries };
  }
  return topics;
}

async function readGroups(client: CairnClient): Promise<string[]> {
  const lines: string[] = [];
  for (const name of GROUPS)
    lines.push(`${name}: ${JSON.stringify(await client.group(name).committed("orders"))}`);
  return lines;
}

async function readSettings(client: CairnClient): Promise<string[]> {
  const settings = await client.listSettings();
  const changed = settings.filter(({ name }) => CLUSTER_SETTINGS.includes(name));
  return changed.map(({ name, value }) => `${name}=${value}`).sort();
}

async function readAccess(client: CairnClient): Promise<string[]> {
  const { users, rules } = await client.listAccess();
  const lines = rules.map((rule) => `${rule.permission} ${rule.principal} ${rule.name}`);
  return [JSON.stringify(users), ...lines.sort()];
}
