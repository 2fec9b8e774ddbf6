// Topic ids through restores, and removed brokers.

import { expect, test } from "vitest";
import {
  brokersFor,
  clusterOf,
  topicIdOf,
  topicsById,
} from "../../../src/api/kafka/broker/cluster.ts";
import type { KafkaCall } from "../../../src/api/kafka/broker/handler.ts";
import { StatusHistory } from "../../../src/api/kafka/broker/status-history.ts";
import { millis } from "../../../src/core/base/ids.ts";
import { type Founding, idAfter } from "../../../src/core/entries/founding.ts";
import type { NodeStatus } from "../../../src/core/ports/client-requests.ts";
import { loneService } from "../service/lone-service.ts";

test("a topic keeps its id through restores, and a later topic never gets that id", () => {
  const first = { id: "0123456789abcdef".repeat(2), at: 0, madeOf: null } as Founding;
  const restored = (former: Founding, digit: string) =>
    ({
      id: idAfter(former, digit.repeat(32)),
      at: former.at + 60_000,
      madeOf: former.id,
    }) as Founding;
  const idIn = (founding: Founding, createdAt = 5000) =>
    topicIdOf({ id: founding.id, founding }, { id: 7, createdAt });
  const second = restored(first, "a");
  expect([idIn(second), idIn(restored(second, "b"))]).toEqual([idIn(first), idIn(first)]);
  expect(idIn(second, 70_000)).not.toBe(idIn(first));
  // An upgrade changes no id in a cluster that an earlier build has restored.
  expect(idIn({ ...second, id: "c".repeat(32) })).toMatch(/^c{18}0+7$/);
});

test("a removed member stays a broker for 30 s, and only for librdkafka", () => {
  const statusOf = (membershipIndex: number, ...names: string[]) => {
    const members = names.map((id) => ({ id, isUp: true, kafkaAddress: `${id}:9092` }));
    return { membershipIndex, members } as unknown as NodeStatus;
  };
  let [status, now] = [statusOf(1, "n1", "n2"), 0];
  const history = new StatusHistory({
    service: { status: () => status },
    clock: { now: () => now },
  } as KafkaCall);
  const hostsFor = (software: string) =>
    brokersFor({ software, history } as KafkaCall, clusterOf(status)).map(({ host }) => host);
  history.update();
  status = statusOf(2, "n1");
  expect([hostsFor("librdkafka 2"), hostsFor("kgo 1")]).toEqual([["n1", "n2"], ["n1"]]);
  now = millis(30_000);
  expect(hostsFor("librdkafka 2")).toEqual(["n1"]);
});

test("a topic id from before the cluster got its identity still names its topic", async () => {
  const topic = { name: "default", id: 0, createdAt: 0 };
  const status = { clusterId: "a".repeat(32), founding: null, members: [], leader: null, term: 1 };
  const early = topicIdOf(clusterOf(status as never), topic);
  const call = { service: loneService().service } as KafkaCall;
  const find = async (isNamedLater: boolean) => {
    const founding = { id: "b".repeat(32), at: 5000, madeOf: null, isNamedLater };
    const cluster = clusterOf({ ...status, founding } as never);
    const known = { cluster, topics: new Map([["default", topic]]) } as never;
    return (await topicsById(call, known)).get(early);
  };
  expect([await find(true), await find(false)]).toEqual([topic, undefined]);
});
