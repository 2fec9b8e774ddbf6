// Copies a topic from a restored log into a running cluster, with its settings, and finds the new
// offsets at which its groups stood.

import type { CairnClient, TopicDescription, TopicSettings } from "../../client/client.ts";
import { kafkaBytesMaxOf, MESSAGE_BYTES_MAX } from "../../core/entries/topics.ts";
import { batchesOf } from "../../mirror/batches.ts";
import { grouped, Progress } from "../../terminal/terminal.ts";

/** Old records may break the rules that their topic had last, so these apply during the copy. */
const KEEP_ALL = {
  cleanup: "delete",
  retentionMs: null,
  retentionBytes: null,
  recordBytesMax: MESSAGE_BYTES_MAX,
} as const;
const IDLE_MS = 60_000;

/** Where a group stood in a partition. */
export interface GroupPlace {
  readonly group: string;
  readonly partition: number;
  /** What it would have read next in the old topic. */
  readonly oldOffset: number;
  /** The same place in the new topic. */
  offset: number;
}

export interface CopiedTopic {
  readonly records: number;
  readonly groups: readonly GroupPlace[];
}

export function createCopy(
  { partitions, settings }: TopicDescription,
  target: CairnClient,
  into: string,
): Promise<void> {
  // The copy may need offloading to fit on the disks.
  const own = Object.entries(settings).filter(([name]) => !name.startsWith("kafka."));
  return target.createTopic(into, {
    partitions: partitions.length,
    settings: { ...Object.fromEntries(own), ...KEEP_ALL },
  });
}

/** Each record keeps its partition, its order and its time. */
export async function fillCopy(
  source: CairnClient,
  topic: TopicDescription,
  target: CairnClient,
  into: string,
): Promise<CopiedTopic> {
  const groups = await placesIn(source, topic.name);
  const progress = new Progress("copied", null);
  let records = 0;
  try {
    for (const partition of topic.partitions.keys()) {
      const places = groups.filter((place) => place.partition === partition);
      for await (const batch of batchesOf(source.topic(topic.name).read({ partition }), IDLE_MS)) {
        if (batch.length === 0) continue;
        const timed = batch.map((each) => ({
          ...each,
          createdMs: each.createdMs ?? each.timestampMs,
        }));
        const [appended] = await target.topic(into).append(timed, { partition });
        // Compaction and transactions leave gaps between the old offsets, so the records are counted.
        for (const place of places) {
          const done = batch.findLastIndex(({ offset }) => offset < place.oldOffset) + 1;
          if (done > 0) place.offset = (appended?.offset ?? 0) + done;
        }
        records += batch.length;
        progress.update(records, `${grouped(records)} records`);
      }
    }
  } finally {
    progress.stop();
  }
  await configure(target, into, topic.settings);
  return { records, groups };
}

async function placesIn(source: CairnClient, name: string): Promise<GroupPlace[]> {
  const places = await Array.fromAsync(source.iterateGroups(), ({ name: group, positions }) =>
    positions.flatMap(({ topic, partition, offset: oldOffset }) =>
      topic === name && oldOffset !== null ? { group, partition, oldOffset, offset: 0 } : [],
    ),
  );
  return places.flat();
}

async function configure(
  target: CairnClient,
  into: string,
  old: Partial<TopicSettings>,
): Promise<void> {
  // The retention of that time becomes the topic's own, because the cluster's may be the mistake.
  const settings: TopicSettings = { ...KEEP_ALL, recordBytesMax: null, ...old } as TopicSettings;
  // A description shows Kafka's limit under both names.
  const limit = kafkaBytesMaxOf(settings) === null ? {} : { recordBytesMax: null };
  await target.configureTopic(into, { settings: { ...settings, ...limit } });
}
