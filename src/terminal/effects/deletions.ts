// Says about how much a change of settings or a trim deletes, for the commands and the console.
// Each function returns no sentence if the change deletes nothing sooner than before.

import { readBatchCall } from "../../client/calls.ts";
import { type CairnClient, CairnError, type TopicDescription } from "../../client/client.ts";
import { helpersOf } from "../../client/groups/group-helpers.ts";
import { grouped, plural } from "../../core/base/encoding/counts.ts";
import {
  CLUSTER_SETTINGS,
  formatSetting,
  isClusterSetting,
  type SettingChanges,
} from "../../core/entries/cluster-settings.ts";
import { DEFAULT_TOPIC, type TopicSettings, UNLIMITED } from "../../core/entries/topics.ts";
import { roundedSize, sizeText, timeText } from "../notation/topic-settings.ts";

type Settings = Partial<TopicSettings>;
type Partition = TopicDescription["partitions"][number];

interface Amount {
  /** Offsets, which markers and gaps have too. */
  readonly records: number;
  readonly bytes: number;
}

interface Limits {
  readonly ms: number;
  readonly bytes: number;
}

/** After this time the amount counts as unknown, so that a slow search holds up no change. */
const SEARCH_MS = 10_000;
const SEARCHES_AT_ONCE = 16;
const CHANGE_FAILS_TOO = ["unreachable", "unauthenticated", "unknown-topic"];
const NAMES_MAX = 5;
const UNITS: Readonly<Record<string, string>> = {
  ms: "millisecond",
  s: "second",
  m: "minute",
  min: "minute",
  h: "hour",
  d: "day",
};

/** What the new settings of a topic delete. */
export function predictConfiguring(
  client: CairnClient,
  name: string,
  changes: Settings,
): Promise<string[]> {
  return orUnknown(effectsOfConfiguring(client, name, changes));
}

/** What new settings of the cluster delete. */
export function predictSettings(client: CairnClient, changes: SettingChanges): Promise<string[]> {
  return orUnknown(effectsOfSettings(client, changes));
}

/** What a trim before an offset deletes. */
export function predictTrim(
  client: CairnClient,
  name: string,
  partition: number | undefined,
  before: number,
): Promise<string[]> {
  return orUnknown(effectsOfTrim(client, name, partition, before));
}

/** A change must not fail because it cannot be predicted: a full or damaged disk needs a trim most. */
function orUnknown(effects: Promise<string[]>): Promise<string[]> {
  return effects.catch((error: unknown) => {
    if (!(error instanceof CairnError) || CHANGE_FAILS_TOO.includes(error.code)) throw error;
    return [`this may delete records; how many is unknown, because ${error.message}`];
  });
}

async function effectsOfConfiguring(
  client: CairnClient,
  name: string,
  changes: Settings,
): Promise<string[]> {
  const { cleanup, retentionMs, retentionBytes, compactAfterMs, tombstoneMs } = changes;
  const matters = [cleanup, retentionMs, retentionBytes, compactAfterMs, tombstoneMs];
  if (name === DEFAULT_TOPIC || matters.every((value) => value === undefined)) return [];
  const topic = await client.describeTopic(name, { sizes: true });
  const [before, after] = [topic.settings, { ...topic.settings, ...changes }];
  const [old, limits] = [limitsOf(before), limitsOf(after)];
  const lowered = {
    ms: limits.ms < old.ms ? limits.ms : UNLIMITED,
    bytes: limits.bytes < old.bytes ? limits.bytes : UNLIMITED,
  };
  const effects =
    Math.min(lowered.ms, lowered.bytes) < UNLIMITED
      ? [await describeRetention(client, [topic], lowered)]
      : [];
  const isLower = (key: "compactAfterMs" | "tombstoneMs") => (after[key] ?? 0) < (before[key] ?? 0);
  const whole = amountText(sum(topic.partitions.map((each) => share(topic, each, each.endOffset))));
  if (compacts(after) && !compacts(before))
    effects.push(
      `compaction deletes all but the latest record of each key in ${name}, which has ${whole}`,
    );
  else if (compacts(after) && (isLower("compactAfterMs") || isLower("tombstoneMs")))
    effects.push(
      `compaction deletes old values or tombstones sooner in ${name}, which has ${whole}`,
    );
  return effects;
}

async function effectsOfSettings(client: CairnClient, changes: SettingChanges): Promise<string[]> {
  const effects: string[] = [];
  for (const { name, value: before } of await client.listSettings()) {
    if (!isClusterSetting(name) || changes[name] === undefined) continue;
    const { standard, deletes } = CLUSTER_SETTINGS[name];
    const value = changes[name] ?? standard;
    // The default of this one follows the backups.
    if (name === "offload-keep-ms" && changes[name] === null) continue;
    if (deletes === undefined || value >= before) continue;
    if (name !== "topic-retention-ms" && name !== "topic-retention-bytes") {
      effects.push(`${name}=${formatSetting(name, value)} deletes ${deletes} sooner`);
      continue;
    }
    const isByAge = name === "topic-retention-ms";
    const topics: TopicDescription[] = [];
    for await (const topic of client.iterateTopics({ sizes: true }))
      if (follows(topic, isByAge) && hasRecords(topic)) topics.push(topic);
    if (topics.length === 0) continue;
    const limits = isByAge ? { ms: value, bytes: UNLIMITED } : { ms: UNLIMITED, bytes: value };
    effects.push(await describeRetention(client, topics, limits));
  }
  return effects;
}

async function effectsOfTrim(
  client: CairnClient,
  name: string,
  partition: number | undefined,
  before: number,
): Promise<string[]> {
  const topic = await client.describeTopic(name, { sizes: true });
  const bounds = topic.partitions[partition ?? 0];
  const isAmbiguous = partition === undefined && topic.partitions.length > 1;
  // The trim itself refuses these, with a better message.
  if (bounds === undefined || isAmbiguous || before > bounds.endOffset) return [];
  if (before <= bounds.startOffset) return [];
  const offsets = `offsets ${grouped(bounds.startOffset)} to ${grouped(before - 1)}`;
  const amount = amountText(share(topic, bounds, before));
  return [`this deletes ${offsets} of ${name}/${partition ?? 0}: ${amount}`];
}

function hasRecords({ partitions }: TopicDescription): boolean {
  return partitions.some(({ startOffset, endOffset }) => startOffset < endOffset);
}

/** Whether a topic has the cluster's retention by age, or by size. */
function follows(topic: TopicDescription, isByAge: boolean): boolean {
  const { name, settings, followsRetentionMs, followsRetentionBytes, offloadSizes } = topic;
  if (name === DEFAULT_TOPIC || settings.cleanup === "compact") return false;
  if (isByAge) return followsRetentionMs === true;
  return offloadSizes === undefined && followsRetentionBytes === true;
}

async function describeRetention(
  client: CairnClient,
  topics: readonly TopicDescription[],
  limits: Limits,
): Promise<string> {
  const byAge = limits.ms < UNLIMITED ? [spelled(limits.ms)] : [];
  const bySize = limits.bytes < UNLIMITED ? [`${sizeText(limits.bytes)} for each partition`] : [];
  const what = `a retention of ${[...byAge, ...bySize].join(" and ")} deletes`;
  const amounts = await excessOf(client, topics, limits);
  if (amounts === null) return `${what} an unknown part of ${namesText(topics)} at once`;
  const losing = topics.filter((_, at) => (amounts[at]?.records ?? 0) > 0);
  if (losing.length === 0) return `${what} nothing yet, but records that exceed it later`;
  return `${what} ${amountText(sum(amounts))} of ${namesText(losing)} at once`;
}

/** By topic. Null if it cannot be found out. */
async function excessOf(
  client: CairnClient,
  topics: readonly TopicDescription[],
  limits: Limits,
): Promise<Amount[] | null> {
  const signal = AbortSignal.timeout(SEARCH_MS);
  const from = { kind: "timestamp", timestampMs: Math.max(0, Date.now() - limits.ms) } as const;
  const excess = async (topic: TopicDescription, partition: number): Promise<Amount> => {
    const bounds = topic.partitions[partition] as Partition;
    const { startOffset, endOffset } = bounds;
    const whole = share(topic, bounds, endOffset);
    const kept = Math.ceil(whole.records * Math.min(1, limits.bytes / (whole.bytes || 1)));
    if (limits.ms >= UNLIMITED || startOffset === endOffset)
      return share(topic, bounds, endOffset - kept);
    const call = readBatchCall(from, "linearizable", signal, { name: topic.name, partition });
    const young = (await helpersOf(client).client.call(call)).batches[0]?.offset ?? endOffset;
    return share(topic, bounds, Math.max(young, endOffset - kept));
  };
  const amounts: Amount[] = [];
  try {
    for (const topic of topics) {
      const [all, parts] = [[...topic.partitions.keys()], [] as Amount[]];
      while (all.length > 0)
        parts.push(
          ...(await Promise.all(all.splice(0, SEARCHES_AT_ONCE).map((n) => excess(topic, n)))),
        );
      amounts.push(sum(parts));
    }
    return amounts;
  } catch (error) {
    if (error instanceof CairnError) return null;
    throw error;
  }
}

/** The records of a partition before an offset, as if all had one size. Offloaded bytes are known by topic. */
function share(topic: TopicDescription, partition: Partition, before: number): Amount {
  const { startOffset, endOffset } = partition;
  const offloaded = (topic.offloadSizes?.offloadedBytes ?? 0) / topic.partitions.length;
  const records = Math.max(0, Math.min(before, endOffset) - startOffset);
  return {
    records,
    bytes:
      records && (((partition.recordBytes ?? 0) + offloaded) * records) / (endOffset - startOffset),
  };
}

function sum(amounts: readonly Amount[]): Amount {
  const total = (key: keyof Amount) => amounts.reduce((all, each) => all + each[key], 0);
  return { records: total("records"), bytes: total("bytes") };
}

function limitsOf({ cleanup, retentionMs, retentionBytes }: Settings): Limits {
  if (cleanup === "compact") return { ms: UNLIMITED, bytes: UNLIMITED };
  return { ms: retentionMs || UNLIMITED, bytes: retentionBytes || UNLIMITED };
}

const compacts = ({ cleanup }: Settings): boolean => cleanup?.includes("compact") === true;

function amountText({ records, bytes }: Amount): string {
  return `about ${roundedSize(Math.round(bytes))} (up to ${plural(records, "record")})`;
}

/** Such as "3 minutes", because people take 3m for months. */
function spelled(ms: number): string {
  const [, count = "", unit = ""] = /^(\d+)(\D+)$/.exec(timeText(ms)) ?? [];
  return `${count} ${UNITS[unit] ?? unit}${count === "1" ? "" : "s"}`;
}

function namesText(topics: readonly TopicDescription[]): string {
  const names = topics
    .slice(0, NAMES_MAX)
    .map(({ name }) => name)
    .join(", ");
  return topics.length > NAMES_MAX
    ? `${names} and ${topics.length - NAMES_MAX} more topics`
    : names;
}
