// Predicts from the tables of the model whether a proposal is accepted. It shares no code with
// src/core/state.

import type { Control, Draft } from "../../../src/core/entries/entry.ts";
import type { GroupChange } from "../../../src/core/entries/groups.ts";
import { ALL_PARTITIONS_MAX, type TopicChange } from "../../../src/core/entries/topics.ts";
import { hasExpired } from "../../checks/state/group-model.ts";
import { NEW_PARTITION, type Tables } from "../../checks/state/state-model.ts";
import { HOUR_MS, type Proposal, type Scene } from "./state-proposals.ts";

export interface RefusalLimits {
  readonly producersMax: number;
  readonly cursorsMax: number;
  readonly groupsMax: number;
  readonly offsetsMax: number;
}

/** The fields of a fault that are predicted. The code "duplicate" stands for a repeated batch. */
export interface Reason {
  readonly code: string;
  readonly [field: string]: unknown;
}

/** All reasons against a proposal. The client gets the first one. */
export function reasonsAgainst(
  proposal: Proposal,
  latest: Scene,
  committed: Scene,
  limits: RefusalLimits,
): Reason[] {
  const { draft, conditions } = proposal;
  const { control } = draft;
  const { tables } = latest;
  const now = Math.max(latest.time, draft.timestamp);
  const { startOffset, endOffset } = placeOf(draft, committed);
  const place = placeOf(draft, latest);
  const { fencingToken = place.fence, expectedEndOffset: expected } = conditions;
  const reasons = [
    draft.producerId !== 0 && ofProducer(draft, tables, limits),
    control?.kind === "topic" && ofTopic(control.change, tables),
    control?.kind === "cursor" && ofCursor(control, proposal, tables, now, limits),
    control?.kind === "group" && ofGroup(control.change, tables, now, limits),
    control?.kind === "access" &&
      tables.access.mode === "off" &&
      control.change.act !== "enable" && { code: "change-refused" },
    control?.kind === "trim" &&
      control.startOffset > endOffset && {
        code: "offset-out-of-range",
        offset: control.startOffset,
        startOffset,
        endOffset,
      },
    fencingToken !== place.fence && { code: "fenced-off" },
    expected !== null &&
      expected !== place.endOffset && {
        code: "end-offset-mismatch",
        expected,
        endOffset: place.endOffset,
      },
  ];
  return reasons.filter((reason) => reason !== false);
}

function placeOf({ partition, control }: Draft, { tables, endOffset }: Scene) {
  let id = partition?.id;
  if (control?.kind === "trim") id = control.partition?.id;
  else if (control?.kind === "fence") id = control.partition;
  return id === undefined ? { ...tables, endOffset } : (tables.partitions.get(id) ?? NEW_PARTITION);
}

function ofProducer(draft: Draft, tables: Tables, { producersMax }: RefusalLimits): Reason | false {
  const { producerId: id, partition, epoch, sequence, timestamp } = draft;
  const { producers, topicProducers } = tables;
  const known = partition ? topicProducers.get(`${partition.id}/${id}`) : producers.get(id);
  if (known !== undefined && epoch < known.epoch)
    return { code: "producer-fenced", epoch, currentEpoch: known.epoch };
  const expected = known?.epoch === epoch ? known.nextSequence : 0;
  if (sequence > expected) return { code: "sequence-gap", expected, sequence };
  if (sequence < expected) {
    const batch = known?.batches.find((each) => each.sequence === sequence);
    if (batch === undefined) return { code: "duplicate-forgotten", sequence };
    const isSame = batch.count === (partition ?? draft).count;
    return isSame ? { code: "duplicate", batch } : { code: "malformed" };
  }
  if (known !== undefined || partition !== undefined || producers.size < producersMax) return false;
  const [oldest] = producers.values();
  return timestamp - (oldest?.lastTimestamp ?? 0) < HOUR_MS && { code: "overloaded" };
}

export function partitionCountOf({ topics }: Tables): number {
  return [...topics.values()].reduce((sum, { partitions }) => sum + partitions.length, 0);
}

function ofTopic(change: TopicChange, tables: Tables): Reason | false {
  const { name: topic } = change;
  const known = tables.topics.get(topic);
  if (change.kind === "create") {
    const names = ["default", ...tables.topics.keys()];
    const existing = names.find((name) => name.toLowerCase() === topic.toLowerCase());
    if (existing !== undefined) return { code: "topic-exists", topic, existing };
  } else if (topic === "default") return { code: "invalid-topic", topic };
  else if (known === undefined) return { code: "unknown-topic", topic };
  if (change.kind === "delete" || change.partitions === null) return false;
  const more = change.partitions - (known?.partitions.length ?? 0);
  if (more < 0) return { code: "malformed" };
  const partitions = partitionCountOf(tables) + more;
  return partitions > ALL_PARTITIONS_MAX && { code: "too-many-partitions", partitions };
}

export function isLiveCursor(cursor: { ttlMs: number; timestamp: number }, now: number): boolean {
  return cursor.ttlMs === 0 || now < cursor.timestamp + cursor.ttlMs;
}

function ofCursor(
  { name, offset }: Extract<Control, { kind: "cursor" }>,
  { conditions: { expectedCursor } }: Proposal,
  { cursors }: Tables,
  now: number,
  { cursorsMax }: RefusalLimits,
): Reason | false {
  const live = [...cursors.values()].filter((cursor) => isLiveCursor(cursor, now));
  const at = live.find((cursor) => cursor.name === name)?.offset ?? null;
  if (expectedCursor !== undefined && expectedCursor !== at)
    return { code: "cursor-mismatch", expected: expectedCursor ?? 0, offset: at };
  if (at !== null) return false;
  if (offset === null) return { code: "cursor-not-found", name };
  return live.length >= cursorsMax && { code: "overloaded" };
}

function ofGroup(
  change: GroupChange,
  tables: Tables,
  now: number,
  limits: RefusalLimits,
): Reason | false {
  const { group } = change;
  const all = [...tables.groups.values()];
  const live = all.filter((each) => !hasExpired(each, now));
  const known = live.find(({ name }) => name === group);
  const { number: current = 0, members = [], protocol = null } = known?.generation ?? {};
  if (change.kind === "generation") {
    const { number: generation, protocol: next } = change.generation;
    const least = next === null ? current + 1 : current;
    if (generation < least) return { code: "old-generation", generation, current };
  } else if (change.kind === "commit" && change.by !== null) {
    const { member, generation } = change.by;
    const owned = members.find(({ id }) => id === member)?.partitions;
    if (owned === undefined) return { code: "unknown-member", member };
    if (generation !== current) return { code: "old-generation", generation, current };
    const foreign = change.offsets.find(({ partition }) => !owned.includes(partition));
    if (protocol === null && foreign !== undefined)
      return { code: "partition-not-owned", partition: foreign.partition };
  } else if (members.length > 0) return { code: "group-in-use", group };
  if (change.kind === "delete") return known === undefined && { code: "group-not-found", group };
  if (known === undefined && live.length >= limits.groupsMax) return { code: "overloaded" };
  const offsets = change.kind === "commit" ? change.offsets : [];
  const added = offsets.filter(({ partition }) => known?.offsets.has(partition) !== true).length;
  // A new group takes the place of those that have expired.
  const count = (known === undefined ? live : all).reduce(
    (sum, each) => sum + each.offsets.size,
    added,
  );
  return count > limits.offsetsMax && { code: "overloaded" };
}
