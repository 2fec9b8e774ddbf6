// Parses the setting `topics`, such as `orders:3:retention=7d,prices:cleanup=compact`.

import { Failure } from "../../core/base/failure.ts";
import {
  CLUSTER_DEFAULT,
  DEFAULT_TOPIC,
  isPartitionCount,
  PARTITIONS_MAX,
  validateTopicName,
  validateTopicSettings,
} from "../../core/entries/topics.ts";
import type { DeclaredTopic } from "../../core/node/protocol.ts";
import { type SettingFlags, settingsOf } from "../../terminal/notation/topic-settings.ts";
import { ValueRefusal } from "./setting-values.ts";

const RULE = "expected NAME[:PARTITIONS][:SETTING=VALUE],... such as orders:3:retention=7d,audit";
const SPLIT_POLICY = /cleanup=(?:compact,delete|delete,compact)(?::[^,]*)?$/;
/** The leader creates all of them in one turn. */
const TOPICS_MAX = 200;

/** By the flags of `cairn topics create`. */
const FLAGS = new Map<string, keyof SettingFlags>([
  ["retention", "retention"],
  ["retention-bytes", "retentionBytes"],
  ["cleanup", "cleanup"],
  ["record-bytes-max", "recordBytesMax"],
  ["compact-after", "compactAfter"],
  ["tombstones", "tombstones"],
  ["idempotency-window", "idempotencyWindow"],
  ["compression", "compression"],
]);

/** Takes a text with commas, or a list of texts. */
export function topicList(value: unknown): readonly DeclaredTopic[] | ValueRefusal {
  // The comma of `cleanup=compact,delete` does not begin another topic.
  const separator = /(?<!=compact|=delete),|,(?!\s*(?:compact|delete)\s*(?:[:,]|$))/;
  const items = typeof value === "string" ? value.split(separator) : value;
  if (!Array.isArray(items) || items.some((item) => typeof item !== "string"))
    return new ValueRefusal(RULE);
  if (items.length > TOPICS_MAX) return new ValueRefusal(`expected at most ${TOPICS_MAX} topics`);
  // YAML splits `[prices:cleanup=compact,delete]` at the comma.
  const split = items.findIndex((item, at) => SPLIT_POLICY.test(`${items[at - 1]},${item}`));
  if (split > 0)
    return new ValueRefusal(
      `the comma begins another topic: write "${items[split - 1]},${items[split]}" in quotes, or change the order of the topics`,
    );
  try {
    const topics = items.map(parseTopic);
    const names = topics.map(({ name }) => name.toLowerCase());
    const twice = names.find((name, at) => names.indexOf(name) < at);
    return twice === undefined ? topics : new ValueRefusal(`the topic ${twice} is listed twice`);
  } catch (error) {
    if (error instanceof Failure)
      return new ValueRefusal(error.message.replace(/^--|, got .*/g, ""));
    throw error;
  }
}

function parseTopic(text: string): DeclaredTopic {
  const [name = "", ...parts] = text.split(":").map((part) => part.trim());
  const count = /^\d+$/.test(parts[0] ?? "") ? Number(parts.shift()) : null;
  if (count !== null && !isPartitionCount(count))
    throw new Failure(`expected 1 to ${PARTITIONS_MAX} partitions for ${name}`);
  if (name === DEFAULT_TOPIC) throw new Failure("the topic default always exists: leave it out");
  const settings = settingsOf(Object.fromEntries(parts.map(parseFlag)));
  const fault = validateTopicName(name) ?? validateTopicSettings(settings);
  if (fault !== null) throw new Failure(fault);
  return { name, partitions: count ?? CLUSTER_DEFAULT, settings };
}

function parseFlag(text: string): [keyof SettingFlags, string] {
  if (/^\d+$/.test(text))
    throw new Failure("every member stores every topic: leave out the number of replicas");
  const [, name = "", value = ""] = /^(.*?)=(.*)$/.exec(text) ?? [];
  const flag = FLAGS.get(name);
  if (flag === undefined)
    throw new Failure(`${RULE}; the settings are ${[...FLAGS.keys()].join(", ")}`);
  return [flag, value];
}
