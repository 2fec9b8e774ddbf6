// What the responses about groups and their offsets claim.

import {
  ConsumerGroupDescribe,
  ConsumerGroupHeartbeat,
  DeleteGroups,
  DescribeGroups,
  FindCoordinator,
  Heartbeat,
  JoinGroup,
  LeaveGroup,
  ListGroups,
  OffsetCommit,
  OffsetDelete,
  OffsetFetch,
  SyncGroup,
} from "../../../src/api/kafka/protocol/group-apis.ts";
import { ALWAYS, type ClaimRule, type Expectation, haveSame, OF_MEMBERS, rule } from "./claims.ts";
import type { CommittedView } from "./log-view.ts";
import { leaderIs } from "./topic-claims.ts";

const IS_STORED: Readonly<Record<string, boolean>> = { Dead: false, Empty: true };

function membersOf(at: CommittedView, group: string) {
  return at.group(group)?.generation.members ?? [];
}

function isRead(at: CommittedView, group: string, topic: string): boolean {
  return membersOf(at, group).some(({ topics }) => topics.includes(topic));
}

/** Whether a commit may name this member and generation. One without a generation names no member. */
export function mayCommitAs(
  at: CommittedView,
  group: string,
  memberId: string,
  generation: number,
): boolean {
  if (generation < 0) return true;
  const member = membersOf(at, group).find(({ id }) => id === memberId);
  if (member === undefined) return false;
  const last = at.group(group)?.generation.number ?? 0;
  // A member of the consumer protocol may be behind. state/group-model.ts checks its partitions.
  return member.consumer ? generation <= last : generation === last;
}

/** A member must not go on in a generation when the log has a later one. */
function inGeneration(code: number, group: string, generation: number): Expectation {
  const none = (at: CommittedView) => (at.group(group)?.generation.number ?? 0) <= generation;
  return { ...OF_MEMBERS, code, group, none };
}

export const GROUP_RULES: readonly ClaimRule[] = [
  rule(FindCoordinator, (_, response, { version }) =>
    (version < 4 ? [response] : response.coordinators).map(({ errorCode: code, nodeId }) => {
      return { ...leaderIs(nodeId), code };
    }),
  ),

  rule(JoinGroup, ({ groupId }, { errorCode, generationId }) => [
    { ...inGeneration(errorCode, groupId, generationId), memberIdRequired: ALWAYS },
  ]),
  rule(Heartbeat, ({ groupId, generationId }, { errorCode }) => [
    inGeneration(errorCode, groupId, generationId),
  ]),
  rule(SyncGroup, ({ groupId: group, generationId, memberId }, { errorCode: code }) => {
    const none = (at: CommittedView) =>
      at.group(group)?.generation.number === generationId &&
      membersOf(at, group).some(({ id }) => id === memberId);
    return [{ ...OF_MEMBERS, code, group, none }];
  }),
  rule(LeaveGroup, ({ groupId: group }, response) =>
    [response, ...response.members].map(({ errorCode: code }) => {
      return { ...OF_MEMBERS, code, group, none: ALWAYS };
    }),
  ),
  rule(ConsumerGroupHeartbeat, ({ groupId: group }, { errorCode: code, memberId, assignment }) => {
    const none = (at: CommittedView) => {
      const owned = membersOf(at, group).find(({ id }) => id === memberId)?.partitions ?? [];
      return (assignment?.topicPartitions ?? []).every(({ topicId, partitions }) => {
        const all = at.topicWithId(topicId)?.partitions ?? [];
        return partitions.every((ordinal) => owned.some((id) => id === all[ordinal]?.id));
      });
    };
    const own = { fencedMemberEpoch: ALWAYS, unreleasedInstanceId: ALWAYS };
    return [{ ...OF_MEMBERS, ...own, code, group, none }];
  }),

  rule(
    OffsetCommit,
    ({ groupId: group, topics: sent, memberId, generationIdOrMemberEpoch }, { topics }) =>
      topics.flatMap(({ name: topic, partitions }, nth) =>
        partitions.map(({ errorCode: code, partitionIndex: partition }, place) => ({
          ...OF_MEMBERS,
          code,
          group,
          topic,
          partition,
          // A commit that meets the deletion of its topic counts as the earlier of the two.
          none: (at) =>
            (at.offset(group, topic, partition) === sent[nth]?.partitions[place]?.committedOffset &&
              mayCommitAs(at, group, memberId, generationIdOrMemberEpoch)) ||
            at.deletes(topic),
          staleMemberEpoch: ALWAYS,
          // The table of offsets is full.
          invalidCommitOffsetSize: ALWAYS,
        })),
      ),
  ),
  rule(OffsetFetch, ({ groupId, requireStable }, response, { version }) =>
    (version < 8 ? [{ ...response, groupId }] : response.groups).flatMap(
      ({ errorCode, groupId: group, topics }) => [
        { code: errorCode, group, none: ALWAYS },
        ...topics.flatMap(({ name: topic, partitions }) =>
          partitions.map(({ errorCode: code, partitionIndex: partition, committedOffset }) => {
            const isPending = (at: CommittedView) => at.isPending(group, topic, partition);
            // A stable offset must be read after a moment at which no transaction had one pending.
            const none = (at: CommittedView) =>
              at.offset(group, topic, partition) === committedOffset &&
              (!requireStable || at.hasBeen((then) => !isPending(then)));
            return { code, group, topic, partition, unstableOffsetCommit: isPending, none };
          }),
        ),
      ],
    ),
  ),
  rule(OffsetDelete, ({ groupId: group }, { errorCode, topics }) => [
    { code: errorCode, group, none: (at) => at.group(group) !== null },
    ...topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(
        ({ errorCode: code, partitionIndex: partition }): Expectation => ({
          code,
          group,
          topic,
          partition,
          none: (at) =>
            at.offset(group, topic, partition) === -1 &&
            at.hasBeen((then) => !isRead(then, group, topic)),
          groupSubscribedToTopic: (at) => isRead(at, group, topic),
        }),
      ),
    ),
  ]),

  rule(DeleteGroups, (_, { results }) =>
    results.map(({ errorCode: code, groupId: group }) => ({
      code,
      group,
      none: (at) =>
        at.group(group) === null && at.before.group(group)?.generation.members.length === 0,
    })),
  ),
  // Clients join the lists of all brokers, so only the leader's has any groups.
  rule(ListGroups, (_, { errorCode: code, groups }, { isLeader }) => {
    const listed = groups.map(({ groupId }) => groupId);
    const isWhole = (at: CommittedView) =>
      haveSame(
        listed,
        at.groups.map(({ name }) => name),
      );
    return [{ code, group: "", none: isLeader || listed.length > 0 ? isWhole : ALWAYS }];
  }),
  // The leader knows of joins and timeouts before its log has them, so the members are not compared.
  rule(DescribeGroups, (_, { groups }) =>
    groups.map(({ errorCode: code, groupId: group, groupState }) => ({
      code,
      group,
      none: (at) =>
        !(groupState in IS_STORED) || (at.group(group) !== null) === IS_STORED[groupState],
    })),
  ),
  rule(ConsumerGroupDescribe, (_, { groups }) =>
    groups.map(({ errorCode: code, groupId: group, groupEpoch }) => ({
      ...inGeneration(code, group, groupEpoch),
      // As in Kafka, a classic group is not found.
      groupIdNotFound: (at) => membersOf(at, group).every(({ consumer }) => !consumer),
    })),
  ),
];
