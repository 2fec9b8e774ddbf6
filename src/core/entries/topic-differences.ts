// Compares an existing topic with what its owner has asked for, in `ifMissing` or in a declaration.

import { IDEMPOTENCY_WINDOW_MS } from "./idempotency.ts";
import { TOPIC_SETTINGS, type TopicSettings, withUnlimited } from "./topics.ts";

/** A topic's partitions and settings. In a request, 0 partitions and absent settings mean "any". */
export interface TopicShape {
  readonly partitions: number;
  readonly settings: Partial<TopicSettings>;
}

export interface TopicDifferences {
  /** Describes a differing cleanup policy, which can lose records that the owner relies on; else null. */
  readonly ofPolicy: string | null;
  /** Describes all other differences; null if there are none. */
  readonly ofRest: string | null;
}

/** The settings for which null means no limit. For all others it means the default. */
const RETENTIONS: readonly string[] = ["retentionMs", "retentionBytes"];
const RESOLVED_DEFAULTS: Partial<TopicSettings> = {
  ...TOPIC_SETTINGS,
  offload: false,
  idempotencyWindowMs: IDEMPOTENCY_WINDOW_MS,
  "kafka.compression.type": "producer",
};

export function compareTopic(name: string, found: TopicShape, asked: TopicShape): TopicDifferences {
  const has: Readonly<Record<string, unknown>> = {
    ...RESOLVED_DEFAULTS,
    ...withUnlimited(found.settings),
  };
  const { cleanup, ...settings } = withUnlimited(asked.settings);
  const rest: string[] = [];
  if (asked.partitions !== 0 && asked.partitions !== found.partitions)
    rest.push(`partitions is ${found.partitions}, not ${asked.partitions}`);
  for (const [key, value] of Object.entries(settings)) {
    const isRetention = RETENTIONS.includes(key);
    if (value === undefined || value === has[key] || (value === null && !isRetention)) continue;
    const show = (each: unknown): string => `${each ?? (isRetention ? "unlimited" : "unset")}`;
    rest.push(`${key} is ${show(has[key])}, not ${show(value)}`);
  }
  const command = `cairn topics configure ${name}`;
  return {
    ofPolicy:
      cleanup === undefined || cleanup === has["cleanup"]
        ? null
        : `the topic ${name} exists with the cleanup policy ${has["cleanup"]}, not ${cleanup}; ` +
          `to change it, run \`${command} --cleanup ${cleanup}\``,
    ofRest:
      rest.length === 0
        ? null
        : `it exists, and was left as it is: ${rest.join("; ")}. \`${command}\` changes it`,
  };
}
