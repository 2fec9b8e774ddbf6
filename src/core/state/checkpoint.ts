// The bytes of a checkpoint: the state after an entry of the log. src/core/log writes them to a file
// with a checksum.

import {
  concat,
  type FrozenBytes,
  getU64,
  putU64,
  viewOf,
  writeU32,
  writeU64,
} from "../base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../base/encoding/utf8.ts";
import {
  DEFAULT_PARTITION,
  isCount,
  type LogIndex,
  NO_INDEX,
  type Offset,
  type WallMs,
} from "../base/ids.ts";
import { decodeMembership, encodeMembership, type Membership } from "../entries/cluster-members.ts";
import {
  decodeSettings,
  encodeSettings,
  type SettingChanges,
} from "../entries/cluster-settings.ts";
import type { LogPoint } from "../entries/entry.ts";
import { DEFAULT_TOPIC, TOPIC_SETTINGS } from "../entries/topics.ts";
import { type AccessCheckpoint, decodeAccess, encodeAccess } from "./access.ts";
import type { StoredCursor } from "./cursors.ts";
import { decodeGroups, encodeGroups, type GroupWithOffsets } from "./groups.ts";
import { decodeKeys, encodeKeys, type KeyRow } from "./idempotency-keys.ts";
import { type ClockGap, decodeGaps, encodeGaps } from "./idle-clock.ts";
import { decodeOffload, encodeOffload, type OffloadCheckpoint } from "./offload-checkpoint.ts";
import type { ProducerState } from "./producers.ts";
import { encodeProducers, producersIn } from "./producers-checkpoint.ts";
import { joinSections, type Sections, splitSections } from "./sections.ts";
import { inSlices, type Steps, withoutPauses } from "./steps.ts";
import { NEW_PARTITION } from "./topic.ts";
import type { DecodedPage, TopicPage } from "./topic-pages.ts";
import {
  decodeTopics,
  encodeTopics,
  splitPages,
  type TopicsCheckpoint,
} from "./topics-checkpoint.ts";
import {
  decodeTransactions,
  encodeListEnds,
  encodeTransactions,
  type TransactionsCheckpoint,
} from "./transactions/checkpoint.ts";

/** The checkpoint version of a log that has never had a topic or a group. */
const VERSION = 2;
const VERSION_WITH_TOPICS = 3;
/**
 * The version and the number of producers as u32, startOffset, then as u32 the lengths of
 * membership, machine, fence and cursors, and the number of cursors.
 */
const HEAD_BYTES = 36;
export const MACHINE_LENGTH_AT = 20;
/**
 * Then the length of the topics as u32, the first entry with a record of a topic as u64, and the
 * length of the groups as u32.
 */
const TOPICS_HEAD_BYTES = 52;
const CURSOR_BYTES = 34; // offset, ttlMs, timestamp, index, bytes of the name (u16), then the name
export interface CheckpointState {
  readonly featureLevel: number;
  readonly membership: Membership;
  readonly startOffset: Offset;
  /** The fencing token; empty if there is none. */
  readonly fence: string;
  /** Sorted by id. */
  readonly producers: readonly ProducerState[];
  /** Sorted by name. */
  readonly cursors: readonly StoredCursor[];
  /** Null for a log that has never had a topic or a consumer group. */
  readonly topics: TopicsCheckpoint | null;
  /** Sorted by name; none without `topics`. */
  readonly groups: readonly GroupWithOffsets[];
  readonly transactions: TransactionsCheckpoint;
  /** Absent if no entry has named a setting of the cluster. */
  readonly settings?: SettingChanges | undefined;
  /** Absent if log time has had none since feature level 3. */
  readonly gaps?: readonly ClockGap[] | undefined;
  /** Absent if nothing was ever offloaded. */
  readonly offload?: OffloadCheckpoint | undefined;
  /** Absent until users and rules in the log are enabled. */
  readonly access?: AccessCheckpoint | undefined;
  /** Idempotency keys, the oldest first. */
  readonly keys?: readonly KeyRow[] | undefined;
  /** The state of the user's state machine; empty if there is none. */
  readonly machine: FrozenBytes;
}

export function encodeCheckpoint(state: CheckpointState): FrozenBytes {
  return withoutPauses(encodeInSteps(state));
}

export function* encodeInSteps(state: CheckpointState): Steps<FrozenBytes> {
  const sections: Sections = {
    transactions: yield* encodeTransactions(state.transactions),
    settings: state.settings && encodeSettings(state.settings),
    listEnds: encodeListEnds(state.transactions),
    gaps: state.gaps && encodeGaps(state.gaps),
    offload: state.offload && (yield* encodeOffload(state.offload)),
    access: state.access && (yield* encodeAccess(state.access)),
    keys: yield* encodeKeys(state.keys),
  };
  return joinSections(state.featureLevel, sections, yield* encodeCore(state));
}

/** Null if the version is unknown or the bytes are invalid. */
export function decodeCheckpoint(bytes: FrozenBytes): CheckpointState | null {
  const { featureLevel, sections, core } = splitSections(bytes);
  const state = decodeCore(core);
  const transactions = decodeTransactions(sections.transactions, sections.listEnds);
  const settings = sections.settings && decodeSettings(sections.settings);
  const gaps = sections.gaps && decodeGaps(sections.gaps);
  const offload = sections.offload && decodeOffload(sections.offload);
  const access = sections.access && decodeAccess(sections.access);
  const keys = sections.keys && decodeKeys(sections.keys);
  if (state === null || transactions === null || settings === null) return null;
  if (gaps === null || offload === null || access === null || keys === null) return null;
  return { ...state, featureLevel, transactions, settings, gaps, offload, access, keys };
}

/** What a checkpoint has at every feature level. */
type Core = Omit<CheckpointState, "featureLevel" | keyof Sections>;

function* encodeCore(state: Core): Steps<Uint8Array[]> {
  const { producers, machine, startOffset, topics } = state;
  const membership = encodeMembership(state.membership);
  const fence = encodeUtf8(state.fence);
  const cursors = yield* encodeCursors(state.cursors);
  const topicParts = topics === null ? [] : yield* encodeTopics(topics);
  const groups = topics === null ? new Uint8Array(0) : encodeGroups(state.groups);
  const head = new Uint8Array(topics === null ? HEAD_BYTES : TOPICS_HEAD_BYTES);
  writeU32(head, 0, topics === null ? VERSION : VERSION_WITH_TOPICS);
  writeU32(head, 4, producers.length);
  writeU64(head, 8, startOffset);
  writeU32(head, 16, membership.length);
  writeU32(head, MACHINE_LENGTH_AT, machine.length);
  writeU32(head, 24, fence.length);
  writeU32(head, 28, cursors.length);
  writeU32(head, 32, state.cursors.length);
  if (topics !== null) {
    writeU32(
      head,
      36,
      topicParts.reduce((sum, { length }) => sum + length, 0),
    );
    writeU64(head, 40, topics.keptFrom);
    writeU32(head, 48, groups.length);
  }
  const middle = yield* encodeProducers(producers);
  return [head, membership, fence, cursors, ...topicParts, groups, ...middle, machine];
}

function* encodeCursors(cursors: readonly StoredCursor[]): Steps<Uint8Array> {
  const parts: Uint8Array[] = [];
  yield* inSlices(cursors, 64, (slice) => parts.push(concat(slice.map(encodeCursor))));
  return concat(parts);
}

function encodeCursor({ name, offset, ttlMs, timestamp, index }: StoredCursor): Uint8Array {
  const text = encodeUtf8(name);
  const part = new Uint8Array(CURSOR_BYTES + text.length);
  const view = viewOf(part);
  for (const [at, value] of [offset, ttlMs, timestamp, index].entries()) {
    putU64(view, at * 8, value);
  }
  view.setUint16(32, text.length);
  part.set(text, CURSOR_BYTES);
  return part;
}

/** The topic `default`, whose fields are in the head, as a page has any other topic. */
export function defaultPage({ startOffset, fence }: CheckpointState, at: LogPoint): DecodedPage {
  const topic = {
    name: DEFAULT_TOPIC,
    partitions: [DEFAULT_PARTITION],
    settings: TOPIC_SETTINGS,
    createdIndex: NO_INDEX,
    createdAt: 0 as WallMs,
    changedIndex: NO_INDEX,
  };
  const partition = { ...NEW_PARTITION, startOffset, endOffset: at.endOffset, fence };
  return { topics: [topic], partitions: [[DEFAULT_PARTITION, partition]] };
}

/** Reads only the start offset; 0 if the checkpoint has none. */
export function startOffsetIn(checkpoint: FrozenBytes): Offset {
  const bytes = splitSections(checkpoint).core;
  return (headBytesOf(bytes) === null ? 0 : getU64(viewOf(bytes), 8)) as Offset;
}

/** No entry before this one has a record of a topic that is kept; null for a log without topics. */
export function keptFromIn(checkpoint: FrozenBytes): LogIndex | null {
  const bytes = splitSections(checkpoint).core;
  if (headBytesOf(bytes) !== TOPICS_HEAD_BYTES) return null;
  return getU64(viewOf(bytes), 40) as LogIndex;
}

/** Reads only the fence of partition 0 and the pages of topics; null if the bytes are invalid. */
export function partitionsIn(
  checkpoint: FrozenBytes,
): { fence: string; pages: readonly TopicPage[] } | null {
  const bytes = splitSections(checkpoint).core;
  const headBytes = headBytesOf(bytes);
  if (headBytes === null) return null;
  const view = viewOf(bytes);
  const fenceAt = headBytes + view.getUint32(16);
  const cursorsAt = fenceAt + view.getUint32(24);
  const fence = decodeUtf8(bytes.subarray(fenceAt, cursorsAt));
  const topics = bytes.subarray(cursorsAt + view.getUint32(28));
  const pages = headBytes === TOPICS_HEAD_BYTES ? splitPages(topics)?.pages : [];
  return fence === null || pages === undefined ? null : { fence, pages };
}

/** Null if the version is unknown, or the bytes are too few. */
function headBytesOf(bytes: FrozenBytes): number | null {
  const version = bytes.length < HEAD_BYTES ? 0 : viewOf(bytes).getUint32(0);
  if (version === VERSION) return HEAD_BYTES;
  const hasTopics = version === VERSION_WITH_TOPICS && bytes.length >= TOPICS_HEAD_BYTES;
  return hasTopics ? TOPICS_HEAD_BYTES : null;
}

function decodeCore(bytes: FrozenBytes): Core | null {
  const headBytes = headBytesOf(bytes);
  if (headBytes === null) return null;
  const view = viewOf(bytes);
  const startOffset = getU64(view, 8) as Offset;
  const fenceAt = headBytes + view.getUint32(16);
  const cursorsAt = fenceAt + view.getUint32(24);
  const topicsAt = cursorsAt + view.getUint32(28);
  const hasTopics = headBytes === TOPICS_HEAD_BYTES;
  const groupsAt = topicsAt + (hasTopics ? view.getUint32(36) : 0);
  const producersAt = groupsAt + (hasTopics ? view.getUint32(48) : 0);
  const machineAt = bytes.length - view.getUint32(MACHINE_LENGTH_AT);
  if (producersAt > machineAt || !isCount(startOffset)) return null;
  const membership = decodeMembership(bytes.subarray(headBytes, fenceAt));
  const fence = decodeUtf8(bytes.subarray(fenceAt, cursorsAt));
  const cursors = cursorsIn(bytes, cursorsAt, topicsAt, view.getUint32(32));
  const topics = hasTopics
    ? decodeTopics(bytes.subarray(topicsAt, groupsAt), getU64(view, 40) as LogIndex)
    : null;
  const producers = producersIn(view, producersAt, machineAt, view.getUint32(4));
  if (membership === null || fence === null || cursors === null || producers === null) return null;
  const groups = hasTopics ? decodeGroups(bytes.subarray(groupsAt, producersAt)) : [];
  if (groups === null || (hasTopics && topics === null)) return null;
  const machine = bytes.subarray(machineAt) as FrozenBytes;
  return { membership, startOffset, fence, producers, cursors, topics, groups, machine };
}

/** Decodes [from, to). Null unless it has exactly `count` cursors. */
function cursorsIn(
  bytes: FrozenBytes,
  from: number,
  to: number,
  count: number,
): StoredCursor[] | null {
  const view = viewOf(bytes);
  const cursors: StoredCursor[] = [];
  let at = from;
  while (at < to) {
    const nameAt = at + CURSOR_BYTES;
    if (nameAt > to) return null;
    const end = nameAt + view.getUint16(at + 32);
    const [offset, ttlMs, timestamp, index] = [0, 8, 16, 24].map((by) => getU64(view, at + by));
    const name = end > to ? null : decodeUtf8(bytes.subarray(nameAt, end));
    if (name === null || !isCount(offset) || !isCount(ttlMs)) return null;
    if (!isCount(timestamp) || !isCount(index)) return null;
    cursors.push({
      name,
      offset: offset as Offset,
      ttlMs,
      timestamp: timestamp as WallMs,
      index: index as LogIndex,
    });
    at = end;
  }
  return cursors.length === count ? cursors : null;
}
