// Lists the values in a node's configuration that also live in the log: the settings of the cluster and
// those of declared topics. Each is a number under a key, because reports and notes hold only numbers.

import {
  CLUSTER_SETTINGS,
  type ClusterSettingName,
  formatSetting,
  isClusterSetting,
  withClusterDefaults,
} from "../../entries/cluster-settings.ts";
import { IDEMPOTENCY_WINDOW_MS } from "../../entries/idempotency.ts";
import { offloadOf } from "../../entries/offload-settings.ts";
import {
  COMPRESSION_NAME,
  COMPRESSION_TYPES,
  isUnfinished,
  type TopicSettings,
  UNLIMITED,
} from "../../entries/topics.ts";
import type { State } from "../../state/state.ts";
import type { NodeOptions } from "../protocol.ts";

/** By key: the name of a setting of the cluster, or `TOPIC/FLAG` with a flag of `cairn topics configure`. */
export type ConfiguredValues = Readonly<Record<string, number>>;

/** What a new value does to stored data. */
export type Effect = "keeps-more" | "deletes-more" | "neither";

/** The key for the number of declared topics. COMPAT 0.8: its members report no topic, and so lack this key. */
export const TOPIC_COUNT = "topics";

interface TopicField {
  readonly name: keyof TopicSettings;
  /** The setting of the cluster that has the same unit, and deletes in the same direction. */
  readonly like?: ClusterSettingName;
  /** The value is an index into this list. */
  readonly words?: readonly string[];
}

const CLEANUPS = CLUSTER_SETTINGS["topic-cleanup"].words ?? [];
/** This policy deletes all that either of the others deletes. */
const BOTH_CLEANUPS = CLEANUPS.indexOf("compact,delete");

const TOPIC_FIELDS = new Map<string, TopicField>([
  ["retention", { name: "retentionMs", like: "topic-retention-ms" }],
  ["retention-bytes", { name: "retentionBytes", like: "topic-retention-bytes" }],
  ["cleanup", { name: "cleanup", like: "topic-cleanup", words: CLEANUPS }],
  ["compact-after", { name: "compactAfterMs", like: "topic-retention-ms" }],
  ["tombstones", { name: "tombstoneMs", like: "topic-retention-ms" }],
  ["idempotency-window", { name: "idempotencyWindowMs", like: "producer-expiry-ms" }],
  ["record-bytes-max", { name: "recordBytesMax", like: "topic-message-bytes" }],
  ["compression", { name: COMPRESSION_NAME, words: COMPRESSION_TYPES }],
]);

/** Returns the topic and the setting that a key names, or null if it names none. */
export function parseTopicKey(key: string): (TopicField & { topic: string; flag: string }) | null {
  const [topic = "", flag = ""] = key.split("/");
  const field = TOPIC_FIELDS.get(flag);
  return field === undefined ? null : { ...field, topic, flag };
}

/** False for the other values in a report, and for the keys of a later release. */
export function isConfiguredKey(key: string): boolean {
  return key === TOPIC_COUNT || isClusterSetting(key) || parseTopicKey(key) !== null;
}

export function listConfiguredValues({
  firstSettings = {},
  declaredTopics = [],
}: Pick<NodeOptions, "firstSettings" | "declaredTopics">): ConfiguredValues {
  const values: Record<string, number> = {};
  for (const [name, value] of Object.entries(firstSettings))
    if (typeof value === "number") values[name] = value;
  if (declaredTopics.length > 0) values[TOPIC_COUNT] = declaredTopics.length;
  for (const { name, settings } of declaredTopics)
    Object.assign(values, listTopicValues(name, settings));
  return values;
}

/** Leaves out the settings that are absent, or that ask for a default. */
export function listTopicValues(topic: string, settings: Partial<TopicSettings>): ConfiguredValues {
  const values: Record<string, number> = {};
  for (const [flag, { name, words }] of TOPIC_FIELDS) {
    const value = settings[name];
    const isRetention = flag.startsWith("retention");
    if (typeof value === "string") values[`${topic}/${flag}`] = words?.indexOf(value) ?? 0;
    else if (value === null && isRetention) values[`${topic}/${flag}`] = UNLIMITED;
    else if (typeof value === "number" && (value > 0 || !isRetention))
      values[`${topic}/${flag}`] = value;
  }
  return values;
}

/** Converts a value back into the setting of a topic. */
export function toTopicSetting({ name, words }: TopicField, value: number): Partial<TopicSettings> {
  const isUnlimited = value === UNLIMITED && name.startsWith("retention");
  return { [name]: isUnlimited ? null : (words?.[value] ?? value) } as Partial<TopicSettings>;
}

/** Returns the values that apply to a topic after the last entry. A missing topic has none. */
export function findTopicValues(state: State, name: string): ConfiguredValues {
  const topic = state.topics.latest(name);
  if (topic === null || isUnfinished(topic)) return {};
  const cluster = state.settings.latest;
  const isOffloaded =
    state.topics.offload.topic(topic.createdIndex) !== null ||
    offloadOf(topic.settings, cluster) !== null;
  const settings = withClusterDefaults(topic.settings, cluster, isOffloaded);
  return listTopicValues(name, {
    ...settings,
    idempotencyWindowMs: settings.idempotencyWindowMs ?? IDEMPOTENCY_WINDOW_MS,
    recordBytesMax: settings.recordBytesMax ?? 0,
    [COMPRESSION_NAME]: settings[COMPRESSION_NAME] ?? "producer",
  });
}

/** Returns the value that applies after the last entry, or undefined if the key's topic is missing. */
export function findValue(state: State, key: string): number | undefined {
  if (isClusterSetting(key)) return state.settings.latest[key];
  const topic = parseTopicKey(key)?.topic;
  return topic === undefined ? undefined : findTopicValues(state, topic)[key];
}

/** Says what replacing `from` by another value does. */
export function judgeChange(key: string, from: number, to: number): Effect {
  const like = isClusterSetting(key) ? key : parseTopicKey(key)?.like;
  if (like === "topic-cleanup") return from === BOTH_CLEANUPS ? "keeps-more" : "deletes-more";
  if (like === undefined || CLUSTER_SETTINGS[like].deletes === undefined) return "neither";
  return to > from ? "keeps-more" : "deletes-more";
}

export function formatValue(key: string, value: number): string {
  if (isClusterSetting(key)) return formatSetting(key, value);
  const { like, words } = parseTopicKey(key) ?? {};
  if (like === undefined) return words?.[value] ?? `${value}`;
  // A topic's flags take no short time without a unit.
  return value === 0 && like.endsWith("-ms") ? "0s" : formatSetting(like, value);
}

/** Writes a value as the configuration has it, such as `audit:retention=90d`. */
export function describeValue(key: string, value: number): string {
  return `${key.replace("/", ":")}=${formatValue(key, value)}`;
}

/** Returns the command that sets a value, in backticks. */
export function formatCommand(key: string, value: number): string {
  const field = parseTopicKey(key);
  return field === null
    ? `\`cairn settings set ${describeValue(key, value)}\``
    : `\`cairn topics configure ${field.topic} --${field.flag} ${formatValue(key, value)}\``;
}

/** Explains why a configured value does not apply, and how to apply it. */
export function explainIgnored(key: string, present: number, configured: number): string {
  const reason =
    judgeChange(key, present, configured) === "deletes-more"
      ? "and a configuration never makes it delete more"
      : "which only a changed configuration replaces";
  return (
    `${describeValue(key, configured)} does not apply: the cluster has ${formatValue(key, present)}, ${reason}; ` +
    `run ${formatCommand(key, configured)}, or correct the configuration`
  );
}
