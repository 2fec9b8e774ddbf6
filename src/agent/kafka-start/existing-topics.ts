// Compares the existing topics with the variables of a Kafka container. Kafka applies its cleanup policy
// to every topic without one of its own. Cairn stores the policy in a topic when it creates it, and cannot
// tell that from one that somebody chose. A change may delete records, so it is left to the operator.

import { formatSetting, type SettingChanges } from "../../core/entries/cluster-settings.ts";
import { DEFAULT_TOPIC, type TopicInfo } from "../../core/entries/topics.ts";
import type { AgentConfig } from "../config/config.ts";

export interface TopicDifference {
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
): TopicDifference[] {
  const hasPolicy = config.topicCleanup !== null || Object.hasOwn(settings, "topic-cleanup");
  if (!hasPolicy) return [];
  const wanted = formatSetting("topic-cleanup", config.topicCleanup ?? 0);
  const declared = config.topics?.filter((topic) => topic.settings.cleanup !== undefined) ?? [];
  const hasOwnPolicy = ({ name, settings: own }: TopicInfo): boolean =>
    name === DEFAULT_TOPIC ||
    own["kafka.cleanup.policy"] != null ||
    declared.some((topic) => topic.name === name);
  return Object.entries(EFFECTS).flatMap(([policy, effect]) => {
    const kept = topics.filter(
      (topic) => topic.settings.cleanup === policy && !hasOwnPolicy(topic),
    );
    if (policy === wanted || kept.length === 0) return [];
    const why = `these topics keep the cleanup policy ${policy}, so ${effect}; to change it, run \`cairn topics configure NAME --cleanup ${wanted}\` for each`;
    return { topics: kept.map(({ name }) => name), why };
  });
}
