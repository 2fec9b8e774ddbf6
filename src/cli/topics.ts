// `cairn topics`: creates, lists, describes, configures and deletes topics.

import type { TopicDescription, TopicOptions } from "../client/client.ts";
import { grouped, plural } from "../core/base/encoding/counts.ts";
import { COMPRESSION_NAME, isUnfinished, kafkaNamesIn, UNLIMITED } from "../core/entries/topics.ts";
import { type ConfirmFlags, confirm, warnAndAsk } from "../terminal/confirm.ts";
import { predictConfiguring } from "../terminal/effects/deletions.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import {
  partitionsOf,
  roundedSize,
  type SettingFlags,
  settingsOf,
  sizeText,
  timeText,
} from "../terminal/notation/topic-settings.ts";
import { drawTable } from "../terminal/table.ts";
import { formatAsJson, paint, printLines, printNote, printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import { printEffects } from "./effects.ts";
import { hintOf, type OutputFlags, quoted } from "./hints.ts";

export interface TopicFlags extends OutputFlags, SettingFlags {
  readonly partitions?: string;
}

export async function runTopicCreate(
  name: string,
  flags: TopicFlags & { readonly ifMissing?: boolean },
): Promise<void> {
  const { ifMissing = false } = flags;
  const options = { ...partitionsOf(flags), settings: settingsOf(flags), ifMissing };
  const topic = await withLeader(flags, async (client) => {
    await client.createTopic(name, options);
    return client.describeTopic(name);
  });
  const count = plural(topic.partitions.length, "partition");
  await printResult(
    flags,
    topic,
    `the topic ${name} ${ifMissing ? "exists" : "was created"} with ${count}`,
  );
  if (flags.json === true) return;
  const hint = `${hintOf("produce", flags)} --topic ${quoted(name)}`;
  printNote(paint("dim", hint, process.stderr));
}

export async function runTopicList(flags: OutputFlags & { sizes?: boolean }): Promise<void> {
  const sizes = flags.sizes === true;
  await withLeader(flags, async (client) => {
    const topics = client.iterateTopics({ sizes, unfinished: true });
    await printLines(flags.json === true ? formatAsJson(topics) : await drawTopics(topics, sizes));
  });
}

export async function runTopicDescribe(name: string, flags: OutputFlags): Promise<void> {
  const topic = await withLeader(flags, async (client) => {
    const found = await client.describeTopic(name);
    // The sizes need the leader's disk, and the rest is worth showing without them.
    return client.describeTopic(name, { sizes: true }).catch((error: Error) => {
      printNote(`the sizes are unknown: ${error.message}`);
      return found;
    });
  });
  await printResult(flags, topic, drawTopic(topic));
}

export async function runTopicConfigure(
  name: string,
  flags: TopicFlags & ConfirmFlags,
): Promise<void> {
  const options = { ...partitionsOf(flags), settings: settingsOf(flags) };
  if (options.partitions === undefined && Object.keys(options.settings).length === 0) {
    throw new CommandError("nothing to change: name a setting, such as --retention 7d", EXIT.usage);
  }
  const topic = await withLeader(flags, async (client) => {
    // Asks only if the topic has records, so scripts that set up new topics need no --yes.
    const before = await client.describeTopic(name);
    if (offsetsIn(before) > 0) {
      const deletions = await predictConfiguring(client, name, options.settings);
      await warnAndAsk([...deletions, ...predictGrowth(before, options)], flags);
    }
    await client.configureTopic(name, options);
    return client.describeTopic(name);
  });
  await printResult(flags, topic, drawTopic(topic));
}

/** Returns the harm of more partitions for a topic with records. The cluster refuses them if it is compacted. */
function predictGrowth(
  topic: TopicDescription,
  { partitions = 0, settings }: TopicOptions,
): string[] {
  const { cleanup } = { ...topic.settings, ...settings };
  if (partitions <= topic.partitions.length || cleanup !== "delete") return [];
  return [
    `keys of ${topic.name} move to other partitions, so a key's new records can be read before its old ones; partitions cannot be removed again`,
  ];
}

export interface DeleteFlags extends OutputFlags, ConfirmFlags {}

export async function runTopicDelete(name: string, flags: DeleteFlags): Promise<void> {
  await withLeader(flags, async (client) => {
    const topic = await client.describeTopic(name, { unfinished: true });
    const what = titleOf(topic);
    await printEffects(client, (helpers) => helpers.predictTopicDeletion(name));
    await confirm(`Delete ${what}?`, `this deletes ${what}`, flags);
    if ((await client.describeTopic(name, { unfinished: true })).id !== topic.id)
      throw new CommandError(`${name} was replaced by a new topic meanwhile; nothing was deleted`);
    await client.deleteTopic(name, { force: true });
    await printResult(flags, { deleted: name }, `the topic ${name} was deleted`);
  });
}

/** The topic and the most records that it can have, for the question whether to delete it. */
export function titleOf(topic: TopicDescription): string {
  return `the ${isUnfinished(topic) ? "unfinished " : ""}topic ${topic.name} with up to ${plural(offsetsIn(topic), "record")}`;
}

/** Transaction markers, aborted records and compacted ones have offsets too. */
function offsetsIn({ partitions }: TopicDescription): number {
  return partitions.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0);
}

function spaceOf({ partitions }: TopicDescription, text = grouped): string {
  const bytes = partitions.reduce((sum, { sizeBytes }) => sum + (sizeBytes ?? Number.NaN), 0);
  return Number.isNaN(bytes) ? "unknown" : text(bytes);
}

function usesStore({ settings, partitions }: TopicDescription): boolean {
  return settings.offload === true || partitions.some((each) => "localStartOffset" in each);
}

/** Keeps only the row of each topic, because the widths of the columns depend on all of them. */
export async function drawTopics(
  topics: AsyncIterable<TopicDescription> | Iterable<TopicDescription>,
  sizes = false,
): Promise<readonly string[]> {
  let hasStore = false;
  const rows = await Array.fromAsync(topics, (topic) => {
    const { name, partitions, offloadSizes: stored } = topic;
    hasStore ||= stored !== undefined;
    const rest = stored ? [stored.offloadedBytes, stored.waitingBytes].map(grouped) : [];
    const title = isUnfinished(topic) ? `${name} (restore unfinished)` : name;
    return [title, partitions.length, grouped(offsetsIn(topic)), spaceOf(topic), ...rest];
  });
  const sized = hasStore ? ["local bytes", "offloaded", "waiting"] : ["bytes"];
  return drawTable(["topic", "partitions", "offsets", ...(sizes ? sized : [])], rows);
}

function sizesOf(topic: TopicDescription): string[] {
  const sizes = topic.partitions.map(({ recordBytes }) => recordBytes);
  if (sizes.includes(undefined)) return [];
  const bytes = roundedSize(sizes.reduce((sum: number, each = 0) => sum + each, 0));
  return [
    `${bytes} of ${usesStore(topic) ? "local " : ""}records take ${spaceOf(topic, roundedSize)} on disk`,
  ];
}

function offloadingOf(topic: TopicDescription): string[] {
  const { offload, localRetentionMs: ms, localRetentionBytes: bytes } = topic.settings;
  const limits = [
    ...(ms && ms < UNLIMITED ? [`after ${timeText(ms)}`] : []),
    ...(bytes && bytes < UNLIMITED ? [`beyond ${sizeText(bytes)} of a partition`] : []),
  ];
  const when = offload
    ? limits.join(" or ") || "never, as its local retention is unlimited"
    : "no longer";
  const { offloadSizes: sizes } = topic;
  if (sizes === undefined) return usesStore(topic) ? [`offloads ${when}`] : [];
  const offloaded = `${roundedSize(sizes.offloadedBytes)} offloaded in ${plural(sizes.objects, "object")}`;
  return [
    `offloads ${when}: ${spaceOf(topic, roundedSize)} local, ${offloaded}, ${roundedSize(sizes.waitingBytes)} waiting`,
  ];
}

export function drawTopic(topic: TopicDescription): readonly string[] {
  const { retentionMs, retentionBytes, cleanup, recordBytesMax } = topic.settings;
  const windowMs = topic.settings.idempotencyWindowMs;
  const compression = topic.settings[COMPRESSION_NAME];
  const unused = cleanup === "compact" ? " (no effect)" : "";
  const settings = [
    `cleanup ${cleanup ?? "delete"}`,
    ...(typeof retentionMs === "number" ? [`retention ${timeText(retentionMs)}${unused}`] : []),
    ...(typeof retentionBytes === "number"
      ? [`retention ${sizeText(retentionBytes)}${unused}`]
      : []),
    ...(typeof recordBytesMax === "number" ? [`records up to ${sizeText(recordBytesMax)}`] : []),
    ...(windowMs ? [`idempotency window ${timeText(windowMs)}`] : []),
    ...(compression ? [`compression ${compression}`] : []),
    ...kafkaNamesIn(topic.settings)
      .filter((name) => name !== COMPRESSION_NAME)
      .map((name) => `${name}=${topic.settings[name]}`),
  ];
  const created = new Date(topic.createdMs).toISOString();
  const [hasStore, sizes] = [usesStore(topic), sizesOf(topic)];
  const head = [
    ...["partition", "first offset", "end offset", "offsets"],
    ...(hasStore ? ["first local"] : []),
    ...(sizes.length > 0 ? ["record bytes", "bytes on disk"] : []),
  ];
  const rows = topic.partitions.map((each, partition) => [
    partition,
    each.startOffset,
    each.endOffset,
    grouped(each.endOffset - each.startOffset),
    ...(hasStore ? [each.localStartOffset ?? each.startOffset] : []),
    grouped(each.recordBytes ?? 0),
    grouped(each.sizeBytes ?? 0),
  ]);
  return [
    `${topic.name}: ${settings.join(", ")}; created ${created}`,
    ...sizes,
    ...offloadingOf(topic),
    ...drawTable(head, rows),
  ];
}
