// Consumer groups as all layers see them: their generations, and the changes that entries of the
// log make. src/core/groups decides who owns which partition, src/core/state/groups.ts keeps the result.
//
// The bytes of a change, in the varints and length-delimited fields of protobuf:
//
//   version = 1, kind, group, then
//   generation:      number, layout, [type, name], count, members, [former type, count, topics]
//   commit:          isStandalone, [generation, member], offsets
//   delete:          nothing
//   delete-offsets:  count, partitions
//
//   member:   id, isStatic, [instance], sessionTimeoutMs, rebalanceTimeoutMs, since,
//             hasTopicsOfTheOneBefore, [count, topics], count, { partition - the one before },
//             [clientId, host, count, { name, metadata }, isAssigned, [assignment]],
//             [isConsumer, [clientId, host, pattern, named, wantsRanges, isAway, { ownedSince - since }]]
//   offsets:  count [+ 2^24] [+ 2^25], { partition, offset, metadata, [leaderEpoch + 1], [-negative] }
//
// Layouts above 1, leader epochs and delete-offsets need feature level 1, negative offsets level 3.

import { assert } from "../base/assert.ts";
import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { decodeUtf8, utf8Length } from "../base/encoding/utf8.ts";
import { FieldReader, FieldWriter } from "../base/encoding/varint.ts";
import { isCount, type Offset, type PartitionId } from "../base/ids.ts";

/** The longest name of a group, a member, an instance or a protocol. */
export const GROUP_NAME_BYTES_MAX = 255;
export const GROUP_MEMBERS_MAX = 1000;
export const MEMBER_TOPICS_MAX = 1000;
/** The limits of a member's session timeout. */
export const SESSION_MS_MIN = 1000;
export const SESSION_MS_MAX: number = 30 * 60_000;
/** The longest text that a client can store with an offset. */
export const OFFSET_METADATA_BYTES_MAX = 4096;
/** The most offsets in one commit. */
export const COMMIT_OFFSETS_MAX = 10_000;
/** The largest commit in the log. */
export const COMMIT_BYTES_MAX = 1 << 20;
/** The protocol type of groups that consume topics. */
export const CONSUMER_TYPE = "consumer";

/** The members of a group, and what they own, until the next generation begins. */
export interface Generation {
  /** From 1, and higher than that of any earlier generation of the group. */
  readonly number: number;
  /** Null: the server assigns partitions. Else a member does, and only the members know them. */
  readonly protocol: MemberProtocol | null;
  /** If a member assigns partitions, it is the first one. */
  readonly members: readonly GroupMember[];
  /** Only without members: the protocol type and the topics of the last ones. */
  readonly former?: { readonly type: string; readonly topics: readonly string[] };
}

/** How the members of a group assign partitions among themselves, as in Kafka's JoinGroup. */
export interface MemberProtocol {
  /** "consumer" for consumers. */
  readonly type: string;
  /** The assignor that all members know, such as "range". */
  readonly name: string;
}

export interface GroupMember {
  /** Only Kafka's consumer protocol uses an id again after its member has left or was removed. */
  readonly id: string;
  /** A static member keeps this name, and its partitions, when it restarts. Null: a dynamic one. */
  readonly instance: string | null;
  /** The member is removed when it was silent for this long. */
  readonly sessionTimeoutMs: number;
  /** How long the member may take to give up partitions. */
  readonly rebalanceTimeoutMs: number;
  /** The first generation that the member belongs to. It has belonged to all later ones. */
  readonly since: number;
  /** The topics that it wants. */
  readonly topics: readonly string[];
  /** What it owns, ascending. If members assign partitions, this is only for descriptions. */
  readonly partitions: readonly PartitionId[];
  /** If members assign partitions. */
  readonly classic?: ClassicDetails;
  /** For a member of Kafka's consumer protocol (KIP-848). */
  readonly consumer?: ConsumerDetails;
  /** With `consumer`: the generation that gave it each of `partitions`. */
  readonly ownedSince?: readonly number[];
}

/** What a client of Kafka's consumer protocol says only once, so that a new leader needs it. */
export interface ConsumerDetails {
  readonly clientId: string;
  readonly host: string;
  /** A regular expression for topics; empty if it has none. */
  readonly pattern: string;
  /** The member has named this many of its topics. The others, which follow them, match the pattern. */
  readonly named: number;
  /** The member asks for the assignor "range". */
  readonly wantsRanges: boolean;
  /** A static member has stopped. Its partitions wait for the next process of its instance. */
  readonly isAway: boolean;
}

/** One way to assign partitions that a member knows. */
export interface ProtocolOffer {
  readonly name: string;
  /** For the member that assigns: the topics that this one wants, and more. */
  readonly metadata: FrozenBytes;
}

/** What a new leader needs to serve a member of Kafka's classic protocol without a rebalance. */
export interface ClassicDetails {
  readonly clientId: string;
  readonly host: string;
  /** The preferred one first. */
  readonly protocols: readonly ProtocolOffer[];
  /** Null until the first member has assigned the partitions. */
  readonly assignment: FrozenBytes | null;
}

export interface GroupOffset {
  /** 0: the default topic. */
  readonly partition: PartitionId;
  /** The offset that the group reads next. */
  readonly offset: Offset;
  /** Any text of the client. */
  readonly metadata: string;
  /** From Kafka's clients: the term of the last record that was read. */
  readonly leaderEpoch?: number;
  /**
   * What a Kafka client has committed, if that is below 0: kafkajs means the earliest offset by -2.
   * `offset` is then 0, and Cairn's own clients see no offset.
   */
  readonly negative?: number;
}

/** Offsets that a member commits, or that somebody commits for a group without members. */
export interface GroupCommit {
  readonly kind: "commit";
  readonly group: string;
  /** Null: only if the group has no members. */
  readonly by: { readonly generation: number; readonly member: string } | null;
  readonly offsets: readonly GroupOffset[];
}

/** What an entry of the log does to a consumer group. */
export type GroupChange =
  /** A generation begins: members of earlier ones own nothing any more. */
  | { readonly kind: "generation"; readonly group: string; readonly generation: Generation }
  | GroupCommit
  | {
      readonly kind: "delete-offsets";
      readonly group: string;
      readonly partitions: readonly PartitionId[];
    }
  /** The group and its offsets are removed. It must have no members. */
  | { readonly kind: "delete"; readonly group: string };

/** Why a group, member, instance or protocol cannot have this name; null if it can. */
export function validateGroupName(name: string): string | null {
  const length = utf8Length(name);
  if (length >= 1 && length <= GROUP_NAME_BYTES_MAX) return null;
  return `a name has 1 to ${GROUP_NAME_BYTES_MAX} bytes, not ${length}`;
}

/** Why these offsets cannot be committed; null if they can. */
export function validateOffsets(offsets: readonly GroupOffset[]): string | null {
  if (offsets.length > COMMIT_OFFSETS_MAX) {
    return `a commit has at most ${COMMIT_OFFSETS_MAX} offsets, this one has ${offsets.length}`;
  }
  let bytes = 0;
  for (const { partition, offset, metadata } of offsets) {
    if (!isCount(offset) || !isCount(partition)) return "an offset is a whole number from 0 on";
    const length = utf8Length(metadata);
    if (length > OFFSET_METADATA_BYTES_MAX) {
      return `the metadata of an offset has at most ${OFFSET_METADATA_BYTES_MAX} bytes`;
    }
    bytes += length;
  }
  if (bytes <= COMMIT_BYTES_MAX) return null;
  return `the metadata of a commit has at most ${COMMIT_BYTES_MAX} bytes, not ${bytes}`;
}

const VERSION = 1;
const KINDS = ["generation", "commit", "delete", "delete-offsets"] as const;
const LAYOUTS = ["assigned", "classic", "detailed", "former", "consumers"] as const;
/** Added to the count of offsets that have leader epochs. */
const WITH_EPOCHS = 1 << 24;
/** Added to the count of offsets of which some are negative. */
const WITH_NEGATIVES = 1 << 25;

export function encodeGroupChange(change: GroupChange): FrozenBytes {
  assert(validateGroupName(change.group) === null, "a group has a name", change.group);
  const writer = new FieldWriter();
  writer.varint(VERSION);
  writer.varint(KINDS.indexOf(change.kind));
  writer.text(change.group);
  if (change.kind === "generation") putGeneration(writer, change.generation);
  else if (change.kind === "commit") putCommit(writer, change);
  else if (change.kind === "delete-offsets") {
    writer.varint(change.partitions.length);
    for (const partition of change.partitions) writer.varint(partition);
  }
  return freeze(writer.written());
}

function putCommit(writer: FieldWriter, { by, offsets }: GroupCommit): void {
  writer.varint(by === null ? 1 : 0);
  if (by !== null) {
    writer.varint(by.generation);
    writer.text(by.member);
  }
  putOffsets(writer, offsets);
}

/** Checkpoints contain the same bytes. */
export function putOffsets(writer: FieldWriter, offsets: readonly GroupOffset[]): void {
  const hasEpochs = offsets.some(({ leaderEpoch }) => leaderEpoch !== undefined);
  const hasNegatives = offsets.some(({ negative }) => negative !== undefined);
  writer.varint(
    offsets.length + (hasEpochs ? WITH_EPOCHS : 0) + (hasNegatives ? WITH_NEGATIVES : 0),
  );
  for (const { partition, offset, metadata, leaderEpoch = -1, negative = 0 } of offsets) {
    writer.varint(partition);
    writer.varint(offset);
    writer.text(metadata);
    if (hasEpochs) writer.varint(leaderEpoch + 1);
    if (hasNegatives) writer.varint(Math.abs(negative));
  }
}

/** Encodes one generation. Checkpoints contain the same bytes. */
export function putGeneration(writer: FieldWriter, generation: Generation): void {
  const { number, protocol, members, former } = generation;
  writer.varint(number);
  const layout = layoutOf(generation);
  writer.varint(LAYOUTS.indexOf(layout));
  if (protocol !== null) {
    writer.text(protocol.type);
    writer.text(protocol.name);
  }
  writer.varint(members.length);
  for (const [at, member] of members.entries()) {
    putMember(writer, member, members[at - 1]);
    if (layout === "consumers") putConsumer(writer, member);
  }
  if (former === undefined) return;
  writer.text(former.type);
  writer.varint(former.topics.length);
  for (const topic of former.topics) writer.text(topic);
}

function layoutOf({ protocol, members, former }: Generation): (typeof LAYOUTS)[number] {
  if (former !== undefined) return "former";
  if (protocol !== null) return members[0]?.classic === undefined ? "classic" : "detailed";
  return members.some(({ consumer }) => consumer !== undefined) ? "consumers" : "assigned";
}

function putConsumer(writer: FieldWriter, { consumer, since, ownedSince = [] }: GroupMember): void {
  writer.varint(consumer === undefined ? 0 : 1);
  if (consumer === undefined) return;
  const { clientId, host, pattern, named, wantsRanges, isAway } = consumer;
  for (const text of [clientId, host, pattern]) writer.text(text);
  for (const value of [named, wantsRanges, isAway]) writer.varint(Number(value));
  for (const generation of ownedSince) writer.varint(generation - since);
}

function putMember(writer: FieldWriter, member: GroupMember, before?: GroupMember): void {
  writer.text(member.id);
  writer.varint(member.instance === null ? 0 : 1);
  if (member.instance !== null) writer.text(member.instance);
  writer.varint(member.sessionTimeoutMs);
  writer.varint(member.rebalanceTimeoutMs);
  writer.varint(member.since);
  const hasSameTopics = before !== undefined && isSameList(member.topics, before.topics);
  writer.varint(hasSameTopics ? 1 : 0);
  if (!hasSameTopics) {
    writer.varint(member.topics.length);
    for (const topic of member.topics) writer.text(topic);
  }
  writer.varint(member.partitions.length);
  let last = 0;
  for (const partition of member.partitions) {
    writer.varint(partition - last);
    last = partition;
  }
  if (member.classic !== undefined) putDetails(writer, member.classic);
}

function putDetails(
  writer: FieldWriter,
  { clientId, host, protocols, assignment }: ClassicDetails,
): void {
  writer.text(clientId);
  writer.text(host);
  writer.varint(protocols.length);
  for (const { name, metadata } of protocols) {
    writer.text(name);
    writer.view(metadata);
  }
  writer.varint(assignment === null ? 0 : 1);
  if (assignment !== null) writer.view(assignment);
}

export function isSameList(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((item, at) => item === b[at]));
}

/** Null if the bytes are not a valid change. */
export function decodeGroupChange(bytes: Uint8Array): GroupChange | null {
  const reader = new FieldReader(bytes);
  const version = reader.varint();
  const kind = KINDS[reader.varint()];
  const group = readName(reader);
  if (!reader.ok || version !== VERSION || kind === undefined || group === null) return null;
  const change = readChange(reader, kind, group);
  return reader.ok && reader.at === reader.end ? change : null;
}

function readChange(
  reader: FieldReader,
  kind: GroupChange["kind"],
  group: string,
): GroupChange | null {
  if (kind === "delete") return { kind, group };
  if (kind === "commit") return readCommit(reader, group);
  if (kind === "delete-offsets") {
    const partitions = readList(reader, reader.end, () => reader.varint() as PartitionId);
    return partitions === null ? null : { kind, group, partitions };
  }
  const generation = readGeneration(reader);
  return generation === null ? null : { kind, group, generation };
}

function readCommit(reader: FieldReader, group: string): GroupCommit | null {
  const isStandalone = readFlag(reader);
  const generation = isStandalone ? 0 : reader.varint();
  const member = isStandalone ? "" : readName(reader);
  if (member === null) return null;
  const offsets = readOffsets(reader);
  if (offsets === null || validateOffsets(offsets) !== null) return null;
  return { kind: "commit", group, by: isStandalone ? null : { generation, member }, offsets };
}

export function readOffsets(reader: FieldReader): GroupOffset[] | null {
  const count = reader.varint();
  if (count >= 2 * WITH_NEGATIVES) return null;
  const offsets: GroupOffset[] = [];
  while (offsets.length < count % WITH_EPOCHS && reader.ok) {
    const partition = reader.varint() as PartitionId;
    const offset = reader.varint() as Offset;
    const metadata = decodeUtf8(reader.view());
    const leaderEpoch = count & WITH_EPOCHS ? reader.varint() - 1 : -1;
    const below = count & WITH_NEGATIVES ? reader.varint() : 0;
    if (metadata === null) return null;
    const plain =
      leaderEpoch < 0
        ? { partition, offset, metadata }
        : { partition, offset, metadata, leaderEpoch };
    offsets.push(below === 0 ? plain : { ...plain, negative: -below });
  }
  return reader.ok ? offsets : null;
}

/** Null, or a reader that is not ok, if the bytes are invalid. */
export function readGeneration(reader: FieldReader): Generation | null {
  const number = reader.varint();
  const layout = LAYOUTS[reader.varint()];
  const isAssignedByMembers = layout === "classic" || layout === "detailed";
  const type = isAssignedByMembers ? readName(reader) : "";
  const name = isAssignedByMembers ? readName(reader) : "";
  let topics: readonly string[] = [];
  const members = readList(reader, GROUP_MEMBERS_MAX, () => {
    const member = readMember(reader, topics);
    topics = member?.topics ?? [];
    return member === null ? null : readRest(reader, member, layout);
  });
  if (layout === undefined || members === null || type === null || name === null) return null;
  const generation = { number, protocol: isAssignedByMembers ? { type, name } : null, members };
  if (layout !== "former") return generation;
  const former = readFormer(reader);
  return former === undefined ? null : { ...generation, former };
}

/** Adds what a layout stores after the common fields of a member. */
function readRest(reader: FieldReader, member: GroupMember, layout?: string): GroupMember | null {
  if (layout === "detailed") {
    const classic = readDetails(reader);
    return classic === null ? null : { ...member, classic };
  }
  if (layout !== "consumers" || !readFlag(reader)) return member;
  const text = () => decodeUtf8(reader.view());
  const [clientId, host, pattern] = [text(), text(), text()];
  const [named, wantsRanges, isAway] = [reader.varint(), readFlag(reader), readFlag(reader)];
  const ownedSince = member.partitions.map(() => member.since + reader.varint());
  if (clientId === null || host === null || pattern === null) return null;
  return {
    ...member,
    consumer: { clientId, host, pattern, named, wantsRanges, isAway },
    ownedSince,
  };
}

function readFormer(reader: FieldReader): Generation["former"] {
  const type = readName(reader);
  const topics = readList(reader, reader.end, () => readName(reader));
  return type === null || topics === null ? undefined : { type, topics };
}

function readDetails(reader: FieldReader): ClassicDetails | null {
  // The state outlives the buffer of the entry.
  const copied = () => freeze(new Uint8Array(reader.view()));
  const clientId = decodeUtf8(reader.view());
  const host = decodeUtf8(reader.view());
  const protocols = readList(reader, reader.end, () => {
    const name = readName(reader);
    return name === null ? null : { name, metadata: copied() };
  });
  const assignment = readFlag(reader) ? copied() : null;
  if (clientId === null || host === null || protocols === null) return null;
  return { clientId, host, protocols, assignment };
}

/** `topicsBefore` are those of the member before. */
function readMember(reader: FieldReader, topicsBefore: readonly string[]): GroupMember | null {
  const id = readName(reader);
  const isStatic = readFlag(reader);
  const instance = isStatic ? readName(reader) : null;
  const sessionTimeoutMs = reader.varint();
  const rebalanceTimeoutMs = reader.varint();
  const since = reader.varint();
  const topics = readFlag(reader)
    ? topicsBefore
    : readList(reader, reader.end, () => readName(reader));
  let last = 0;
  const partitions = readList(reader, reader.end, () => {
    last += reader.varint();
    return isCount(last) ? (last as PartitionId) : null;
  });
  if (id === null || (isStatic && instance === null)) return null;
  if (topics === null || partitions === null) return null;
  const timeouts = { sessionTimeoutMs, rebalanceTimeoutMs };
  return { id, instance, ...timeouts, since, topics, partitions };
}

/** Null if there are more than `countMax`, or if one of them is null. */
function readList<T>(reader: FieldReader, countMax: number, read: () => T | null): T[] | null {
  const count = reader.varint();
  if (count > countMax) return null;
  const items: T[] = [];
  while (items.length < count && reader.ok) {
    const item = read();
    if (item === null) return null;
    items.push(item);
  }
  return reader.ok ? items : null;
}

function readFlag(reader: FieldReader): boolean {
  const value = reader.varint();
  // Any other value is invalid: equal changes must have equal bytes.
  if (value > 1) reader.ok = false;
  return value === 1;
}

function readName(reader: FieldReader): string | null {
  const bytes = reader.view();
  return bytes.length < 1 || bytes.length > GROUP_NAME_BYTES_MAX ? null : decodeUtf8(bytes);
}
