// Reads topics from their start to their end, and keeps the result for the checker.

import { nameOf, placesOf, TOPIC_NAMES, type TopicName } from "../check/topics.ts";
import { emptyParts, partOf, type View } from "../check/view.ts";
import type { NodeName } from "../rig/addresses.ts";
import { SECOND } from "../time.ts";
import type { World } from "../world.ts";
import { Consumer } from "./consumer.ts";

/** A busy machine makes a scan slow, but no partition stands still for so long. */
const STANDSTILL_MS = 120 * SECOND;

export interface Scan {
  readonly topics?: readonly TopicName[];
  readonly nodes?: readonly NodeName[];
  readonly dueMs?: number;
  readonly isFinal?: boolean;
}

export async function scan(world: World, name: string, options: Scan = {}): Promise<View> {
  const { topics = TOPIC_NAMES, nodes = world.cluster.members } = options;
  const view: View = {
    name,
    parts: emptyParts(topics),
    beganMs: Date.now(),
    endedMs: Number.POSITIVE_INFINITY,
    dueMs: options.dueMs ?? Date.now(),
    isFinal: options.isFinal ?? false,
    tempWriter: world.ledger.tempWriter,
  };
  const settings = { "enable.partition.eof": true, "fetch.min.bytes": 1 };
  const consumer = new Consumer(world, "scan", { nodes, settings });
  await consumer.assign(topics.flatMap(placesOf));
  const unfinished = await readToEnds(consumer, view);
  view.endedMs = Date.now();
  world.views.push(view);
  await consumer.close();
  if (unfinished.length > 0) world.findings.wrong("unreadable", `${name}: ${unfinished.join()}`);
  if (view.isFinal) {
    await checkGroup(world, view, nodes, "group", "keep");
    await checkGroup(world, view, nodes, "pipeline", "input");
  }
  return view;
}

/** Returns the partitions whose end it has not reached. */
async function readToEnds(consumer: Consumer, view: View): Promise<string[]> {
  const movedMs = new Map([...view.parts.keys()].map((place) => [place, Date.now()]));
  while (movedMs.size > 0 && Date.now() - Math.min(...movedMs.values()) < STANDSTILL_MS) {
    const { rows, ends } = await consumer.poll(2000, 0.2);
    for (const { topic, partition, offset } of ends) {
      const place = { topic, partition };
      if (!movedMs.delete(nameOf(place))) continue;
      partOf(view, place).end = offset;
      await consumer.pause(place);
    }
    for (const row of rows) {
      const part = partOf(view, row.record);
      if (part.end === null) movedMs.set(nameOf(part), Date.now());
      if (part.end === null || row.offset < part.end) part.rows.push(row);
    }
  }
  return [...movedMs.keys()];
}

/** In the end, a group's offsets are just after the last records. */
async function checkGroup(
  world: World,
  view: View,
  nodes: readonly NodeName[],
  group: string,
  topic: TopicName,
): Promise<void> {
  const consumer = new Consumer(world, group, { nodes });
  const offsets = await consumer.committed(placesOf(topic));
  await consumer.close();
  for (const place of placesOf(topic)) {
    const last = partOf(view, place).rows.at(-1)?.offset;
    const offset = offsets[place.partition];
    if (last !== undefined && offset !== last + 1) {
      const detail = `${group} is at ${nameOf(place)}@${offset}, and the last record at ${last}`;
      world.findings.wrong("group-offset", `${view.name}: ${detail}`);
    }
  }
}
