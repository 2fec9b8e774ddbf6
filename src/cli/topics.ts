// `cairn topics`: creates, lists, describes, configures and deletes topics.

import type { TopicDescription } from "../client/client.ts";
import {
  partitionsOf,
  type SettingFlags,
  settingsOf,
  sizeText,
  timeText,
} from "../notation/topic-settings.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { grouped, paint, printNote, printResult } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import { hintOf, type OutputFlags, quoted } from "./hints.ts";

export interface TopicFlags extends OutputFlags, SettingFlags {
  readonly partitions?: string;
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
