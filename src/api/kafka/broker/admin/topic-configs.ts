// Kafka's names for the settings of a topic. A value is stored as it was given, under `kafka.NAME`,
// so that tools read back what they wrote. Where Cairn has the same setting, that is set too.

import { LONG_MAX } from "../../../../core/entries/cluster-settings.ts";
import {
  COMPRESSION_TYPES,
  kafkaNamesIn,
  MESSAGE_BYTES_MAX,
  NEW_TOPIC_SETTINGS,
  RESTORE_MARK,
  TOPIC_NAME_MAX,
  TOPIC_SETTINGS,
  type TopicSettings,
  UNLIMITED,
} from "../../../../core/entries/topics.ts";

/** Kafka's numbers for the types of values, and for where a value comes from. */
export const TYPE = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;
export const SOURCE = { topic: 1, cluster: 3, broker: 4, default: 5 } as const;

const VALUE_LENGTH_MAX = 255;

type Native = Exclude<keyof TopicSettings, "recordBytesMax" | `kafka.${string}`>;

/** A name with its value, as DescribeConfigs has it. */
export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  readonly configType: number;
  readonly configSource: number;
  readonly readOnly: boolean;
  readonly documentation: string;
}

/** The defaults that depend on the cluster, by name. */
export type Defaults = Readonly<Record<string, Pick<DescribedConfig, "value" | "configSource">>>;

interface Rule {
  readonly type: number;
  readonly standard: string;
  readonly expected: string;
  isValid(text: string): boolean;
  readonly native?: { readonly name: Native; of(text: string): TopicSettings[Native] };
}

interface Config extends Rule {
  /** What the setting does in Cairn. DescribeConfigs gives it as the documentation. */
  readonly effect: string;
  /** Why this value is not honoured; null if it is. */
  unkept?(text: string): string | null;
}

function whole(type: "int" | "long", standard: number | string, least: number): Rule {
  const most = type === "int" ? 0x7fff_ffffn : BigInt(LONG_MAX);
  const isValid = (text: string): boolean =>
    /^[+-]?\d+$/.test(text) && BigInt(text) >= least && BigInt(text) <= most;
  return {
    type: TYPE[type],
    standard: `${standard}`,
    expected: `a number from ${least} to ${most}`,
    isValid,
  };
}

function pattern(type: keyof typeof TYPE, standard: string, expected: string, valid: RegExp): Rule {
  return { type: TYPE[type], standard, expected, isValid: (text) => valid.test(text) };
}

function oneOf(standard: string, ...others: string[]): Rule {
  const words = [standard, ...others];
  return {
    type: TYPE.string,
    standard,
    expected: words.join(" or "),
    isValid: (text) => words.includes(text),
  };
}

function limit(name: Native): Rule {
  const of = (text: string): number | null =>
    Number(text) < 0 || !Number.isSafeInteger(Number(text)) ? null : Math.max(1, Number(text));
  return { ...whole("long", -1, -1), native: { name, of } };
}

function delay(name: "compactAfterMs" | "tombstoneMs"): Rule {
  const of = (text: string): number => Math.min(Number(text), Number.MAX_SAFE_INTEGER);
  return { ...whole("long", TOPIC_SETTINGS[name], 0), native: { name, of } };
}

/** In Kafka -2 keeps records locally for the whole retention. Here it is the cluster's setting. */
function localLimit(name: "localRetentionMs" | "localRetentionBytes"): Rule {
  const of = (text: string): number | null => {
    const amount = Number(text);
    if (amount < 0) return amount === -1 ? UNLIMITED : null;
    return Math.min(Math.max(1, amount), UNLIMITED);
  };
  return { ...whole("long", -2, -2), native: { name, of } };
}

const FLAG = pattern("boolean", "false", "true or false", /^(true|false)$/i);
const REPLICAS = pattern("list", "", "* or partition:broker,...", /^(\*|[\d:, ]*)$/);

/** Compaction cannot keep a shorter deadline: records reach the archive in rounds of a minute. */
const LAG_MS_MIN = 5 * 60_000;

function has(effect: string, config: Rule, unkept?: Config["unkept"]): Config {
  return { ...config, effect, ...(unkept && { unkept }) };
}

/** Programs set these, or copy them from another cluster, so they are stored and reported. */
function lacks(why: string, config: Rule): Config {
  const unkept = (text: string): string | null => (text === config.standard ? null : why);
  return has(`No effect: ${why}.`, config, unkept);
}

const ONE_LEVEL = "cold records are stored in gzip, at a fixed level";
const SHARED = "all topics share the files of one log";
const UNTHROTTLED = "partitions are never reassigned";
const SWITCHED = "remote.storage.enable=false stops the uploads, and keeps what was offloaded";
const FSYNC = "Always kept: a majority fsyncs each batch before it is acknowledged.";

export const TOPIC_CONFIGS: ReadonlyMap<string, Config> = new Map(
  Object.entries<Config>({
    "cleanup.policy": has("Whether old records are deleted, compacted, or both.", {
      ...pattern(
        "list",
        "delete",
        "compact, delete or both",
        /^(compact|delete)(\s*,\s*(compact|delete))*$/,
      ),
      native: {
        name: "cleanup",
        of: (text) =>
          ["compact", "delete"]
            .filter((word) => text.includes(word))
            .join() as TopicSettings["cleanup"],
      },
    }),
    "retention.ms": has("Records are deleted this long after their append.", limit("retentionMs")),
    "retention.bytes": has("Each partition keeps about this much.", limit("retentionBytes")),
    "min.compaction.lag.ms": has("Younger records are not compacted.", delay("compactAfterMs")),
    "delete.retention.ms": has("Tombstones stay at least this long.", delay("tombstoneMs")),
    "max.compaction.lag.ms": has(
      "A replaced or deleted value is erased within this time, or five minutes if that is more.",
      whole("long", LONG_MAX, 1),
      (text) => (Number(text) < LAG_MS_MIN ? "compaction can take five minutes" : null),
    ),
    "min.cleanable.dirty.ratio": has(
      "A partition is compacted when this share of its records is new.",
      pattern("double", "0.5", "0 to 1", /^(0|0?\.\d+|1(\.0*)?|\d(\.\d+)?e-\d+)$/i),
    ),
    "segment.ms": has(
      "Kept from five minutes on: retention and compaction never wait longer for a segment to end.",
      whole("long", 604_800_000, 1),
      (text) => (Number(text) < LAG_MS_MIN ? "a segment can stay open for five minutes" : null),
    ),

    "max.message.bytes": has(
      "The largest batch of a Kafka producer, after compression.",
      whole("int", "", 0),
      (text) => (Number(text) > MESSAGE_BYTES_MAX ? "a batch has at most 100 MiB" : null),
    ),
    "message.timestamp.type": has(
      "Whether the batches of Kafka's producers keep their times, or get the broker's.",
      oneOf("CreateTime", "LogAppendTime"),
    ),
    "message.timestamp.after.max.ms": has(
      "How far the time of a Kafka producer's record may be ahead.",
      whole("long", 3_600_000, 0),
    ),
    "message.timestamp.before.max.ms": has(
      "How far the time of a Kafka producer's record may be behind.",
      whole("long", LONG_MAX, 0),
    ),

    "flush.messages": has(FSYNC, whole("long", 1, 1)),
    "flush.ms": has(FSYNC, whole("long", 0, 0)),
    "min.insync.replicas": has(
      "A majority of the voters has each batch before it is acknowledged. More cannot be asked for.",
      whole("int", "", 1),
    ),
    "unclean.leader.election.enable": lacks("only a member with all committed records leads", FLAG),

    "compression.type": has(
      "Applies to cold records. With producer, small batches are stored in gzip. With any codec, those of up to 4 MiB are, too. A batch that its producer compressed stays as it is.",
      oneOf(...(COMPRESSION_TYPES as [string, ...string[]])),
    ),
    "compression.gzip.level": lacks(ONE_LEVEL, whole("int", -1, -1)),
    "compression.lz4.level": lacks(ONE_LEVEL, whole("int", 9, 1)),
    "compression.zstd.level": lacks(ONE_LEVEL, whole("int", 3, -131_072)),
    "file.delete.delay.ms": lacks(SHARED, whole("long", 60_000, 0)),
    "index.interval.bytes": lacks(SHARED, whole("int", 4096, 0)),
    preallocate: lacks(SHARED, FLAG),
    "segment.bytes": lacks(SHARED, whole("int", 1 << 30, 1 << 20)),
    "segment.index.bytes": lacks(SHARED, whole("int", 10 << 20, 4)),
    "segment.jitter.ms": lacks(SHARED, whole("long", 0, 0)),
    "follower.replication.throttled.replicas": lacks(UNTHROTTLED, REPLICAS),
    "leader.replication.throttled.replicas": lacks(UNTHROTTLED, REPLICAS),

    "local.retention.bytes": has(
      "With remote storage, each partition keeps about this much on the disks. -2: the cluster's setting.",
      localLimit("localRetentionBytes"),
    ),
    "local.retention.ms": has(
      "With remote storage, records leave the disks at this age. -2: the cluster's setting.",
      localLimit("localRetentionMs"),
    ),
    "remote.log.copy.disable": has(
      "Stops the uploads. New records stay on the disks until they expire.",
      FLAG,
    ),
    "remote.log.delete.on.disable": lacks(SWITCHED, FLAG),
    "remote.storage.enable": has("Whether old records move to object storage.", {
      ...FLAG,
      native: { name: "offload", of: (text) => text.toLowerCase() === "true" },
    }),
  }),
);

/** Kafka 4 has removed these. MirrorMaker copies them from older clusters, so they are ignored. */
const RETIRED = ["message.format.version", "message.downconversion.enable"];

/** The longest value of RESTORE_MARK: two topic names, a time and their flags. */
const RESTORE_MARK_MAX = 2 * TOPIC_NAME_MAX + 100;

/** Null returns a setting to its default. */
export type ConfigValues = readonly { readonly name: string; readonly value: string | null }[];

/** The settings that these values change, or what is wrong with one. */
export function settingsOf(
  values: ConfigValues,
  standard: TopicSettings,
): Partial<TopicSettings> | string {
  const settings: Record<string, unknown> = {};
  for (const { name, value } of values) {
    if (RETIRED.includes(name)) continue;
    const config = TOPIC_CONFIGS.get(name);
    if (config === undefined) return `Unknown topic config name: ${name}`;
    const text = value?.trim() ?? null;
    if (text !== null && (text.length > VALUE_LENGTH_MAX || !config.isValid(text))) {
      return `${name}: expected ${config.expected}, got ${text}`;
    }
    settings[`kafka.${name}`] = text;
    const { native } = config;
    if (native)
      settings[native.name] = text === null ? (standard[native.name] ?? null) : native.of(text);
    // A topic has one limit on a message.
    if (name === "max.message.bytes") settings["recordBytesMax"] = null;
  }
  return settings as Partial<TopicSettings>;
}

/** The settings as Cairn's own API has them: without Kafka's second names for its fields. */
export function withoutSecondNames(settings: TopicSettings): TopicSettings {
  const own = { ...settings };
  for (const name of kafkaNamesIn(own))
    if (own[name] === null || TOPIC_CONFIGS.get(name.slice("kafka.".length))?.native)
      delete own[name];
  return own;
}

/** Why Cairn's own API refuses one of Kafka's settings among these; null if it takes all. */
export function validateKafkaSettings(settings: Partial<TopicSettings>): string | null {
  const values = kafkaNamesIn(settings).map((key) => ({
    name: key.slice("kafka.".length),
    value: settings[key] ?? null,
  }));
  for (const { name, value } of values) {
    if (`kafka.${name}` === RESTORE_MARK && (value ?? "").length <= RESTORE_MARK_MAX) continue;
    const config = TOPIC_CONFIGS.get(name);
    if (config === undefined) return `kafka.${name}: Kafka has no such setting`;
    if (config.native) return `kafka.${name}: set ${config.native.name} instead`;
    if (value !== null && (value.length > VALUE_LENGTH_MAX || !config.isValid(value)))
      return `kafka.${name}: expected ${config.expected}, got ${value}`;
  }
  return null;
}

/** The values among these settings that are stored but not honoured, each with the reason. */
export function unkeptIn(settings: Partial<TopicSettings>): string[] {
  return [...TOPIC_CONFIGS].flatMap(([name, { unkept }]) => {
    const text = settings[`kafka.${name}`] ?? null;
    const why = text === null ? null : (unkept?.(text) ?? null);
    return why === null ? [] : [`${name}=${text} is not honoured: ${why}`];
  });
}

/** The value that the topic has in place of the default; null if it has none. */
function overrideOf(settings: TopicSettings, name: string, inherited: string): string | null {
  const text = settings[`kafka.${name}`] ?? null;
  if (name === "max.message.bytes") return settings.recordBytesMax?.toString() ?? text;
  const native = TOPIC_CONFIGS.get(name)?.native;
  if (native === undefined) return text;
  const value = settings[native.name];
  if (value === undefined || (text !== null && native.of(text) === value)) return text;
  // It was set through Cairn's own API, or the cluster had another default then.
  if (native.name === "cleanup") return value === inherited ? null : String(value);
  if (value === UNLIMITED && native.name.startsWith("local")) return "-1";
  return value === null || value === NEW_TOPIC_SETTINGS[native.name] ? null : String(value);
}

export function topicConfigsOf(settings: TopicSettings, defaults: Defaults): DescribedConfig[] {
  return [...TOPIC_CONFIGS].map(([name, { type, standard, native, effect }]) => {
    const inherited = defaults[name] ?? { value: standard, configSource: SOURCE.default };
    // A topic without a limit differs from the default only if the cluster has one.
    const isUnlimited =
      name.startsWith("retention") &&
      native &&
      settings[native.name] === null &&
      inherited.value !== "-1";
    const own = overrideOf(settings, name, inherited.value) ?? (isUnlimited ? "-1" : null);
    const { value, configSource } =
      own === null ? inherited : { value: own, configSource: SOURCE.topic };
    return { name, value, configSource, configType: type, readOnly: false, documentation: effect };
  });
}
