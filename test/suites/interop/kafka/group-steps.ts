// Two members of a group and an operator, in the classic protocol and in that of KIP-848. There are
// only two, because among more Kafka chooses a new leading member by a hash of their ids.

import * as group from "../../../../src/api/kafka/protocol/group-apis.ts";
import { type Broker, GROUP_TOPIC, type PlayOf, type Step } from "./sequences.ts";

/** No session or rebalance ends by itself during a sequence. */
const LONG_MS = 600_000;

interface Identity {
  memberId: string;
  generationId: number;
}

async function commit(broker: Broker, by: object, committedOffset: number, partitionIndex = 0) {
  const topics = [{ name: GROUP_TOPIC, partitions: [{ partitionIndex, committedOffset }] }];
  return (await broker.send(group.OffsetCommit, { ...by, topics })).topics[0]?.partitions[0]
    ?.errorCode;
}

async function offsetsOf(broker: Broker, groupId: string) {
  const { groups } = await broker.send(group.OffsetFetch, { groups: [{ groupId, topics: null }] });
  return groups[0]?.topics
    .flatMap(({ partitions }) => partitions.map((each) => each.committedOffset))
    .sort();
}

function operatorSteps(broker: Broker, groupId: string, nextOffset: () => number): Step[] {
  const topics = [{ name: GROUP_TOPIC, partitions: [{}] }];
  const steps = {
    "an operator commits": () => commit(broker, { groupId }, nextOffset()),
    "an operator resets": () => commit(broker, { groupId }, -2),
    "an operator deletes the group": async () =>
      (await broker.send(group.DeleteGroups, { groupsNames: [groupId] })).results,
    "an operator deletes offsets": () => broker.send(group.OffsetDelete, { groupId, topics }),
  };
  return Object.entries(steps).map(([name, run]) => ({ name, weight: 1, run }));
}

export const classicGroup: PlayOf = (broker, groupId, prng) => {
  let offset = 0;
  const nextOffset = () => ++offset;
  const members = ["a", "b"].map((name) => ({
    name,
    groupInstanceId: prng.chance(1, 3) ? name : null,
    own: { memberId: "", generationId: -1 },
    /** An earlier generation of the member, or its process before a restart. */
    former: null as Identity | null,
    wish: 0,
    isWaiting: false,
  }));
  type Member = (typeof members)[number];
  const as = ({ groupInstanceId }: Member, identity: Identity) => ({
    groupId,
    groupInstanceId,
    ...identity,
    generationIdOrMemberEpoch: identity.generationId,
  });

  async function join(member: Member, memberId: string): Promise<unknown> {
    const answer = await broker.send(group.JoinGroup, {
      ...as(member, { memberId, generationId: -1 }),
      sessionTimeoutMs: LONG_MS,
      rebalanceTimeoutMs: LONG_MS,
      protocolType: "test",
      protocols: [{ name: "first", metadata: Uint8Array.of(member.wish) }],
    });
    const { errorCode, generationId, skipAssignment } = answer;
    if (errorCode === 79) {
      member.own = { memberId: answer.memberId, generationId: -1 };
      return join(member, answer.memberId);
    }
    if (errorCode !== 0) {
      member.own = { memberId: "", generationId: -1 };
      return errorCode;
    }
    const next = { memberId: answer.memberId, generationId };
    const isNew = next.memberId !== member.own.memberId || generationId !== member.own.generationId;
    if (isNew && member.own.generationId >= 0) member.former = member.own;
    member.own = next;
    const wishes = answer.members.map(({ metadata }) => metadata[0]).sort();
    return { isNew, leads: answer.leader === answer.memberId, wishes, skipAssignment };
  }

  async function sync(member: Member, identity: Identity): Promise<unknown> {
    const { errorCode, assignment } = await broker.send(group.SyncGroup, {
      ...as(member, identity),
      protocolType: "test",
      protocolName: "first",
      assignments: members.map(({ name, own }) => ({
        memberId: own.memberId,
        assignment: Buffer.from(name),
      })),
    });
    return [errorCode, Buffer.from(assignment).toString()];
  }

  function stepsOf(member: Member): Step[] {
    const { name, own, former, groupInstanceId } = member;
    const steps: Step[] = [];
    const add = (what: string, weight: number, run: Step["run"]) =>
      steps.push({ name: `${name} ${what}`, weight, run });
    /** Like a client, the member then sends nothing else that could wait. */
    const addWaiting = (what: string, weight: number, run: Step["run"]) => {
      if (member.isWaiting) return;
      const waiting = () => {
        member.isWaiting = true;
        return run().finally(() => {
          member.isWaiting = false;
        });
      };
      steps.push({ name: `${name} ${what}`, weight, mayWait: true, run: waiting });
    };
    addWaiting("joins", 5, () => join(member, own.memberId));
    if (own.memberId === "") return steps;
    addWaiting("joins with another wish", 1, () => {
      member.wish++;
      return join(member, own.memberId);
    });
    if (groupInstanceId !== null) addWaiting("restarts", 2, () => join(member, ""));
    for (const [who, identity] of Object.entries({
      "": own,
      " with its former identity": former,
    })) {
      if (identity === null) continue;
      const weight = identity === own ? 2 : 1;
      addWaiting(`syncs${who}`, weight ** 3, () => sync(member, identity));
      add(`beats${who}`, weight, () => broker.send(group.Heartbeat, as(member, identity)));
      add(`commits${who}`, weight, () => commit(broker, as(member, identity), nextOffset()));
    }
    add("leaves", 2, async () => {
      const answer = await broker.send(group.LeaveGroup, { groupId, members: [as(member, own)] });
      return [answer.errorCode, ...answer.members.map(({ errorCode }) => errorCode)];
    });
    return steps;
  }

  return {
    steps: () => [...members.flatMap(stepsOf), ...operatorSteps(broker, groupId, nextOffset)],
    async observe() {
      const [described] = (await broker.send(group.DescribeGroups, { groups: [groupId] })).groups;
      // Kafka then still shows the assignments of the last generation.
      const isAssigning = described?.groupState === "CompletingRebalance";
      return {
        state: described?.groupState ?? "",
        errorCode: described?.errorCode,
        protocol: [described?.protocolType, described?.protocolData],
        members: described?.members
          .map((each) => `${each.groupInstanceId} ${isAssigning || each.memberAssignment}`)
          .sort(),
        offsets: await offsetsOf(broker, groupId),
      };
    },
  };
};

/**
 * Brokers choose the epochs and who gets which partition, and Cairn moves a partition with fewer
 * heartbeats. So after each change the members beat until the group is stable.
 */
export const consumerGroup: PlayOf = (broker, groupId, prng) => {
  let offset = 0;
  const nextOffset = () => ++offset;
  const members = ["a", "b"].map((name) => ({
    name,
    instanceId: prng.chance(1, 3) ? name : null,
    life: 0,
    epoch: null as number | null,
    owned: [] as readonly { readonly topicId: string; readonly partitions: readonly number[] }[],
  }));
  type Member = (typeof members)[number];
  const idOf = ({ name, life }: Member) => `${name}-${life}`;
  const partitionsOf = ({ owned }: Member) => owned.flatMap(({ partitions }) => partitions);
  const describe = async () =>
    (await broker.send(group.ConsumerGroupDescribe, { groupIds: [groupId] })).groups[0];

  async function beat(
    member: Member,
    memberEpoch: number,
    memberId = idOf(member),
  ): Promise<number> {
    const answer = await broker.send(group.ConsumerGroupHeartbeat, {
      groupId,
      memberId,
      memberEpoch,
      instanceId: member.instanceId,
      rebalanceTimeoutMs: LONG_MS,
      subscribedTopicNames: [GROUP_TOPIC],
      topicPartitions: memberEpoch === 0 ? [] : member.owned,
    });
    if (answer.errorCode !== 0) return answer.errorCode;
    member.epoch = memberEpoch < 0 ? null : answer.memberEpoch;
    member.owned = answer.assignment?.topicPartitions ?? (memberEpoch > 0 ? member.owned : []);
    return 0;
  }

  async function change(member: Member, epoch: number): Promise<number> {
    const errorCode = await beat(member, epoch);
    for (let round = 0; round < 100; round++) {
      for (const each of members) if (each.epoch !== null) await beat(each, each.epoch);
      const found = await describe();
      // A static member that is away keeps the group from becoming stable.
      const isAway = found?.members.some(({ memberEpoch }) => memberEpoch === -2);
      const isShared = members.flatMap(partitionsOf).length === 2 && found?.groupState === "Stable";
      if (isShared || !found?.members.length || (isAway && round > 5)) break;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    return errorCode;
  }

  function stepsOf(member: Member): Step[] {
    const { epoch, instanceId } = member;
    const by = (generationIdOrMemberEpoch: number) => ({
      groupId,
      memberId: idOf(member),
      generationIdOrMemberEpoch,
    });
    const [partition] = partitionsOf(member);
    const steps: Record<string, false | Step["run"]> =
      epoch === null
        ? {
            joins: () => {
              member.life++;
              return change(member, 0);
            },
            "beats after it has left":
              member.life > 0 && instanceId === null && (() => beat(member, 1)),
          }
        : {
            beats: () => beat(member, epoch),
            "beats with a future epoch": () => beat(member, epoch + 9),
            // Kafka refuses this of a static member, even if only the response to its join was lost.
            "joins again": instanceId === null && (() => change(member, 0)),
            "has a twin": instanceId !== null && (() => beat(member, 0, "twin")),
            leaves: () => change(member, -1),
            "stops and returns":
              instanceId !== null &&
              (async () => {
                const stopped = await beat(member, -2);
                member.life++;
                return [stopped, await change(member, 0)];
              }),
            commits:
              partition !== undefined && (() => commit(broker, by(epoch), nextOffset(), partition)),
            "commits with a future epoch": () => commit(broker, by(epoch + 9), 1, partition),
          };
    return Object.entries(steps).flatMap(([what, run]) =>
      run ? { name: `${member.name} ${what}`, weight: what === "joins" ? 4 : 1, run } : [],
    );
  }

  return {
    steps: () => [...members.flatMap(stepsOf), ...operatorSteps(broker, groupId, nextOffset)],
    async observe() {
      const { groups } = await broker.send(group.ListGroups, {});
      const state = groups.find((each) => each.groupId === groupId)?.groupState ?? "Dead";
      const described = (await describe())?.members.map(({ memberId }) => memberId).sort();
      return { state, described, shares: members.map((member) => partitionsOf(member).length) };
    },
  };
};
