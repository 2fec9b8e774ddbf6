// Which times the records of a Kafka producer may have. A topic's own setting comes first, then the
// cluster's.

import type { ClusterSettings } from "../../../../core/entries/cluster-settings.ts";
import type { CheckedKafkaBatch } from "../../../../core/entries/kafka-batch.ts";
import { type TopicSettings, UNLIMITED } from "../../../../core/entries/topics.ts";

export interface TimeRules {
  /** The records get the broker's time, so their own does not matter. */
  readonly isStamped: boolean;
  readonly earliest: number;
  readonly latest: number;
}

/** `topic` is undefined for an unknown topic. */
export function timeRulesOf(
  topic: TopicSettings | undefined,
  cluster: ClusterSettings,
  now: number,
): TimeRules {
  const type = topic?.["kafka.message.timestamp.type"] ?? null;
  const behind = topic?.["kafka.message.timestamp.before.max.ms"];
  const ahead = topic?.["kafka.message.timestamp.after.max.ms"];
  return {
    isStamped: type === null ? cluster["topic-timestamp-type"] === 1 : type === "LogAppendTime",
    earliest: now - spanOf(behind ?? cluster["topic-timestamp-behind-ms"]),
    latest: now + spanOf(ahead ?? cluster["topic-timestamp-ahead-ms"]),
  };
}

function spanOf(ms: string | number): number {
  return Number(ms) >= UNLIMITED ? Number.POSITIVE_INFINITY : Number(ms);
}

/** -1 stands for no time. */
export function isTimely(time: number, { isStamped, earliest, latest }: TimeRules): boolean {
  return isStamped || time === -1 || (time >= earliest && time <= latest);
}

export function areTimely(batch: CheckedKafkaBatch, rules: TimeRules): boolean {
  return isTimely(batch.minTimestamp, rules) && isTimely(batch.maxTimestamp, rules);
}

/** Says how far off a refused batch is, and which settings would allow it. */
export function explainUntimely(batch: CheckedKafkaBatch, rules: TimeRules, now: number): string {
  const [ms, way, word, setting] =
    batch.maxTimestamp > rules.latest
      ? [batch.maxTimestamp - now, "ahead of", "after", "topic-timestamp-ahead-ms"]
      : [now - batch.minTimestamp, "behind", "before", "topic-timestamp-behind-ms"];
  const remedy = `raise the topic's message.timestamp.${word}.max.ms or the cluster's ${setting}`;
  return `the time of a record is ${ms} ms ${way} the broker's clock: correct it, or ${remedy}`;
}
