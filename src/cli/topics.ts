// `cairn topics`: creates, lists, describes, configures and deletes topics.

import type { TopicDescription } from "../client/client.ts";
import type { Cleanup, TopicSettings } from "../entries/topics.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { grouped, paint, printNote, printResult } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import { hintOf, type OutputFlags, quoted } from "./hints.ts";

export interface SettingFlags {
  readonly retention?: string;
  readonly retentionBytes?: string;
  readonly cleanup?: string;
  readonly recordBytesMax?: string;
  readonly compactAfter?: string;
  readonly tombstones?: string;
}

export interface TopicFlags extends OutputFlags, SettingFlags {
  readonly partitions?: string;
}

const TIME_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const SIZES = { "": 1, K: 1024, M: 1024 ** 2, G: 1024 ** 3, T: 1024 ** 4 } as const;
const UNLIMITED = "unlimited";

/** Kafka's users write -1 or 2^63-1. */
function isUnlimited(text: string, amount: number): boolean {
  return text === UNLIMITED || text === "-1" || amount >= Number.MAX_SAFE_INTEGER;
}

/** Milliseconds; null for "unlimited". A small number needs a unit, because a wrong guess deletes records. */
export function timeOf(flag: string, text: string): number | null {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|[smhd])?$/.exec(text) ?? [];
  const ms = Math.round(Number(amount) * TIME_MS[(unit ?? "ms") as keyof typeof TIME_MS]);
  if (isUnlimited(text, ms)) return null;
  if (unit !== undefined || ms >= TIME_MS.d) return ms;
  const known = `a time such as 7d, 12h, 30m, 90s or 500ms, or \`${UNLIMITED}\``;
  throw new CommandError(`${flag}: expected ${known}, got "${text}"`, EXIT.usage);
}

/** Bytes; null for "unlimited". */
export function sizeOf(flag: string, text: string): number | null {
  const [, amount, unit] = /^(\d+)([KMGT]?)(?:i?B)?$/i.exec(text) ?? [];
  const bytes = Number(amount) * SIZES[(unit ?? "").toUpperCase() as keyof typeof SIZES];
  if (isUnlimited(text, bytes)) return null;
  if (amount !== undefined) return bytes;
  const known = `a number of bytes such as 10G, 500M or 4096, or \`${UNLIMITED}\``;
  throw new CommandError(`${flag}: expected ${known}, got "${text}"`, EXIT.usage);
}

/** The settings that the flags name. */
export function settingsOf(flags: SettingFlags): Partial<TopicSettings> {
  const { retention, retentionBytes, cleanup, recordBytesMax, compactAfter, tombstones } = flags;
  const limited = (flag: string, text: string) => timeOf(flag, text) ?? Number.MAX_SAFE_INTEGER;
  return {
    ...(retention === undefined ? {} : { retentionMs: timeOf("--retention", retention) }),
    ...(retentionBytes === undefined
      ? {}
      : { retentionBytes: sizeOf("--retention-bytes", retentionBytes) }),
    ...(cleanup === undefined ? {} : { cleanup: cleanupOf(cleanup) }),
    ...(recordBytesMax === undefined
      ? {}
      : { recordBytesMax: sizeOf("--record-bytes-max", recordBytesMax) }),
    ...(compactAfter === undefined
      ? {}
      : { compactAfterMs: limited("--compact-after", compactAfter) }),
    ...(tombstones === undefined ? {} : { tombstoneMs: limited("--tombstones", tombstones) }),
  };
}

function cleanupOf(text: string): Cleanup {
  const parts = text.split(",").sort().join(",");
  if (parts === "delete" || parts === "compact" || parts === "compact,delete") return parts;
  const known = "delete, compact or compact,delete";
  throw new CommandError(`--cleanup: expected ${known}, got "${text}"`, EXIT.usage);
}

export function partitionsOf({ partitions }: Pick<TopicFlags, "partitions">): {
  readonly partitions?: number;
} {
  if (partitions === undefined) return {};
  if (/^[1-9]\d{0,5}$/.test(partitions)) return { partitions: Number(partitions) };
  throw new CommandError(`--partitions: expected a number from 1, got "${partitions}"`, EXIT.usage);
}

export async function runTopicCreate(name: string, flags: TopicFlags): Promise<void> {
  const options = { ...partitionsOf(flags), settings: settingsOf(flags) };
  const topic = await withClient(findTarget(flags), {}, async (client) => {
    await client.createTopic(name, options);
    return client.describeTopic(name);
  });
  const count = counted(topic.partitions.length, "partition");
  await printResult(flags, topic, `the topic ${name} was created with ${count}`);
  if (flags.json === true) return;
  const hint = `${hintOf("produce", flags)} --topic ${quoted(name)}`;
  printNote(paint("dim", hint, process.stderr));
}

export async function runTopicList(flags: OutputFlags & { sizes?: boolean }): Promise<void> {
  const sizes = flags.sizes === true;
  const topics = await withClient(findTarget(flags), {}, (client) => client.listTopics({ sizes }));
  await printResult(flags, topics, drawTopics(topics, sizes));
}

export async function runTopicDescribe(name: string, flags: OutputFlags): Promise<void> {
  const topic = await withClient(findTarget(flags), {}, (client) => client.describeTopic(name));
  await printResult(flags, topic, drawTopic(topic));
}

export async function runTopicConfigure(name: string, flags: TopicFlags): Promise<void> {
  const options = { ...partitionsOf(flags), settings: settingsOf(flags) };
  if (options.partitions === undefined && Object.keys(options.settings).length === 0) {
    throw new CommandError("nothing to change: name a setting, such as --retention 7d", EXIT.usage);
  }
  const topic = await withClient(findTarget(flags), {}, async (client) => {
    await client.configureTopic(name, options);
    return client.describeTopic(name);
  });
  await printResult(flags, topic, drawTopic(topic));
}

export interface DeleteFlags extends OutputFlags, ConfirmFlags {}

export async function runTopicDelete(name: string, flags: DeleteFlags): Promise<void> {
  await withClient(findTarget(flags), {}, async (client) => {
    const topic = await client.describeTopic(name);
    const what = titleOf(topic);
    await confirm(`Delete ${what}?`, `this deletes ${what}`, flags);
    await client.deleteTopic(name);
    await printResult(flags, { deleted: name }, `the topic ${name} was deleted`);
  });
}

/** The topic and the most records that it can have, for the question whether to delete it. */
export function titleOf(topic: TopicDescription): string {
  return `the topic ${topic.name} with up to ${counted(offsetsIn(topic), "record")}`;
}

function counted(count: number, one: string): string {
  return `${grouped(count)} ${one}${count === 1 ? "" : "s"}`;
}

/** Transaction markers, aborted records and compacted ones have offsets too. */
function offsetsIn({ partitions }: TopicDescription): number {
  return partitions.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0);
}

function spaceOf({ partitions }: TopicDescription): string {
  const bytes = partitions.reduce((sum, { sizeBytes }) => sum + (sizeBytes ?? Number.NaN), 0);
  return Number.isNaN(bytes) ? "unknown" : grouped(bytes);
}

export function drawTopics(topics: readonly TopicDescription[], sizes = false): readonly string[] {
  const width = Math.max(5, ...topics.map(({ name }) => name.length));
  const line = (name: string, partitions: string, offsets: string, bytes: string) =>
    `${name.padEnd(width)}  ${partitions.padEnd(10)}  ${sizes ? `${offsets.padEnd(14)}  ${bytes}` : offsets}`;
  const rows = topics.map((topic) =>
    line(topic.name, `${topic.partitions.length}`, grouped(offsetsIn(topic)), spaceOf(topic)),
  );
  return [paint("bold", line("topic", "partitions", "offsets", "bytes"), process.stdout), ...rows];
}

export function drawTopic(topic: TopicDescription): readonly string[] {
  const { retentionMs, retentionBytes, cleanup, recordBytesMax } = topic.settings;
  const settings = [
    `cleanup ${cleanup ?? "delete"}`,
    ...(typeof retentionMs === "number" ? [`retention ${timeText(retentionMs)}`] : []),
    ...(typeof retentionBytes === "number" ? [`retention ${sizeText(retentionBytes)}`] : []),
    ...(typeof recordBytesMax === "number" ? [`records up to ${sizeText(recordBytesMax)}`] : []),
  ];
  const created = new Date(topic.createdMs).toISOString();
  const head = "partition  first offset  end offset  offsets";
  const rows = topic.partitions.map(({ startOffset, endOffset }, partition) => {
    const offsets = `${`${startOffset}`.padEnd(12)}  ${`${endOffset}`.padEnd(10)}`;
    return `${`${partition}`.padEnd(9)}  ${offsets}  ${grouped(endOffset - startOffset)}`;
  });
  return [
    `${topic.name}: ${settings.join(", ")}; created ${created}`,
    paint("bold", head, process.stdout),
    ...rows,
  ];
}

/** In the largest unit that divides it, as the flags take it. */
export function timeText(ms: number): string {
  const units = Object.entries(TIME_MS).reverse();
  const [unit, size] = units.find(([, one]) => ms % one === 0) ?? ["ms", 1];
  return `${ms / size}${unit}`;
}

export function sizeText(bytes: number, plainUnit = " bytes"): string {
  const units = Object.entries(SIZES).reverse();
  const [unit, size] = units.find(([, one]) => bytes > 0 && bytes % one === 0) ?? ["", 1];
  return `${bytes / size}${unit === "" ? plainUnit : unit}`;
}
