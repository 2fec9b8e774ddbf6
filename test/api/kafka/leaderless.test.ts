// What a member without a leader answers in place of closing the connection.

import { expect, test } from "vitest";
import type { KafkaCall } from "../../../src/api/kafka/broker/handler.ts";
import { responseWithoutLeader } from "../../../src/api/kafka/broker/leaderless.ts";
import { StatusHistory } from "../../../src/api/kafka/broker/status-history.ts";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { FindCoordinator } from "../../../src/api/kafka/protocol/group-apis.ts";
import { errorsIn } from "./raw-client.ts";

const ORDERS = { topics: [{ name: "orders" }] };

/** A call at n1, `ms` after its leader n2 went down. */
function callAfter(ms: number, software = "kafka-python 3.0.13", clientId = "billing"): KafkaCall {
  const members = ["n1", "n2"].map((id) => ({ id, kafkaAddress: `${id}:9092` }));
  let status: object = { state: "serving", leader: "n2", members };
  let now = 0;
  const sources = { service: { status: () => status }, clock: { now: () => now } } as KafkaCall;
  const history = new StatusHistory(sources);
  history.update();
  status = { ...status, leader: null, members: members.slice(0, 1) };
  history.update();
  now = ms * 1000;
  return { ...sources, history, software, clientId };
}

test("a consumer of kafka-python gets errors that it retries, and keeps all brokers", () => {
  const found = responseWithoutLeader(FindCoordinator, { coordinatorKeys: ["g"] }, callAfter(0));
  expect(errorsIn(found)).toEqual([ERROR.coordinatorNotAvailable]);
  const topic = { name: "orders", errorCode: ERROR.leaderNotAvailable };
  expect(responseWithoutLeader(Metadata, ORDERS, callAfter(60_000))).toMatchObject({
    brokers: [{ host: "n1" }, { host: "n2" }],
    topics: [topic, topic],
  });
});

test.each([
  ["an ordinary election", ORDERS, callAfter(1000)],
  ["another library", ORDERS, callAfter(60_000, "apache-kafka-java 4.1")],
  ["a producer", ORDERS, callAfter(60_000, undefined, "kafka-python-producer-1")],
  ["an admin client", { topics: null, allowAutoTopicCreation: false }, callAfter(60_000)],
])("Metadata is handled as usual for %s", (_, request, call) => {
  expect(responseWithoutLeader(Metadata, request, call)).toBeNull();
});
