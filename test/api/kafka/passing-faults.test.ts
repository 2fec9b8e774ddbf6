// Every handler, while the node is busy, starting, slow or deposed at each of its steps. The client
// must get a code that it retries, never a final one or a success that lacks something.

import { expect, test, vi } from "vitest";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { JoinGroup } from "../../../src/api/kafka/protocol/group-apis.ts";
import { Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import { type Fault, limitReached } from "../../../src/core/base/faults.ts";
import { Disconnected } from "./direct-client.ts";
import { CASES, startWorld } from "./handler-cases.ts";
import { errorsIn } from "./raw-client.ts";

const FAULTS: readonly Fault[] = [
  { code: "overloaded", what: "requests in flight", retryAfterMs: 50 },
  { code: "not-leader", leader: null, address: null },
  { code: "not-serving", state: "opening" },
  { code: "deadline-exceeded" },
];

/** The codes after which Kafka's Java client repeats a request. */
function retriedAfter(api: string): readonly number[] {
  const { requestTimedOut, notLeaderOrFollower } = ERROR;
  if (/^List(Groups|Transactions)$/.test(api)) return [ERROR.coordinatorLoadInProgress];
  if (/^(Produce|DeleteRecords)$/.test(api))
    return [notLeaderOrFollower, ERROR.notEnoughReplicas, requestTimedOut];
  if (/^(Fetch|ListOffsets|OffsetForLeaderEpoch|DescribeProducers|WriteTxnMarkers)$/.test(api))
    return [notLeaderOrFollower];
  if (/Topics|CreatePartitions|Configs/.test(api)) return [ERROR.notController, requestTimedOut];
  if (/Quorum|LogDirs|Leaders|Reassignments|Metadata|DescribeCluster|TopicPartitions/.test(api))
    return [];
  return [ERROR.coordinatorNotAvailable, ERROR.notCoordinator];
}

type World = Awaited<ReturnType<typeof startWorld>>;

/** The node refuses the requests for which `fails` is true. Returns how many it has refused. */
function refuse(
  world: World,
  fault: Fault,
  fails: (kind: string, nth: number) => boolean,
): () => number {
  const { inFlight } = world.service.node;
  vi.restoreAllMocks();
  const ask = inFlight.ask.bind(inFlight);
  let [nth, refused] = [0, 0];
  vi.spyOn(inFlight, "ask").mockImplementation((request, deadline, respond, count) => {
    if (!fails(request.kind, nth++)) return ask(request, deadline, respond, count);
    refused++;
    respond(fault);
  });
  return () => refused;
}

test.each(HANDLERS.map(({ api }) => api))("$name asks the client to retry", async (api) => {
  const { request, errorCode } = CASES[api.name] ?? expect.unreachable();
  const latest = { version: api.versions[1] };
  const reference = await startWorld();
  const usual = await reference.ask(api, request(reference), latest);
  let world = await startWorld();
  for (let step = 0, isReached = true; isReached; step++) {
    for (const fault of FAULTS) {
      const refused = refuse(world, fault, (_, nth) => nth >= step);
      const response = await world.ask(api, request(world), latest).catch((error) => {
        if (!(error instanceof Disconnected)) throw error;
      });
      isReached = refused() > 0;
      if (!isReached) break;
      if (response === undefined) continue;
      const errors = errorsIn(response).filter((code) => code !== errorCode);
      for (const code of errors)
        expect(retriedAfter(api.name), `${fault.code} at ${step}`).toContain(code);
      // These clients do not retry the error of a member or partition.
      if (/^(LeaveGroup|OffsetDelete)$/.test(api.name))
        expect(response).not.toMatchObject({ errorCode: 0 });
      if (errors.length > 0) continue;
      // Only the id of a topic is unknown if the fault comes after its creation.
      const withoutId = (value: unknown) => JSON.stringify(value).replace(/"topicId":"\w+"/, "");
      expect(withoutId(response), `${fault.code} at ${step}`).toBe(withoutId(usual));
      world = await startWorld();
    }
  }
});

test("a topic that could not be created yet is not reported as unknown", async () => {
  const world = await startWorld();
  refuse(world, FAULTS[0] as Fault, (kind) => kind === "append");
  expect(errorsIn(await world.ask(Metadata, { topics: [{ name: "new" }] }))).toEqual([
    ERROR.leaderNotAvailable,
  ]);
});

test("a batch is not refused by the default settings of a topic that this member lacks", async () => {
  const { ask } = await startWorld();
  const topicData = [{ name: "new", partitionData: [{ records: new Uint8Array(5000) }] }];
  expect(errorsIn(await ask(Produce, { acks: 1, topicData }))).toEqual([
    ERROR.unknownTopicOrPartition,
  ]);
});

test("a limit that waiting does not lift is final, whatever its text", async () => {
  const world = await startWorld();
  const fault = { ...limitReached("group-members"), what: "reworded" } as Fault;
  refuse(world, fault, (kind) => kind === "group-member");
  const response = await world.ask(JoinGroup, CASES["JoinGroup"]?.request(world) ?? {});
  expect(response.errorCode).toBe(ERROR.groupMaxSizeReached);
});
