// Copies a topic from a restored log into a running cluster, with its settings, and finds the new
// offsets at which its groups stood.

import type { CairnClient, TopicDescription, TopicSettings } from "../../client/client.ts";
import { helpersOf } from "../../client/groups/group-helpers.ts";
import type { UnfinishedTopic } from "../../client/unfinished-topic.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { kafkaBytesMaxOf, MESSAGE_BYTES_MAX } from "../../core/entries/topics.ts";
import { batchesOf } from "../../mirror/batches.ts";
import { ProgressBar } from "../../terminal/terminal.ts";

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

/** Clients cannot use the copy until it is filled. `restore` is the arguments that repeat this run. */
export function createCopy(
  { partitions, settings }: TopicDescription,
  target: CairnClient,
  into: string,
  restore: string,
): Promise<UnfinishedTopic> {
  // The copy may need offloading to fit on the disks.
  const own = Object.entries(settings).filter(([name]) => !name.startsWith("kafka."));
  const options = {
    partitions: partitions.length,
    settings: { ...Object.fromEntries(own), ...KEEP_ALL },
  };
  return helpersOf(target).client.topics.beginRestore(into, options, restore);
}

/** Each record keeps its partition, its order and its time. */
export async function fillCopy(
  source: CairnClient,
  topic: TopicDescription,
  copy: UnfinishedTopic,
): Promise<CopiedTopic> {
  const groups = await placesIn(source, topic.name);
  const progress = new ProgressBar("copied", null);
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
        const appended = await copy.append(partition, timed);
        // Compaction and transactions leave gaps between the old offsets, so the records are counted.
        for (const place of places) {
          const done = batch.findLastIndex(({ offset }) => offset < place.oldOffset) + 1;
          if (done > 0) place.offset = appended.offset + done;
        }
        records += batch.length;
        progress.update(records, `${grouped(records)} records`);
      }
    }
  } finally {
    progress.stop();
  }
  await copy.finish(finalSettings(topic.settings));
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

function finalSettings(old: Partial<TopicSettings>): TopicSettings {
  // The retention of that time becomes the topic's own, because the cluster's may be the mistake.
  const settings: TopicSettings = { ...KEEP_ALL, recordBytesMax: null, ...old } as TopicSettings;
  // A description shows Kafka's limit under both names.
  const limit = kafkaBytesMaxOf(settings) === null ? {} : { recordBytesMax: null };
  return { ...settings, ...limit };
}
