// The messages of proto/cairn/v1/topics.proto, for both ends.

import type { Cleanup, TopicSettings } from "../entries/topics.ts";
import { NAMED_REQUEST } from "./cairn-read.ts";
import type { MessageReader } from "./fields.ts";
import {
  bool,
  type Codec,
  type Field,
  type MessageCodec,
  message,
  nested,
  omissible,
  optional,
  repeated,
  single,
  text,
  uint,
  uint32,
} from "./message.ts";
import type { ListTopicsRequest, TopicRequest, TrimPartitionRequest } from "./rpc-messages.ts";

/** By their numbers on the wire; 0 is unspecified. */
const CLEANUPS: readonly (Cleanup | undefined)[] = [
  undefined,
  "delete",
  "compact",
  "compact,delete",
];

const OFFLOADS: readonly (boolean | null | undefined)[] = [undefined, true, false, null];

/** Settings as they are sent: a 0 stands for null, and null for a setting that is left out. */
interface WireSettings {
  readonly retentionMs: number | null;
  readonly retentionBytes: number | null;
  readonly cleanup: number;
  readonly recordBytesMax: number | null;
  readonly compactAfterMs: number | null;
  readonly tombstoneMs: number | null;
  readonly offload: number;
  readonly localRetentionMs: number | null;
  readonly localRetentionBytes: number | null;
}

const SETTINGS = message<WireSettings>("TopicSettings", {
  retentionMs: limit(1),
  retentionBytes: limit(2),
  cleanup: choice(3, "cleanup", CLEANUPS.length),
  recordBytesMax: limit(4),
  compactAfterMs: limit(5),
  tombstoneMs: limit(6),
  offload: choice(7, "offload", OFFLOADS.length),
  localRetentionMs: limit(8),
  localRetentionBytes: limit(9),
});

function limit(number: number): Field<number | null> {
  return optional(
    single(
      number,
      0,
      (reader) => reader.clampedUint(),
      (value) => value,
    ),
  );
}

function choice(number: number, name: string, count: number): Field<number> {
  const read = (reader: MessageReader) => {
    const value = reader.uint();
    if (value >= count) reader.refuse(`the ${name} is none of 0 to ${count - 1}`);
    return value;
  };
  return single(number, 0, read, (value) => value);
}

/** For these settings, 0 stands for null. */
const LIMITS = [
  "retentionMs",
  "retentionBytes",
  "recordBytesMax",
  "localRetentionMs",
  "localRetentionBytes",
] as const;
const TIMES = ["compactAfterMs", "tombstoneMs"] as const;

function toWire(settings: Partial<TopicSettings>): WireSettings {
  const limits = LIMITS.map((name) => {
    const value = settings[name];
    return [name, value === undefined ? null : (value ?? 0)];
  });
  const times = TIMES.map((name) => [name, settings[name] ?? null]);
  const cleanup = Math.max(0, CLEANUPS.indexOf(settings.cleanup));
  const offload = Math.max(0, OFFLOADS.indexOf(settings.offload));
  return { ...Object.fromEntries([...limits, ...times]), cleanup, offload } as WireSettings;
}

function fromWire(wire: WireSettings): Partial<TopicSettings> {
  const limits = LIMITS.flatMap((name) => {
    const value = wire[name];
    return value === null ? [] : [[name, value === 0 ? null : value]];
  });
  const times = TIMES.flatMap((name) => (wire[name] === null ? [] : [[name, wire[name]]]));
  const choices = Object.entries({
    cleanup: CLEANUPS[wire.cleanup],
    offload: OFFLOADS[wire.offload],
  }).filter(([, value]) => value !== undefined);
  return Object.fromEntries([...limits, ...times, ...choices]);
}

/** Settings in a field of a message; absent: none is given. */
function settings(number: number): Field<Partial<TopicSettings>> {
  const field = nested(number, SETTINGS);
  return {
    tag: field.tag,
    absent: {},
    read: (reader, before) => fromWire(field.read(reader, toWire(before))),
    parts: (value) => [[field.tag, field.toWire(toWire(value))]],
  };
}

const TOPIC_REQUEST = { name: text(1), partitions: uint32(2), settings: settings(3) };

export const createTopicRequest: Codec<TopicRequest> = message("CreateTopicRequest", TOPIC_REQUEST);

export const configureTopicRequest: Codec<TopicRequest> = message(
  "ConfigureTopicRequest",
  TOPIC_REQUEST,
);

/** Also the answer to CreateTopic. */
export const configureTopicResponse: Codec<{ readonly warnings: readonly string[] }> = message(
  "ConfigureTopicResponse",
  { warnings: repeated(text(1)) },
);

export const deleteTopicRequest: Codec<{ readonly name: string }> = message("DeleteTopicRequest", {
  name: text(1),
});

export const trimPartitionRequest: Codec<TrimPartitionRequest> = message("TrimPartitionRequest", {
  topic: text(1),
  partition: uint32(2),
  before: uint(3),
});

export const trimPartitionResponse: Codec<{ readonly startOffset: number }> = message(
  "TrimPartitionResponse",
  { startOffset: uint(1) },
);

export const listTopicsRequest: Codec<Required<ListTopicsRequest>> = message("ListTopicsRequest", {
  ...NAMED_REQUEST,
  withSizes: bool(3),
});

export interface PartitionBounds {
  /** The offset of the first record that was not trimmed. */
  readonly startOffset: number;
  /** The offset after the last record. */
  readonly endOffset: number;
  /** Its space on the leader's disk. Only with the option `sizes`, and not from older servers. */
  readonly sizeBytes?: number;
  /** The offset of the first record on the disks. Absent unless earlier ones are offloaded. */
  readonly localStartOffset?: number;
}

/** How much of a topic is in object storage. */
export interface OffloadSizes {
  readonly objects: number;
  readonly offloadedBytes: number;
  /** The local records that are due for an upload. */
  readonly waitingBytes: number;
}

export interface TopicDescription {
  readonly name: string;
  /** Differs from that of every earlier topic with the same name. 0: the default topic. */
  readonly id: number;
  /** By number, from 0. */
  readonly partitions: readonly PartitionBounds[];
  readonly settings: Partial<TopicSettings>;
  readonly createdMs: number;
  /** Only with the option `sizes`, and for a topic that offloads or has objects. */
  readonly offloadSizes?: OffloadSizes;
}

const PARTITION: MessageCodec<PartitionBounds> = message<PartitionBounds>("Partition", {
  startOffset: uint(1),
  endOffset: uint(2),
  sizeBytes: omissible(uint(3)),
  localStartOffset: omissible(uint(4)),
});

const OFFLOAD_SIZES = message<OffloadSizes>("OffloadSizes", {
  objects: uint(1),
  offloadedBytes: uint(2),
  waitingBytes: uint(3),
});

const TOPIC: MessageCodec<TopicDescription> = message<TopicDescription>("Topic", {
  name: text(1),
  partitions: repeated(nested(2, PARTITION)),
  settings: settings(3),
  createdMs: uint(4),
  id: uint(5),
  offloadSizes: omissible(nested(6, OFFLOAD_SIZES)),
});

export const listTopicsResponse: Codec<{ readonly topics: readonly TopicDescription[] }> = message(
  "ListTopicsResponse",
  { topics: repeated(nested(1, TOPIC)) },
);
