// The messages of proto/cairn/v1/groups.proto, for both ends.

import { NAMED_REQUEST } from "./cairn-read.ts";
import {
  bool,
  type Codec,
  type MessageCodec,
  message,
  nested,
  optional,
  repeated,
  text,
  uint,
  uint32,
} from "./message.ts";
import type {
  CommitOffsetsRequest,
  CommittedOffset,
  HeartbeatRequest,
  JoinGroupRequest,
  LeaveGroupRequest,
  ListGroupsRequest,
  TopicPartition,
} from "./rpc-messages.ts";

/**
 * More than any member can own or commit. Lists in requests are checked against it before they are
 * read.
 */
const PARTITIONS_MAX = 100_000;
const TOPICS_MAX = 1000;

const TOPIC_PARTITION: MessageCodec<TopicPartition> = message("TopicPartition", {
  id: uint32(1),
  topic: text(2),
  partition: uint32(3),
});

export const joinGroupRequest: Codec<JoinGroupRequest> = message("JoinGroupRequest", {
  group: text(1),
  member: text(2),
  instance: text(3),
  topics: repeated(text(4), TOPICS_MAX),
  sessionTimeoutMs: uint32(5),
  rebalanceTimeoutMs: uint32(6),
});

export interface MembershipResponse {
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly TopicPartition[];
  readonly givesUp: readonly TopicPartition[];
}

export const membershipResponse: Codec<MembershipResponse> = message("MembershipResponse", {
  generation: uint(1),
  since: optional(uint(2)),
  version: uint(3),
  partitions: repeated(nested(4, TOPIC_PARTITION)),
  givesUp: repeated(nested(5, TOPIC_PARTITION)),
});

export const heartbeatRequest: Codec<HeartbeatRequest> = message("HeartbeatRequest", {
  group: text(1),
  member: text(2),
  instance: text(3),
  generation: uint(4),
  version: uint(5),
  released: repeated(nested(6, TOPIC_PARTITION), PARTITIONS_MAX),
  waitMs: uint32(7),
});

export const leaveGroupRequest: Codec<LeaveGroupRequest> = message("LeaveGroupRequest", {
  group: text(1),
  member: text(2),
  instance: text(3),
});

const GROUP_OFFSET: MessageCodec<CommittedOffset> = message("GroupOffset", {
  partition: optional(nested(1, TOPIC_PARTITION)),
  offset: uint(2),
  metadata: text(3),
});

export const commitOffsetsRequest: MessageCodec<CommitOffsetsRequest> = message(
  "CommitOffsetsRequest",
  {
    group: text(1),
    member: text(2),
    generation: uint(3),
    offsets: repeated(nested(4, GROUP_OFFSET), PARTITIONS_MAX),
    forwardOnly: bool(5),
  },
);

export const deleteGroupRequest: Codec<{ readonly group: string }> = message("DeleteGroupRequest", {
  group: text(1),
});

export const listGroupsRequest: Codec<ListGroupsRequest> = message("ListGroupsRequest", {
  ...NAMED_REQUEST,
  from: optional(text(3)),
});

export interface GroupMemberInfo {
  readonly id: string;
  readonly instance: string;
  readonly topics: readonly string[];
  readonly partitions: readonly TopicPartition[];
}

const GROUP_MEMBER: MessageCodec<GroupMemberInfo> = message("GroupMember", {
  id: text(1),
  instance: text(2),
  topics: repeated(text(3)),
  partitions: repeated(nested(4, TOPIC_PARTITION)),
});

export interface GroupDescription {
  readonly name: string;
  readonly generation: number;
  readonly members: readonly GroupMemberInfo[];
  readonly offsets: readonly CommittedOffset[];
  readonly changedMs: number;
  readonly topics: readonly string[];
}

const GROUP: MessageCodec<GroupDescription> = message("Group", {
  name: text(1),
  generation: uint(2),
  members: repeated(nested(3, GROUP_MEMBER)),
  offsets: repeated(nested(4, GROUP_OFFSET)),
  changedMs: uint(5),
  topics: repeated(text(6)),
});

export const listGroupsResponse: Codec<{
  readonly groups: readonly GroupDescription[];
  readonly next: string;
}> = message("ListGroupsResponse", { groups: repeated(nested(1, GROUP)), next: text(2) });
