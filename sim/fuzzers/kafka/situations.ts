// The situations that runs of the Kafka fuzzer have to reach, or they would prove little.

export const SITUATIONS = [
  "a batch spans the wrap of sequences",
  "a batch ends at the wrap",
  "a batch from before the wrap is repeated after it",
  "a gap across the wrap is refused",
  "a batch is repeated after a restart",
  "a batch without an answer was stored",
  "a producer has five batches in flight",
  "a tombstone is read",
  "a replaced record is gone",
  "a tombstone is gone",
  "a partition is trimmed",
] as const;

export type KafkaSituation = (typeof SITUATIONS)[number];
