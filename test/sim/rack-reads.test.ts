// Followers serve Kafka's consumers that name a rack (KIP-392). Single requests go to the brokers of
// a simulated cluster, whose nodes are cut off at chosen times.

import { expect, test } from "vitest";
import { type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { batchesIn } from "../../sim/programs/kafka/kafka-reader.ts";
import { KafkaSocket } from "../../sim/programs/kafka/kafka-socket.ts";
import { type ProgramEnvironment, ProgramHost, sleep } from "../../sim/programs/program-host.ts";
import { World } from "../../sim/world.ts";
import { brokerIdsOf } from "../../src/api/kafka/broker/cluster.ts";
import { ApiVersions, Metadata } from "../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../src/api/kafka/protocol/error-codes.ts";
import { Fetch } from "../../src/api/kafka/protocol/record-apis.ts";
import { EMPTY_BYTES } from "../../src/core/base/encoding/bytes.ts";

const RACKS = ["east", "west", "north"];
const [LEADER, WEST, NORTH] = [0, 1, 2];
/** Until then the cluster elects the leader and creates the topic. */
const BEGIN_MS = 5000;

interface Asked {
  readonly rack?: string;
  readonly topic?: string;
  readonly partition?: number;
  readonly maxWaitMs?: number;
}

/** The result names records by their offsets, and brokers by their positions in the cluster. */
type Outcome = { offsets: number[] } | { sentTo: number } | { errorCode: number };

async function clusterOf({ context, connect, partsFor, stage }: ProgramEnvironment) {
  const { computers } = context;
  const ids = [...brokerIdsOf(computers.map(({ name }) => name)).values()];
  const client = connect({ addresses: [computers[LEADER]?.address ?? ""] });
  const socketTo = (place: number) => {
    const parts = partsFor(computers[place]?.address ?? "");
    // These connections are not reset at random.
    const calm = Object.create(parts.context, { isClosing: { value: true } });
    return new KafkaSocket(parts.findService() as never, { ...parts, context: calm });
  };
  const consumerAt = (place: number, socket = socketTo(place)) => {
    return async (fetchOffset: number, asked: Asked = {}): Promise<Outcome> => {
      const { rack = "west", topic = "orders", partition = 0, maxWaitMs = 0 } = asked;
      const partitions = [{ partition, fetchOffset, partitionMaxBytes: 10_000 }];
      const request = { rackId: rack, maxWaitMs, minBytes: 1, topics: [{ topic, partitions }] };
      const result = (await socket.send(Fetch, request, 90_000))?.responses[0]?.partitions[0];
      if (result === undefined) throw new Error("the connection is closed");
      if (result.errorCode !== ERROR.none) return { errorCode: result.errorCode };
      const records = batchesIn(result.records ?? EMPTY_BYTES).flatMap((each) => each.records);
      if (result.preferredReadReplica < 0) return { offsets: records.map(({ offset }) => offset) };
      expect(records).toEqual([]);
      return { sentTo: ids.indexOf(result.preferredReadReplica) };
    };
  };
  const append = () => client.topic("orders").append([{ value: "x" }], { partition: 0 });
  const until = (ms: number) => sleep(BEGIN_MS + ms - stage.now / 1000);
  await until(-1500);
  await client.createTopic("orders", { partitions: 4 });
  await append();
  await until(0);
  expect(computers[LEADER]?.raft?.role).toBe("leader");
  const tick = (place: number) =>
    partsFor(computers[place]?.address ?? "")
      .findService()
      ?.broker.expire();
  return { computers, client, tick, socketTo, consumerAt, append, until };
}

type Cluster = Awaited<ReturnType<typeof clusterOf>>;

/** The topic `orders` has one record. The run ends with `work`: auditors would not know its records. */
async function run(draft: Partial<PlanDraft>, work: (cluster: Cluster) => Promise<void>) {
  const program = async (environment: ProgramEnvironment) => {
    await work(await clusterOf(environment));
    const { stage } = environment;
    stage.report({ property: "done", facts: [], at: stage.now, node: null });
  };
  const host = new ProgramHost(new Map([["test", program]]));
  const plan = planOf({
    format: 1,
    seed: "1",
    nodes: 3,
    healAtMs: 200_000,
    hasKafka: true,
    racks: RACKS,
    operations: [{ kind: "transfer", client: 0, atMs: 2000, to: LEADER }],
    mishaps: [],
    ...draft,
  });
  expect(await host.run(new World(plan, [host]))).toMatchObject({
    violation: { property: "done", facts: [] },
  });
}

/** The member in the west is cut off from the others, from 500 ms after the beginning. */
const cutOff = (forMs: number): Partial<PlanDraft> => ({
  mishaps: [{ kind: "partition", side: [WEST], atMs: BEGIN_MS + 500, forMs }],
});

test("the leader sends a consumer to its rack at once, and the follower there serves it", () =>
  run({}, async ({ consumerAt, socketTo, append }) => {
    const metadata = await socketTo(NORTH).send(Metadata, { topics: [] });
    expect(metadata?.brokers.map(({ rack }) => rack)).toEqual(RACKS);
    // The socket would time out if the leader waited for records.
    expect(await consumerAt(LEADER)(1, { maxWaitMs: 600_000 })).toEqual({ sentTo: WEST });
    const fetch = consumerAt(WEST);
    expect(await fetch(0)).toEqual({ offsets: [0] });
    const waiting = fetch(1, { maxWaitMs: 3000 });
    await append();
    expect(await waiting).toEqual({ offsets: [1] });
  }));

test("the leader serves consumers without a rack, and those of a rack without followers", () =>
  run({}, async ({ consumerAt }) => {
    for (const rack of ["", "east", "south"])
      expect(await consumerAt(LEADER)(0, { rack })).toEqual({ offsets: [0] });
    expect(await consumerAt(WEST)(0, { rack: "" })).toEqual({
      errorCode: ERROR.notLeaderOrFollower,
    });
  }));

test("the leader serves a consumer that comes straight back, and redirects it again later", () =>
  run({}, async ({ consumerAt, until }) => {
    const fetch = consumerAt(LEADER);
    expect([await fetch(0), await fetch(0)]).toEqual([{ sentTo: WEST }, { offsets: [0] }]);
    await until(91_000);
    expect(await fetch(0)).toEqual({ sentTo: WEST });
  }));

test("the rack `any` spreads partitions over the followers, always in the same way", () =>
  run({ racks: [] }, async ({ consumerAt, append }) => {
    const spread = async () => {
      const [fetch, places] = [consumerAt(LEADER), [] as unknown[]];
      for (const partition of [0, 1, 2, 3]) places.push(await fetch(0, { rack: "any", partition }));
      return places as { sentTo: number }[];
    };
    const before = await spread();
    expect(before.map(({ sentTo }) => sentTo).sort()).toEqual([WEST, WEST, NORTH, NORTH]);
    await append();
    expect(await spread()).toEqual(before);
  }));

test("a learner serves its rack", () =>
  run(
    {
      nodes: 4,
      founders: 3,
      racks: [...RACKS, "south"],
      operations: [
        { kind: "transfer", client: 0, atMs: 2000, to: LEADER },
        { kind: "add-member", client: 0, atMs: 2500, node: 3, asVoter: false },
      ],
    },
    async ({ consumerAt }) => {
      expect(await consumerAt(LEADER)(0, { rack: "south" })).toEqual({ sentTo: 3 });
      expect(await consumerAt(3)(0, { rack: "south" })).toEqual({ offsets: [0] });
    },
  ));

test("a follower that is behind waits for an offset or a topic that it does not have yet", () =>
  run(cutOff(600), async ({ client, consumerAt, append, until }) => {
    const [old, fresh] = [consumerAt(WEST), consumerAt(WEST)];
    for (const fetch of [old, fresh]) expect(await fetch(0)).toEqual({ offsets: [0] });
    await until(510);
    for (let count = 0; count < 3; count++) await append();
    await client.createTopic("prices");
    expect(await Promise.all([old(3), fresh(0, { topic: "prices" })])).toEqual([
      { offsets: [3] },
      { offsets: [] },
    ]);
  }));

test("a follower whose disk hangs sends its consumers back", () =>
  run({}, async ({ computers, consumerAt, append, until }) => {
    computers[WEST]?.disk.hang("all");
    await append();
    await until(10_000);
    expect(await consumerAt(WEST)(0)).toEqual({ sentTo: LEADER });
  }));

test("only the leader refuses an offset or a topic", () =>
  run({}, async ({ consumerAt }) => {
    const [follower, leader] = [consumerAt(WEST), consumerAt(LEADER)];
    expect(await follower(7)).toEqual({ sentTo: LEADER });
    expect(await leader(7)).toEqual({ errorCode: ERROR.offsetOutOfRange });
    expect(await follower(0, { topic: "none" })).toEqual({ sentTo: LEADER });
    expect(await leader(0, { topic: "none" })).toEqual({
      errorCode: ERROR.unknownTopicOrPartition,
    });
  }));

test("a follower that is cut off sends its consumers back, also from a long wait", () =>
  run(cutOff(60_000), async ({ consumerAt, append, until }) => {
    const fetch = consumerAt(WEST);
    const waiting = fetch(1, { maxWaitMs: 50_000 });
    await until(600);
    await append();
    expect(await waiting).toEqual({ offsets: [] });
    expect(await fetch(1)).toEqual({ sentTo: LEADER });
    // That member may no longer lead. This error makes the consumer ask for metadata.
    expect(await fetch(1)).toEqual({ errorCode: ERROR.notLeaderOrFollower });
    expect(await consumerAt(LEADER)(1)).toEqual({ offsets: [1] });
    await until(63_000);
    expect(await consumerAt(LEADER)(1)).toEqual({ sentTo: WEST });
  }));

test("a fetch session reports a redirect, although the partition has no news", () =>
  run(cutOff(60_000), async ({ socketTo, until }) => {
    const socket = socketTo(WEST);
    const partitions = [{ partition: 0, fetchOffset: 1, partitionMaxBytes: 1000 }];
    const topics = [{ topic: "orders", partitions }];
    const opened = await socket.send(Fetch, { rackId: "west", sessionEpoch: 0, topics });
    const next = async (sessionEpoch: number) => {
      const request = { rackId: "west", sessionId: opened?.sessionId ?? 0, sessionEpoch };
      return (await socket.send(Fetch, request, 9000))?.responses;
    };
    expect(await next(1)).toEqual([]);
    await until(3000);
    expect(await next(2)).toMatchObject([{ partitions: [{ preferredReadReplica: 0 }] }]);
  }));

test("a follower that was removed serves nobody", () =>
  run(
    {
      operations: [
        { kind: "transfer", client: 0, atMs: 2000, to: LEADER },
        { kind: "remove-member", client: 0, atMs: BEGIN_MS + 500, node: WEST },
      ],
    },
    async ({ consumerAt, until }) => {
      const fetch = consumerAt(WEST);
      expect(await fetch(0)).toEqual({ offsets: [0] });
      await until(4000);
      expect(await fetch(1)).toEqual({ sentTo: LEADER });
      expect(await consumerAt(LEADER)(0)).toEqual({ offsets: [0] });
    },
  ));

test("a member that is cut off stays a broker only for librdkafka, and sends its own clients away", () =>
  run(cutOff(100_000), async ({ socketTo, until, tick }) => {
    const seenBy = async (clientSoftwareName: string, version = 12) => {
      const socket = socketTo(LEADER);
      await socket.send(
        ApiVersions,
        { clientSoftwareName, clientSoftwareVersion: "1" },
        1000,
        clientSoftwareName ? 3 : 2,
      );
      const metadata = await socket.send(Metadata, { topics: [{ name: "orders" }] }, 1000, version);
      const offline = metadata?.topics[0]?.partitions[0]?.offlineReplicas.length;
      return { brokers: metadata?.brokers.length, offline };
    };
    expect(await seenBy("", 6)).toEqual({ brokers: 3, offline: 0 });
    await until(7000);
    tick(WEST);
    await until(12_000);
    expect(await seenBy("kgo")).toEqual({ brokers: 2, offline: 1 });
    expect(await seenBy("sarama", 6)).toEqual({ brokers: 2, offline: 1 });
    expect(await seenBy("", 6)).toEqual({ brokers: 2, offline: 2 });
    expect(await seenBy("confluent-kafka-python")).toEqual({ brokers: 3, offline: 1 });
    const held = socketTo(WEST).send(Metadata, { topics: [] }, 10_000);
    expect(await Promise.race([held, sleep(1500).then(() => "still held")])).toBeNull();
  }));

test("franz-go finds the leader under the id of its dead follower, and then learns the leader's id", () =>
  run(cutOff(100_000), async ({ consumerAt, socketTo, until }) => {
    const connect = async () => {
      const socket = socketTo(LEADER);
      await socket.send(
        ApiVersions,
        { clientSoftwareName: "kgo", clientSoftwareVersion: "1" },
        1000,
        3,
      );
      return socket;
    };
    expect(await consumerAt(LEADER, await connect())(0)).toEqual({ sentTo: WEST });
    await until(5000);
    const metadata = await (await connect()).send(Metadata, { topics: [] });
    expect(metadata?.brokers.map(({ rack }) => rack)).toEqual(["east", "north", "east"]);
    const fetch = consumerAt(LEADER, await connect());
    expect([await fetch(0), await fetch(0)]).toEqual([{ sentTo: LEADER }, { offsets: [0] }]);
  }));
