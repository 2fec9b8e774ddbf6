// The topics of a run.

export interface Topic {
  readonly partitions: number;
  readonly isCompacted?: true;
  readonly retentionMs?: number;
  readonly isOffloaded?: true;
  readonly hasTransactions?: true;
}

const TABLE = {
  /** Nothing is ever removed. A group reads it. */
  keep: { partitions: 3 },
  /** Most of the bytes, which soon expire. */
  busy: { partitions: 2, retentionMs: 20_000, hasTransactions: true },
  keyed: { partitions: 3, isCompacted: true, hasTransactions: true },
  ageing: { partitions: 2, isCompacted: true, retentionMs: 200_000, hasTransactions: true },
  /** The pipeline copies `input` to `output`. */
  input: { partitions: 3, hasTransactions: true },
  output: { partitions: 3, hasTransactions: true },
  /** It is deleted and created again. */
  temp: { partitions: 2 },
  probe: { partitions: 1 },
  cold: { partitions: 2, isOffloaded: true },
} satisfies Record<string, Topic>;

export type TopicName = keyof typeof TABLE;
export const TOPICS: Readonly<Record<TopicName, Topic>> = TABLE;
export const TOPIC_NAMES = Object.keys(TOPICS) as readonly TopicName[];

/** How long a compacted topic keeps a tombstone. */
export const TOMBSTONE_MS = 8000;

export interface Place {
  readonly topic: TopicName;
  readonly partition: number;
}

export function nameOf({ topic, partition }: Place): string {
  return `${topic}/${partition}`;
}

export function placesOf(topic: TopicName): Place[] {
  return Array.from({ length: TOPICS[topic].partitions }, (_, partition) => ({ topic, partition }));
}

/** The settings under Kafka's names. */
export function configOf(topic: TopicName): Record<string, string> {
  const { isCompacted, retentionMs, isOffloaded } = TOPICS[topic];
  const config: Record<string, string> = {};
  if (retentionMs !== undefined) config["retention.ms"] = String(retentionMs);
  if (isCompacted) {
    config["cleanup.policy"] = retentionMs === undefined ? "compact" : "compact,delete";
    config["delete.retention.ms"] = String(TOMBSTONE_MS);
    config["min.compaction.lag.ms"] = "0";
  }
  if (isOffloaded) {
    config["remote.storage.enable"] = "true";
    config["local.retention.ms"] = "5000";
  }
  return config;
}
