// Compares an existing topic with what its owner has asked for, in `ifMissing` or in a declaration.

import { formatSetting } from "./cluster-settings.ts";
import { IDEMPOTENCY_WINDOW_MS } from "./idempotency.ts";
import { TOPIC_SETTINGS, type TopicSettings, UNLIMITED, withUnlimited } from "./topics.ts";

/** A topic's partitions and settings. In a request, 0 partitions and absent settings mean "any". */
export interface TopicShape {
  readonly partitions: number;
  readonly settings: Partial<TopicSettings>;
}

export interface TopicDifferences {
  /** Describes a differing cleanup policy, which can lose records that the owner relies on; else null. */
  readonly ofPolicy: string | null;
  /** Describes the settings by which the topic deletes sooner than asked; null if there are none. */
  readonly ofRetention: string | null;
  /** Describes all other differences; null if there are none. */
  readonly ofRest: string | null;
}

/** The settings for which null means no limit. For all others it means the default. */
const RETENTIONS: readonly string[] = ["retentionMs", "retentionBytes"];
/** The settings by which a topic deletes, each with its flag and the cleanup policy under which it counts. */
const DELETING: Readonly<Record<string, readonly [flag: string, policy: string]>> = {
  retentionMs: ["--retention", "delete"],
  retentionBytes: ["--retention-bytes", "delete"],
  compactAfterMs: ["--compact-after", "compact"],
  tombstoneMs: ["--tombstones", "compact"],
};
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
  let restFlags = "";
  const sooner: { readonly what: string; readonly flag: string }[] = [];
  if (asked.partitions !== 0 && asked.partitions !== found.partitions)
    rest.push(`partitions is ${found.partitions}, not ${asked.partitions}`);
  for (const [key, value] of Object.entries(settings)) {
    const isRetention = RETENTIONS.includes(key);
    if (value === undefined || value === has[key] || (value === null && !isRetention)) continue;
    const show = (each: unknown): string => `${each ?? (isRetention ? "unlimited" : "unset")}`;
    const what = `${key} is ${show(has[key])}, not ${show(value)}`;
    const [flag, policy = ""] = DELETING[key] ?? [];
    const [present, wanted] = [Number(has[key] ?? UNLIMITED), Number(value ?? UNLIMITED)];
    const unit = key === "retentionBytes" ? "topic-retention-bytes" : "topic-retention-ms";
    const change = flag === undefined ? null : `${flag} ${formatSetting(unit, wanted)}`;
    if (change !== null && `${has["cleanup"]}`.includes(policy) && present < wanted)
      sooner.push({ what, flag: change });
    else {
      rest.push(what);
      if (change !== null) restFlags += ` ${change}`;
    }
  }
  const command = `cairn topics configure ${name}`;
  return {
    ofPolicy:
      cleanup === undefined || cleanup === has["cleanup"]
        ? null
        : `the topic ${name} exists with the cleanup policy ${has["cleanup"]}, not ${cleanup}; ` +
          `to change it, run \`${command} --cleanup ${cleanup}\``,
    ofRetention:
      sooner.length === 0
        ? null
        : `the topic ${name} exists, and deletes records sooner: ${sooner.map(({ what }) => what).join("; ")}; ` +
          `to change it, run \`${command} ${sooner.map(({ flag }) => flag).join(" ")}\``,
    ofRest:
      rest.length === 0
        ? null
        : `it exists, and was left as it is: ${rest.join("; ")}. \`${command}${restFlags}\` changes it`,
  };
}
