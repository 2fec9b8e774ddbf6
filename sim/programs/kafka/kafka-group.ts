// Members of a group that join, leave, die and restart on Kafka connections, in the classic or the
// consumer protocol. Each commits its generation as the offset of its partitions, so stored offsets
// must never go back to those of an earlier owner. Whatever breaks:
//
// - a member gets what the leading member has assigned to it, and only errors that clients survive;
// - the server moves no partition that its owner still holds, unless it removes that member;
// - a new owner reads every offset that was acknowledged before;
// - once the faults are over, all members settle in one generation.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  ConsumerGroupDescribe,
  ConsumerGroupHeartbeat,
  FindCoordinator,
  Heartbeat,
  JoinGroup,
  LeaveGroup,
  OffsetCommit,
  OffsetFetch,
  SyncGroup,
} from "../../../src/api/kafka/protocol/group-apis.ts";
import type { DecodedOf } from "../../../src/api/kafka/protocol/schema.ts";
import { decodeTopicLists, encodeTopicLists } from "../../../src/core/entries/consumer-protocol.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { repeat, report, topicOf } from "../schedule.ts";
import { KafkaClient } from "./kafka-client.ts";
import { ANY_VERSION, type KafkaSocket, since } from "./kafka-socket.ts";

const HEARTBEAT_MS = 200;
const REBALANCE_MS = 800;
const BACKOFF_MS = 50;

interface Member {
  readonly instance: string | null;
  socket: KafkaSocket | null;
  id: string;
  /** When it first joined with this id. The group cannot have expired since. */
  joinedAt: number | null;
  /** Null: it has to join. */
  joined: DecodedOf<typeof JoinGroup.response> | null;
  /** In the consumer protocol; 0: it has to join. */
  epoch: number;
  /** The partitions in its last heartbeat that was answered. Null: the next one says everything. */
  reported: string | null;
  /** Another member has got one of its partitions in this epoch. */
  oustedIn: number;
  /** Null: it has to ask for its assignment. */
  owned: readonly number[] | null;
  /** The last generation in which it has committed after the faults. */
  settledIn: number | null;
  /** The process ends before its next request, and another one starts. */
  isDoomed: boolean;
}

const NEW_PROCESS = {
  id: "",
  joinedAt: null,
  joined: null,
  epoch: 0,
  reported: null,
  oustedIn: Infinity,
  owned: null,
  settledIn: null,
  isDoomed: false,
};

export class KafkaGroup {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-group">;
  readonly #groupId: string;
  readonly #topic: string;
  readonly #members: readonly Member[];
  #partitions = 0;
  #topicId = "";
  #processes = 0;
  /** By generation and the name of a member. */
  readonly #assigned = new Map<string, readonly number[]>();
  /** By partition: an acknowledged commit. */
  readonly #committed = new Map<
    number,
    { readonly offset: number; readonly sentAt: number; readonly by: string }
  >();
  /** By partition and offset: the member that has sent it. */
  readonly #senders = new Map<string, string>();
  #isSettled = false;

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"kafka-group">, name: string) {
    this.#environment = environment;
    this.#planned = planned;
    this.#groupId = name;
    this.#topic = topicOf(planned);
    this.#members = Array.from({ length: planned.members }, (_, nth) => {
      return {
        instance: nth < planned.staticMembers ? `static-${nth}` : null,
        socket: null,
        ...NEW_PROCESS,
      };
    });
  }

  async run(): Promise<void> {
    const restarts = repeat(this.#environment, this.#planned, () => {
      this.#environment.prng.pick(this.#members).isDoomed = true;
    });
    const client = new KafkaClient(this.#environment, this.#topic);
    if ((await client.leader()) === null) return;
    client.disconnect();
    this.#partitions = client.partitions;
    await Promise.all([restarts, ...this.#members.map((member) => this.#live(member))]);
  }

  async #live(member: Member): Promise<void> {
    while (!this.#isSettled) {
      const { socket, joined, owned } = member;
      if (socket?.isOpen !== true) await this.#findCoordinator(member);
      else if (member.isDoomed) await this.#restart(member, socket);
      else if (this.#planned.protocol === "consumer") await this.#consume(member, socket);
      else if (joined === null) await this.#join(member, socket);
      else if (owned === null) await this.#sync(member, socket, joined);
      else await this.#work(member, socket, owned);
    }
    member.socket?.close();
  }

  async #findCoordinator(member: Member): Promise<void> {
    const { context, prng, dialKafka } = this.#environment;
    member.reported = null;
    await sleep(BACKOFF_MS);
    const any = dialKafka(prng.pick(context.computers).address);
    const request = { key: this.#groupId, coordinatorKeys: [this.#groupId] };
    const response = await any?.send(FindCoordinator, request, 500, ANY_VERSION);
    const found = response?.coordinators[0] ?? response;
    any?.close();
    if (found?.errorCode === ERROR.none) member.socket = dialKafka(`${found.host}:${found.port}`);
  }

  async #restart(member: Member, socket: KafkaSocket): Promise<void> {
    const leaves = member.id !== "" && this.#environment.prng.chance(2, 3);
    member.owned = null;
    if (leaves && this.#planned.protocol === "consumer") {
      const memberEpoch = member.instance === null ? -1 : -2;
      await socket.send(ConsumerGroupHeartbeat, { ...this.#senderOf(member), memberEpoch });
    } else if (leaves && member.instance === null) {
      const sender = this.#senderOf(member);
      await socket.send(LeaveGroup, { ...sender, members: [sender] }, 1000, ANY_VERSION);
    }
    socket.close();
    Object.assign(member, NEW_PROCESS);
  }

  #senderOf({ id, instance, joined, epoch }: Member): {
    groupId: string;
    memberId: string;
    groupInstanceId: string | null;
    generationId: number;
  } {
    return {
      groupId: this.#groupId,
      memberId: id,
      groupInstanceId: instance,
      generationId: joined?.generationId ?? epoch,
    };
  }

  async #join(member: Member, socket: KafkaSocket): Promise<void> {
    const { stage } = this.#environment;
    const metadata = encodeTopicLists("subscription", new Map([[this.#topic, []]]));
    const terms = {
      sessionTimeoutMs: this.#planned.sessionMs,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocolType: "consumer",
      protocols: [{ name: "turns", metadata }],
    };
    const joined = await socket.send(
      JoinGroup,
      { ...this.#senderOf(member), ...terms },
      2 * REBALANCE_MS,
      since(member.instance === null ? 1 : 5),
    );
    if (joined?.errorCode === ERROR.memberIdRequired) member.id = joined.memberId;
    else if (this.#isSuccess(member, joined)) {
      Object.assign(member, { id: joined.memberId, joined, owned: null });
      member.joinedAt ??= stage.now;
    }
  }

  async #sync(
    member: Member,
    socket: KafkaSocket,
    { generationId, members, skipAssignment }: NonNullable<Member["joined"]>,
  ): Promise<void> {
    const sorted = skipAssignment
      ? []
      : members.toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1));
    const assignments = sorted.map(({ memberId }, nth) => {
      // Partitions move with each generation.
      const share = [...Array(this.#partitions).keys()].filter(
        (at) => (at + generationId) % members.length === nth,
      );
      // Old versions do not name the instance, but a static member's id begins with it.
      this.#assigned.set(`${generationId} ${/^static-\d+/.exec(memberId)?.[0] ?? memberId}`, share);
      return {
        memberId,
        assignment: encodeTopicLists("assignment", new Map([[this.#topic, share]])),
      };
    });
    const synced = await socket.send(
      SyncGroup,
      { ...this.#senderOf(member), protocolType: "consumer", protocolName: "turns", assignments },
      2 * REBALANCE_MS,
      since(member.instance === null ? 0 : 3),
    );
    // Clients join again after any failure of SyncGroup.
    if (!this.#isSuccess(member, synced)) {
      member.joined = null;
      return;
    }
    member.owned = decodeTopicLists("assignment", synced.assignment)?.get(this.#topic) ?? [];
    const share = this.#assigned.get(`${generationId} ${member.instance ?? member.id}`);
    if (share?.join() === member.owned.join()) return;
    const first = `${member.id} gets [${member.owned}] in generation ${generationId}`;
    report(this.#environment, "group-told", first, `it was assigned [${share}]`);
  }

  /** Like real clients it sends only what has changed, and is slow to give up partitions. */
  async #consume(member: Member, socket: KafkaSocket): Promise<void> {
    const { prng, stage } = this.#environment;
    member.id ||= `consumer-${++this.#processes}`;
    const held = member.owned ?? [];
    const topics = prng.pick([
      { subscribedTopicNames: [this.#topic] },
      { subscribedTopicRegex: `(${this.#topic})+` },
    ]);
    const terms = { instanceId: member.instance, rebalanceTimeoutMs: 2 * REBALANCE_MS };
    const topicPartitions = held.length === 0 ? [] : [{ topicId: this.#topicId, partitions: held }];
    const request = {
      ...this.#senderOf(member),
      memberEpoch: member.epoch,
      ...(member.epoch === 0 && topics),
      ...(member.reported === null && terms),
      ...(member.reported !== held.join() && { topicPartitions }),
    };
    const versions = since("subscribedTopicRegex" in request ? 1 : 0);
    const told = await socket.send(ConsumerGroupHeartbeat, request, 1000, versions);
    if (!this.#isSuccess(member, told)) return sleep(HEARTBEAT_MS);
    const [share] = told.assignment?.topicPartitions ?? [];
    const owned = share?.partitions ?? [];
    this.#topicId = share?.topicId ?? this.#topicId;
    Object.assign(member, { epoch: told.memberEpoch, reported: held.join() });
    member.joinedAt ??= stage.now;
    this.#checkOwner(member, owned);
    // The topic may have grown.
    this.#partitions = Math.max(this.#partitions, ...owned.map((each) => each + 1));
    const lingers = held.some((each) => !owned.includes(each)) && prng.chance(1, 2);
    member.owned = lingers ? [...new Set([...held, ...owned])] : owned;
    await this.#work(member, socket, member.owned);
  }

  #checkOwner({ id, epoch, oustedIn }: Member, owned: readonly number[]): void {
    if (epoch >= oustedIn) {
      const second = `a partition that it held was moved in epoch ${oustedIn}`;
      report(this.#environment, "group-owners", `${id} is a member in epoch ${epoch}`, second);
    }
    for (const other of this.#members)
      if (
        other.id !== id &&
        other.epoch <= epoch &&
        other.owned?.some((each) => owned.includes(each))
      )
        other.oustedIn = epoch;
  }

  /** Reads its offsets, sends a heartbeat, and commits. */
  async #work(member: Member, socket: KafkaSocket, owned: readonly number[]): Promise<void> {
    const { context, stage } = this.#environment;
    const [sender, name, known] = [this.#senderOf(member), this.#topic, new Map(this.#committed)];
    const asked = { groupId: this.#groupId, topics: [{ name, partitionIndexes: owned }] };
    const response = await socket.send(OffsetFetch, { ...asked, groups: [asked] }, 500, since(2));
    const fetched = response?.groups[0] ?? response;
    if (!this.#isSuccess(member, fetched)) return;
    // It is still a member, so the group has not expired before the read.
    const beat = await (member.epoch === 0
      ? socket.send(Heartbeat, sender, 500, since(member.instance === null ? 0 : 3))
      : socket
          .send(ConsumerGroupDescribe, { groupIds: [this.#groupId] }, 500, ANY_VERSION)
          .then((described) => {
            const isListed = described?.groups[0]?.members.some(
              ({ memberId }) => memberId === member.id,
            );
            return isListed ? { errorCode: ERROR.none } : null;
          }));
    if (!this.#isSuccess(member, beat)) return;
    for (const { partitionIndex, committedOffset } of fetched.topics[0]?.partitions ?? []) {
      const { offset = -1, sentAt = 0, by } = known.get(partitionIndex) ?? {};
      if (committedOffset >= offset || sentAt < (member.joinedAt ?? 0)) continue;
      // In the consumer protocol a late commit stays valid while its sender owns the partition.
      if (member.epoch > 0 && this.#senders.get(`${partitionIndex} ${committedOffset}`) === by)
        continue;
      const first = `${member.id} reads offset ${committedOffset} for partition ${partitionIndex}`;
      report(this.#environment, "group-fenced", first, `offset ${offset} was acknowledged before`);
    }
    await sleep(HEARTBEAT_MS);
    const commit = { offset: sender.generationId, sentAt: stage.now, by: member.id };
    for (const partition of owned) this.#senders.set(`${partition} ${commit.offset}`, member.id);
    const partitions = owned.map((partitionIndex) => ({
      partitionIndex,
      committedOffset: commit.offset,
      committedLeaderEpoch: 1,
    }));
    const stored = await socket.send(
      OffsetCommit,
      { ...sender, generationIdOrMemberEpoch: commit.offset, topics: [{ name, partitions }] },
      500,
      since(member.epoch > 0 ? 9 : member.instance === null ? 0 : 7),
    );
    const results = stored?.topics[0]?.partitions ?? [];
    if (
      owned.length > 0 &&
      !this.#isSuccess(
        member,
        results.find(({ errorCode }) => errorCode !== ERROR.none) ?? results[0] ?? null,
      )
    )
      return;
    for (const partition of owned) this.#committed.set(partition, commit);
    if (context.isClosing) member.settledIn = commit.offset;
    const settled = this.#members.filter(({ settledIn }) => settledIn === commit.offset);
    const isCovered = settled.flatMap((each) => each.owned ?? []).length === this.#partitions;
    this.#isSettled ||= isCovered && settled.length === this.#members.length;
  }

  /** Reacts to an error as clients do. Null is a connection that has closed. */
  #isSuccess<Response extends { readonly errorCode: number }>(
    member: Member,
    response: Response | null,
  ): response is Response {
    switch (response?.errorCode ?? ERROR.notCoordinator) {
      case ERROR.none:
        return true;
      case ERROR.notCoordinator:
      case ERROR.coordinatorNotAvailable:
      case ERROR.coordinatorLoadInProgress:
        member.socket?.close();
        break;
      case ERROR.rebalanceInProgress:
      case ERROR.illegalGeneration:
        member.joined = null;
        break;
      // The next heartbeat brings the new epoch, or finds that the former process has expired.
      case ERROR.staleMemberEpoch:
      case ERROR.unreleasedInstanceId:
        break;
      // A static member is fenced by its own join that arrives late, and is then restarted.
      case ERROR.fencedInstanceId:
      case ERROR.fencedMemberEpoch:
      case ERROR.unknownMemberId:
        // The consumer protocol joins again with the same id.
        Object.assign(member, NEW_PROCESS, member.epoch > 0 && { id: member.id });
        break;
      default:
        report(
          this.#environment,
          "refusal-true",
          `${member.id} gets error ${response?.errorCode}`,
          "its request is valid",
        );
    }
    return false;
  }
}
