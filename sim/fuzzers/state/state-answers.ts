// Asks a state everything that a node can ask it, and compares the answers with the model. Many
// answers are cached or counted, and no checkpoint shows them.

import type { LogIndex, PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { NO_MEMBERS } from "../../../src/core/entries/cluster-members.ts";
import type { TopicPlace } from "../../../src/core/entries/topics.ts";
import type { State } from "../../../src/core/state/state.ts";
import type { RecordFacts } from "../../../src/core/state/topic-state.ts";
import { hasExpired } from "../../checks/state/group-model.ts";
import {
  byName,
  type ModelTopic,
  NEW_PARTITION,
  type Tables,
} from "../../checks/state/state-model.ts";
import { demandSame } from "../expectations.ts";
import { NAMES, TOPIC_NAMES } from "./state-proposals.ts";
import { isLiveCursor, type Reason } from "./state-refusals.ts";

export function compareAnswers(prng: Prng, state: State, committed: Tables, latest: Tables): void {
  const now = state.committed.timestamp;
  const cursors = byName(committed.cursors).filter((cursor) => isLiveCursor(cursor, now));
  const name = prng.pick(NAMES);
  const named = cursors.filter((cursor) => cursor.name === name);
  demandSame("cursors", state.committedCursors(null), cursors);
  demandSame("named cursors", state.committedCursors([name]), named);
  demandSame("state", state, {
    producerCount: latest.producers.size + latest.topicProducers.size,
    membership: latest.membership ?? NO_MEMBERS,
    committedMembership: committed.membership ?? NO_MEMBERS,
    startOffset: committed.startOffset,
  });
  for (const tables of [committed, latest]) {
    const index = tables.index as LogIndex;
    demandSame("startOffsetAt", state.startOffsetAt(index), tables.startOffset);
    // Entries that are not committed may still be replaced by records that stay.
    const keptFrom = keptFromOf(tables);
    const announced = keptFrom === null ? null : Math.min(keptFrom, committed.index + 1);
    demandSame("keptFromAt", state.keptFromAt(index), announced);
  }
  const { startOffset } = committed;
  const all = [
    { startOffset, endOffset: state.committed.endOffset },
    ...committed.partitions.values(),
  ];
  demandSame("totals", state.topics.totals, {
    recordsAppended: all.reduce((sum, each) => sum + each.endOffset, 0),
    recordsTrimmed: all.reduce((sum, each) => sum + each.startOffset, 0),
  });
  compareTopics(prng, state, committed, latest);
  compareGroups(name, state, committed, latest);
}

/** Null for a log that has never had a topic. */
export function keptFromOf({ nextPartition, partitions, index }: Tables): number | null {
  const kept = [...partitions.values()].filter((each) => each.startOffset < each.endOffset);
  return nextPartition === 1 ? null : Math.min(index + 1, ...kept.map(({ keptFrom }) => keptFrom));
}

function compareTopics(prng: Prng, { topics }: State, committed: Tables, latest: Tables): void {
  const all = byName(committed.topics);
  const namesOf = (some: readonly { name: string }[]) => some.map(({ name }) => name).sort();
  const limited = all.filter(({ settings }) => {
    const hasLimit = (settings.retentionMs ?? settings.retentionBytes) !== null;
    return hasLimit && settings.cleanup.includes("delete");
  });
  const compacted = all.filter(({ settings }) => settings.cleanup.includes("compact"));
  const isUsed = latest.nextPartition > 1 || latest.groups.size > 0;
  demandSame("topics", topics, { count: all.length + 1, isUsed });
  demandSame("limited", namesOf(topics.limited), namesOf(limited));
  demandSame("compacted", namesOf(topics.compacted), namesOf(compacted));
  for (const topic of [...topics.limited, ...topics.compacted]) {
    const { settings, changedIndex } = committed.topics.get(topic.name) as ModelTopic;
    demandSame(topic.name, topic, { settings, changedIndex });
    const isChanging = latest.topics.get(topic.name)?.changedIndex !== changedIndex;
    demandSame("isChanging", topics.isChanging(topic), isChanging);
  }
  const name = prng.pick(TOPIC_NAMES);
  const names = prng.chance(1, 4) ? null : [name];
  const infos = all.filter((topic) => names === null || topic.name === name);
  demandSame(
    "infos",
    topics.infos(names).filter(({ id }) => id !== 0),
    infos.map((topic) => infoOf(topic, committed)),
  );
  demandSame(
    "partitionsOf",
    topics.partitionsOf(name),
    committed.topics.get(name)?.partitions ?? [],
  );
  demandSame(
    "default",
    [topics.partitionsOf("default"), topics.placeOf(0 as PartitionId)],
    [[0], { topic: "default", partition: 0 }],
  );
  const id = Math.max(1, latest.nextPartition - prng.below(6)) as PartitionId;
  const owner = all.find(({ partitions }) => partitions.includes(id));
  const where = owner && { topic: owner.name, partition: owner.partitions.indexOf(id) };
  demandSame("placeOf", topics.placeOf(id), where ?? null);
  demandSame("records", topics.committedRecords(id), committed.partitions.get(id) ?? NEW_PARTITION);
  const known = prng.pick([committed, latest]).topics.get(name)?.createdIndex ?? 1;
  const place = {
    name,
    partition: prng.pick([null, 0, 1, 2]),
    hash: prng.below(1000),
    ...(prng.chance(1, 3) ? { id: known } : {}),
  };
  const facts = { recordBytes: prng.pick([1, 100, 101]), isKeyed: prng.chance(2, 3) };
  demandSame("committedPartition", topics.committedPartition(place), find(committed, place, {}));
  demandSame("lastPartition", topics.lastPartition(place, facts), find(latest, place, facts));
  const changedIndex = latest.topics.get(name)?.changedIndex;
  if (changedIndex !== undefined)
    demandSame("lastChange", topics.findLastChange(name), changedIndex);
}

function infoOf(
  { name, createdIndex: id, settings, createdAt, partitions }: ModelTopic,
  tables: Tables,
) {
  const bounds = partitions.map((each) => {
    const { startOffset, endOffset } = tables.partitions.get(each) ?? NEW_PARTITION;
    return { id: each, startOffset, endOffset };
  });
  return { name, id, settings, createdAt, partitions: bounds };
}

/** The partition that a client names, or why it is refused. */
export function find(
  tables: Tables,
  { name, partition, hash = 0, id: wanted }: TopicPlace,
  { recordBytes: bytes = 0, isKeyed = true }: RecordFacts,
): Reason | object {
  const topic = tables.topics.get(name);
  if (wanted !== undefined && wanted !== topic?.createdIndex)
    return { code: "topic-deleted", topic: name };
  if (topic === undefined) return { code: "unknown-topic", topic: name };
  const { partitions } = topic;
  const { cleanup, recordBytesMax: bytesMax } = topic.settings;
  const ordinal = partition ?? hash % partitions.length;
  const id = partitions[ordinal];
  if (id === undefined)
    return { code: "unknown-partition", partition, partitions: partitions.length };
  if (bytes > (bytesMax ?? bytes)) return { code: "record-too-large", bytes, bytesMax };
  if (!isKeyed && cleanup.includes("compact")) return { code: "malformed" };
  const { startOffset, endOffset, keptFrom } = tables.partitions.get(id) ?? NEW_PARTITION;
  const rules = {
    isCompacted: !cleanup.includes("delete"),
    isGapless: !cleanup.includes("compact"),
  };
  return { id, ordinal, startOffset, endOffset, keptFrom, ...rules };
}

function compareGroups(name: string, state: State, committed: Tables, latest: Tables): void {
  const now = state.committed.timestamp;
  const live = byName(committed.groups).filter((group) => !hasExpired(group, now));
  const groups = live.map((group) => {
    const offsets = [...group.offsets.values()].sort((a, b) => a.partition - b.partition);
    return { ...group, offsets };
  });
  const inUse = live.filter(({ generation }) => generation.members.length > 0);
  const told = new Map(state.groups.inUse().map((each) => [each.name, each.generation]));
  demandSame("groups", state.groups.all(now), groups);
  demandSame(
    "group",
    state.groups.get(name, now),
    groups.find((each) => each.name === name) ?? null,
  );
  demandSame(
    "groupsInUse",
    byName(told),
    inUse.map(({ generation }) => generation),
  );
  demandSame(
    "generationOf",
    state.groups.generationOf(name),
    latest.groups.get(name)?.generation.number ?? 0,
  );
}
