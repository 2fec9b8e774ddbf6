// Which of Kafka's handlers the simulator calls, and the races that its callers have found.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { RULES } from "../../../sim/checks/kafka/kafka-responses.ts";
import { decodePlan, planOf } from "../../../sim/plan/plan.ts";
import type { KafkaSocket } from "../../../sim/programs/kafka/kafka-socket.ts";
import { ProgramHost, type SimProgram, sleep } from "../../../sim/programs/program-host.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";
import { WALL_AT_START_MS } from "../../../sim/world/sim-clock.ts";
import { World } from "../../../sim/world.ts";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { OffsetFetch } from "../../../src/api/kafka/protocol/group-apis.ts";
import { Fetch, InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api } from "../../../src/api/kafka/protocol/schema.ts";
import {
  AlterConfigs,
  CreateTopics,
  DeleteTopics,
} from "../../../src/api/kafka/protocol/topic-apis.ts";
import { EndTxn, TxnOffsetCommit } from "../../../src/api/kafka/protocol/transaction-apis.ts";
import type { Offset, WallMs } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Control } from "../../../src/core/entries/entry.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../src/core/entries/kafka-batch.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { errorsIn } from "../../api/kafka/raw-client.ts";
import { situation, trySeeds } from "../../seeds.ts";

const SCENARIO = new URL(
  "../../../scenarios/kafka/kafka-tools-ask-old-and-new-leaders.json",
  import.meta.url,
);

/**
 * The APIs without a rule in sim/checks/kafka, by reason. The programs kafka-operator and kafka-logins
 * call these, and check the responses themselves.
 */
const WITHOUT_RULE = {
  "the response does not depend on the state of the cluster": [
    ...["DescribeClientQuotas", "AlterClientQuotas"],
    ...["CreateDelegationToken", "RenewDelegationToken", "ExpireDelegationToken"],
    ...["DescribeDelegationToken", "ListConfigResources", "ListPartitionReassignments"],
    ...["AddRaftVoter", "RemoveRaftVoter", "UnregisterBroker", "UpdateFeatures"],
  ],
  "it only translates for the service, which sim/programs/rights.ts calls": [
    ...["DescribeAcls", "CreateAcls", "DeleteAcls"],
    ...["AlterUserScramCredentials", "DescribeUserScramCredentials"],
  ],
  "it changes nothing, and finds topics and the leader as Metadata does": [
    ...["ElectLeaders", "AlterPartitionReassignments", "AlterReplicaLogDirs"],
  ],
  "it shows an operator what one member knows, which no entry of the log decides": [
    ...["DescribeQuorum", "DescribeLogDirs"],
  ],
};

test("each handler has a simulated caller and a rule for its responses, or a reason", async () => {
  const called = new Map<Api, Set<number>>();
  const report = await runPlanAsync(decodePlan(readFileSync(SCENARIO, "utf8")), [
    {
      kafkaAnswered: (_, { api, version }) =>
        void called.set(api, (called.get(api) ?? new Set<number>()).add(version)),
    },
  ]);
  expect(report.violation).toBeNull();
  const namesOf = (apis: Iterable<Api>) => [...apis].map(({ name }) => name).sort();
  const uncalled = HANDLERS.map(({ api }) => api).filter((api) => !called.has(api));
  expect(namesOf(uncalled)).toEqual(Object.values(WITHOUT_RULE).flat().sort());
  expect(namesOf(RULES.keys())).toEqual(namesOf(called.keys()));
  const inOneVersion = [...called].filter(
    ([{ versions }, used]) => used.size === 1 && versions[1] - versions[0] > 2,
  );
  expect(namesOf(inOneVersion.map(([api]) => api))).toEqual([]);
}, 60_000);

const name = "orders";
const NEW_TOPIC = { topics: [{ name, numPartitions: 1, replicationFactor: -1 }] };

interface Story {
  /** What happens to the first leader. */
  readonly fault: object;
  /** Runs at the first leader, before its fault. */
  before?(socket: KafkaSocket): Promise<unknown>;
  /** Runs at its successor. */
  meanwhile(socket: KafkaSocket): Promise<unknown>;
  /** Runs at the first leader, just after its fault has begun. */
  ask(socket: KafkaSocket): Promise<unknown>;
}

/** The error codes with which a leader answers that does not know yet of its successor. */
async function errorsOfDeposed({ fault, before, meanwhile, ask }: Story): Promise<number[]> {
  let response: unknown = null;
  const program: SimProgram = async ({ context, stage, dialKafka, whenElected }) => {
    const leaders: string[] = [];
    whenElected(({ address }) => leaders.push(address));
    const dial = (nth: number) => dialKafka(leaders.at(nth) ?? "") as KafkaSocket;
    // No connection is reset from here on.
    context.isClosing = true;
    await sleep(1000);
    const old = dial(-1);
    await before?.(old);
    await sleep(2010 - stage.now / 1000);
    const asked = ask(old);
    await sleep(1200);
    await meanwhile(dial(-1));
    response = await asked;
    world.finish();
  };
  const host = new ProgramHost(new Map([["the program", program]]));
  const plan = planOf({
    format: 1,
    seed: "1",
    nodes: 3,
    operations: [],
    healAtMs: 9000,
    mishaps: [{ ...fault, atMs: 2000, forMs: 2500 }],
  });
  const world = new World(plan, [host]);
  await host.run(world);
  return errorsIn(response);
}

test("a leader that is cut off does not tell a producer that a topic is unknown", async () => {
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
  const body = encodeKafkaBody([record], 1000, {});
  const topicData = [{ name, partitionData: [{ records: [kafkaPrefix(body, 0, -1), body] }] }];
  const errors = await errorsOfDeposed({
    fault: { kind: "partition", side: ["leader"] },
    meanwhile: (socket) => socket.send(CreateTopics, NEW_TOPIC),
    ask: (socket) => socket.send(Produce, { acks: -1, topicData }, 5000),
  });
  expect(errors).toEqual([ERROR.notLeaderOrFollower]);
});

test("a leader that is cut off does not tell a producer that its sequence is wrong", async () => {
  const record = { offsetDelta: 0, timestampDelta: 0, key: null, value: null, headers: [] };
  const produce = (socket: KafkaSocket, sequence: number) => {
    const body = encodeKafkaBody([record], 1000, { producerId: 7, epoch: 0, sequence });
    const topicData = [{ name, partitionData: [{ records: [kafkaPrefix(body, 0, -1), body] }] }];
    return socket.send(Produce, { acks: -1, topicData }, 5000);
  };
  const errors = await errorsOfDeposed({
    fault: { kind: "partition", side: ["leader"] },
    before: (socket) => socket.send(CreateTopics, NEW_TOPIC).then(() => produce(socket, 0)),
    meanwhile: (socket) => produce(socket, 1),
    ask: (socket) => produce(socket, 2),
  });
  expect(errors).toEqual([ERROR.notLeaderOrFollower]);
});

test("a deposed leader does not tell a consumer that a topic is gone, when it is back", async () => {
  const request = { maxWaitMs: 2000, minBytes: 1, topics: [{ topic: name, partitions: [{}] }] };
  const errors = await errorsOfDeposed({
    fault: { kind: "pause", node: "leader" },
    before: (socket) => socket.send(CreateTopics, NEW_TOPIC),
    async meanwhile(socket) {
      await socket.send(DeleteTopics, { topics: [{ name }] });
      await socket.send(CreateTopics, NEW_TOPIC);
    },
    ask: (socket) => socket.send(Fetch, request, 5000),
  });
  expect(errors).toEqual([ERROR.notLeaderOrFollower]);
});

test("a new leader neither uses a deleted topic for a transaction's offset, nor denies committed records", () =>
  trySeeds("1", async (seed) => {
    let stored: number | undefined;
    let trimmed: unknown;
    const program: SimProgram = async ({ context, stage, dialKafka, whenElected }) => {
      const elected = () =>
        new Promise<string>((resolve) => whenElected(({ address }) => resolve(address)));
      const dial = (address: string) => dialKafka(address) as KafkaSocket;
      context.isClosing = true;
      const old = await elected();
      await sleep(500);
      await dial(old).send(CreateTopics, NEW_TOPIC);
      const id = { transactionalId: "copier", groupId: "copiers", transactionTimeoutMs: 60_000 };
      const by = { ...id, ...(await dial(old).send(InitProducerId, id)) };
      // The followers get these entries and a record, but never learn from this leader that they are committed.
      await sleep(2001 - stage.now / 1000);
      const ask = (address: string, control: Control | null) =>
        new Promise((resolve) => {
          const wall = WALL_AT_START_MS as WallMs;
          const record = { value: Uint8Array.of(1) };
          const draft = control === null ? draftOf([record], wall) : controlDraft(control, wall);
          context.path.ask(
            context.target(context.computers.findIndex((each) => each.address === address)),
            (requestId) => ({ kind: "append", requestId, draft, expectedEndOffset: null }),
            (reply) => resolve(reply?.answer),
          );
        });
      void ask(old, null);
      void ask(old, { kind: "topic", change: { kind: "delete", name } });
      await sleep(10);
      void ask(old, {
        kind: "topic",
        change: { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS },
      });
      const successor = await elected();
      const next = dial(successor);
      const trim = ask(successor, { kind: "trim", startOffset: 1 as Offset });
      const topics = [{ name, partitions: [{ committedOffset: 66 }], partitionIndexes: [0] }];
      await next.send(TxnOffsetCommit, { ...by, topics }, 1000, 5);
      await next.send(EndTxn, { ...by, committed: true }, 1000, 5);
      const fetched = await next.send(OffsetFetch, { ...by, topics }, 1000, 7);
      trimmed = await trim;
      stored = fetched?.topics[0]?.partitions[0]?.committedOffset;
      world.finish();
    };
    const host = new ProgramHost(new Map([["the program", program]]));
    const rule = { kind: "rule", forMs: 3000 } as const;
    const plan = planOf({
      format: 1,
      seed,
      nodes: 3,
      healAtMs: 9000,
      operations: [],
      mishaps: [
        { ...rule, atMs: 2000, message: "append-reply", verdict: "deliver-after", afterMs: 60 },
        { kind: "one-way", atMs: 2040, from: ["leader"], to: [0, 1, 2], forMs: 3000 },
      ],
    });
    const world = new World(plan, [host]);
    expect(await host.run(world)).toEqual({ kind: "pass" });
    expect(stored).toBe(66);
    // The trim succeeds if it arrives after the new leader's first commit.
    situation(() => expect(trimmed).toMatchObject({ kind: "fault" }));
    expect(trimmed).toMatchObject({ fault: { code: "overloaded" } });
  }));

test("a leader that is cut off does not refuse a batch by a limit that was raised", async () => {
  const value = new Uint8Array(70_000);
  const body = encodeKafkaBody(
    [{ offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] }],
    1000,
    {},
  );
  const topicData = [{ name, partitionData: [{ records: [kafkaPrefix(body, 0, -1), body] }] }];
  const configs = [{ name: "max.message.bytes", value: "100000" }];
  const errors = await errorsOfDeposed({
    fault: { kind: "partition", side: ["leader"] },
    before: (socket) => socket.send(CreateTopics, NEW_TOPIC),
    meanwhile: (socket) =>
      socket.send(AlterConfigs, { resources: [{ resourceType: 2, resourceName: name, configs }] }),
    ask: (socket) => socket.send(Produce, { acks: -1, topicData }, 5000),
  });
  expect(errors).toEqual([ERROR.notLeaderOrFollower]);
});
