// Draws what is proposed to a state: mostly what its tables accept, and often what is wrong in one
// respect. Names are few, and numbers and texts are unusual for the formats.

import type { LogIndex, NodeId, Offset, PartitionId, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Control, clockDraft, type Draft } from "../../../src/core/entries/entry.ts";
import type { GroupChange, GroupMember } from "../../../src/core/entries/groups.ts";
import {
  TOPIC_SETTINGS,
  type TopicChange,
  type TopicSettings,
} from "../../../src/core/entries/topics.ts";
import type { Conditions } from "../../../src/core/state/state.ts";
import { NEW_PARTITION, type Tables } from "../../checks/state/state-model.ts";

export const TOPIC_NAMES: readonly string[] = ["b", "Orders", "orders", "a.1"];
/** Of cursors, groups and members. */
export const NAMES: readonly string[] = ["a", "B", "zürich", "日本"];
const TEXTS = ["", "x", "größe"];
const PRODUCER_IDS = [1, 2, 10, 2 ** 40];
export const HOUR_MS = 3_600_000;
export const WEEK_MS = 7 * 24 * HOUR_MS;

export interface Proposal {
  readonly draft: Draft;
  readonly conditions: Conditions;
}

/** What the proposer knows. */
export interface Scene {
  readonly tables: Tables;
  readonly endOffset: number;
  readonly time: WallMs;
}

export function recordsDraft(time: WallMs, fields: Partial<Draft>): Draft {
  return { ...clockDraft(time), kind: "records", count: 1, ...fields };
}

export function drawProposal(prng: Prng, scene: Scene): Proposal {
  const { tables, time } = scene;
  const control = (of: Control, more: Partial<Conditions> = {}): Proposal => {
    return { draft: controlDraft(of, time), conditions: { expectedEndOffset: null, ...more } };
  };
  const kind = prng.below(20);
  if (kind < 9) return drawForPartition(prng, scene);
  if (kind < 12) return control({ kind: "topic", change: drawTopicChange(prng, tables) });
  if (kind < 16) return control({ kind: "group", change: drawGroupChange(prng, tables) });
  if (kind === 16 && prng.chance(1, 2)) {
    const ids = prng.shuffled(NAMES).slice(0, prng.between(1, 3));
    const members = ids.map((id) => ({ id: memberId(id as NodeId, "1"), address: id }));
    return control({ kind: "membership", membership: membershipOf(members) });
  }
  const name = prng.pick(NAMES);
  const offset = prng.pick([null, 0, 1, 2 ** 40]) as Offset | null;
  const ttlMs = prng.pick([0, 1, 1000, HOUR_MS, 2 ** 40]);
  const known = tables.cursors.get(name)?.offset ?? null;
  const expectedCursor = prng.pick([known, known, null, 0]) as Offset | null;
  const guard = prng.chance(1, 3) ? { expectedCursor } : {};
  return control({ kind: "cursor", name, offset, ttlMs }, guard);
}

/** Records, a trim or a fence, for the default topic or for another one. */
function drawForPartition(prng: Prng, scene: Scene): Proposal {
  const { tables, time } = scene;
  const id = drawPartition(prng, tables);
  const own = { startOffset: tables.startOffset, endOffset: scene.endOffset, fence: tables.fence };
  const known = id === 0 ? own : (tables.partitions.get(id) ?? NEW_PARTITION);
  const { startOffset: start, endOffset: end, fence } = known;
  const conditions = {
    expectedEndOffset: prng.chance(1, 5) ? (prng.pick([end, end, end + 1, 0]) as Offset) : null,
    ...(prng.chance(1, 5) ? { fencingToken: prng.pick([fence, ...TEXTS]) } : {}),
  };
  const kind = prng.below(8);
  if (kind === 0) {
    const place = id === 0 ? {} : { partition: id };
    const draft = controlDraft({ kind: "fence", token: prng.pick(TEXTS), ...place }, time);
    return { draft, conditions };
  }
  if (kind < 3) {
    const startOffset = prng.pick([0, start + 1, Math.floor(end / 2), end, end + 1]) as Offset;
    const keptFrom = prng.between(0, tables.index + 1) as LogIndex;
    const place = id === 0 ? {} : { partition: { id, keptFrom } };
    return { draft: controlDraft({ kind: "trim", startOffset, ...place }, time), conditions };
  }
  const { count, ...producer } = drawBatch(prng, tables, id);
  const partition = { id, offset: end as Offset, count };
  const place = id === 0 ? { count } : ({ kind: "topic-records", count: 0, partition } as const);
  return { draft: recordsDraft(time, { ...producer, ...place }), conditions };
}

function drawBatch(
  prng: Prng,
  { producers, topicProducers }: Tables,
  id: PartitionId,
): Pick<Draft, "count"> & Partial<Pick<Draft, "producerId" | "epoch" | "sequence">> {
  const count = prng.pick([1, 1, 2, 3, 2 ** 31]);
  if (prng.chance(1, 5)) return { count };
  const producerId = prng.pick(prng.chance(1, 2) ? PRODUCER_IDS : [1]);
  const known = id === 0 ? producers.get(producerId) : topicProducers.get(`${id}/${producerId}`);
  const { epoch = prng.pick([0, 70_000]), nextSequence = 0, batches = [] } = known ?? {};
  const next = { producerId, epoch, sequence: nextSequence, count };
  if (prng.chance(3, 5)) return next;
  const { sequence, count: oldCount } = batches.length === 0 ? next : prng.pick(batches);
  return prng.pick([
    { ...next, sequence, count: oldCount },
    { ...next, sequence, count: oldCount },
    { ...next, sequence: sequence + prng.below(2) },
    { ...next, sequence: nextSequence + 1 },
    { ...next, epoch: Math.max(0, epoch - 1) },
    { ...next, epoch: epoch + 1, sequence: prng.pick([0, nextSequence]) },
  ]);
}

/** 0: the default topic. */
function drawPartition(prng: Prng, { topics }: Tables): PartitionId {
  const ends = [...topics.values()].flatMap(({ partitions }) => [partitions[0], partitions.at(-1)]);
  return (ends.length === 0 || prng.chance(2, 5) ? 0 : prng.pick(ends)) as PartitionId;
}

function drawTopicChange(prng: Prng, { topics }: Tables): TopicChange {
  const name = prng.chance(1, 20) ? prng.pick(["default", "Default"]) : prng.pick(TOPIC_NAMES);
  // A page of a checkpoint has 1024 partitions.
  const partitions = prng.chance(1, 50) ? 1000 : prng.between(1, 3);
  const all: TopicSettings = {
    retentionMs: prng.pick([null, 1000]),
    retentionBytes: prng.pick([null, 2 ** 40]),
    cleanup: prng.pick(["delete", "compact", "compact,delete"] as const),
    recordBytesMax: prng.pick([null, 100]),
    compactAfterMs: prng.pick([0, 5]),
    tombstoneMs: prng.pick([0, TOPIC_SETTINGS.tombstoneMs]),
  };
  const kind = topics.has(name) === prng.chance(5, 6) ? prng.below(3) : null;
  if (kind === null) return { kind: "create", name, partitions, settings: all };
  if (kind === 0) return { kind: "delete", name };
  const settings = Object.fromEntries(Object.entries(all).filter(() => prng.chance(1, 3)));
  return { kind: "configure", name, partitions: prng.pick([null, partitions]), settings };
}

function drawGroupChange(prng: Prng, tables: Tables): GroupChange {
  const group = prng.pick(NAMES);
  const { number = 0, members = [] } = tables.groups.get(group)?.generation ?? {};
  const kind = prng.below(8);
  if (kind === 0) return { kind: "delete", group };
  if (kind < 4) {
    const ids = prng.shuffled(NAMES).slice(0, prng.pick([0, 0, 1, 2]));
    const generation = {
      number: Math.max(1, number + prng.pick([1, 1, 1, 2, 0, -1])),
      protocol: prng.pick([null, null, { type: "consumer", name: "größe" }]),
      members: ids.map((id) => drawMember(prng, tables, id)),
    };
    return { kind: "generation", group, generation };
  }
  const { id, partitions = [] } = members.length === 0 ? {} : prng.pick(members);
  const by = {
    generation: Math.max(0, number + prng.pick([0, 0, 0, 0, 0, -1, 1])),
    member: id ?? "a",
  };
  const offsets = Array.from({ length: prng.between(1, 3) }, () => {
    const isOwn = partitions.length > 0 && prng.chance(5, 6);
    const partition = isOwn ? prng.pick(partitions) : drawPartition(prng, tables);
    return { partition, offset: prng.pick([0, 7, 2 ** 40]) as Offset, metadata: prng.pick(TEXTS) };
  });
  return {
    kind: "commit",
    group,
    by: (id === undefined) === prng.chance(5, 6) ? null : by,
    offsets,
  };
}

function drawMember(prng: Prng, tables: Tables, id: string): GroupMember {
  const owned = new Set([drawPartition(prng, tables), drawPartition(prng, tables)]);
  return {
    id,
    instance: prng.pick([null, `${id}-1`]),
    sessionTimeoutMs: 30_000,
    rebalanceTimeoutMs: 300_000,
    since: prng.between(1, 3),
    topics: prng.pick([[], ["b"], ["b", "a.1"], ["b", "orders"]]),
    partitions: [...owned].sort((a, b) => a - b),
  };
}
