// Compares the existing topics with the variables of a Kafka container. Kafka applies its cleanup policy
// to every topic without one of its own. Cairn stores the policy in a topic when it creates it, and cannot
// tell that from one that somebody chose. A change may delete records, so it is left to the operator.

import { formatSetting, type SettingChanges } from "../../core/entries/cluster-settings.ts";
import { DEFAULT_TOPIC, type TopicInfo } from "../../core/entries/topics.ts";
import type { AgentConfig } from "../config/config.ts";

export interface Difference {
  readonly topics: readonly string[];
  /** Says what follows, and which command changes it. */
  readonly why: string;
}

/** What happens to the records of a topic that keeps this policy. */
const EFFECTS = {
  delete: "retention still deletes their records",
  compact: "compaction still deletes their older values, and they refuse records without a key",
  "compact,delete": "retention and compaction still delete their records",
} as const;

/** `settings` are the cluster's. They name `topic-cleanup` also after its variable was removed. */
export function differencesOf(
  topics: readonly TopicInfo[],
  config: Pick<AgentConfig, "topics" | "topicCleanup">,
  settings: SettingChanges,
): Difference[] {
  const hasPolicy = config.topicCleanup !== null || Object.hasOwn(settings, "topic-cleanup");
  const standard = hasPolicy ? formatSetting("topic-cleanup", config.topicCleanup ?? 0) : null;
  const names = new Map<string, string[]>();
  const add = (name: string, why: string): void => {
    if (!names.has(why)) names.set(why, []);
    names.get(why)?.push(name);
  };
  for (const { name, partitions, settings: own } of topics) {
    if (name === DEFAULT_TOPIC) continue;
    const declared = config.topics?.find((topic) => topic.name === name);
    const isDeclaredCompact = declared !== undefined && declared.settings.cleanup !== "delete";
    const wanted = isDeclaredCompact ? declared.settings.cleanup : standard;
    if (wanted !== null && wanted !== own.cleanup && own["kafka.cleanup.policy"] == null)
      add(
        name,
        `these topics keep the cleanup policy ${own.cleanup}, so ${EFFECTS[own.cleanup]}; to change it, run \`cairn topics configure NAME --cleanup ${wanted}\` for each`,
      );
    if (declared !== undefined && declared.partitions > partitions.length)
      add(
        name,
        `these topics have fewer partitions than declared; to add them, run \`cairn topics configure NAME --partitions ${declared.partitions}\` for each`,
      );
  }
  return [...names].map(([why, topics]) => ({ topics, why }));
}
