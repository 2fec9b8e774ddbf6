// Topics through the service, with a node in memory: partitions by key, rights for single topics,
// and clear errors.

import { beforeEach, expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import type {
  AppendRpcRequest,
  ReadRpcRequest,
  TopicTarget,
} from "../../../src/api/proto/rpc-messages.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import type { Instant, NodeId, WallMs } from "../../../src/core/base/ids.ts";
import { partitionOfKey } from "../../../src/core/base/partitioner.ts";
import { MemoryCluster, MemoryNode } from "./memory-node.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

const RIGHTS = new Set([
  "root * produce",
  "root * consume",
  "root * admin",
  "billing * describe",
  "billing topic/orders consume",
]);
/** As Casbin does it: a rule for `*` is one for every object. */
const authorizer = {
  allows: (subject: string, object: string, action: string) =>
    RIGHTS.has(`${subject} ${object} ${action}`) || RIGHTS.has(`${subject} * ${action}`),
};
const root = new Caller("root");
const billing = new Caller("billing");

let service: LogService;
let cluster: MemoryCluster;

beforeEach(async () => {
  const clock = { now: () => 0 as Instant, wall: () => 1000 as WallMs };
  const telemetry = { notice: () => undefined };
  const ports = { authorizer, clock, packing: REAL_PACKING, telemetry };
  service = new LogService(SERVICE_OPTIONS, ports);
  cluster = new MemoryCluster();
  cluster.members.push({ id: "n1" as NodeId, address: "127.0.0.1:8400" });
  cluster.leader = "n1" as NodeId;
  service.attach(new MemoryNode(cluster, "n1", service));
  for (const name of ["orders", "users"]) {
    expect(await create(name, 3)).toMatchObject({ kind: "done" });
  }
});

const create = (name: string, partitions: number, settings = {}) =>
  service.topics.create(root, { name, partitions, settings });

function append(topic: TopicTarget, keys: (string | null)[], caller = root) {
  const records = keys.map((key) => {
    return { value: encodeUtf8("v"), ...(key === null ? {} : { key: encodeUtf8(key) }) };
  });
  const rest = { gzip: null, producerId: 0, epoch: 0, sequence: 0 };
  const conditions = { expectedEndOffset: null, fencingToken: null };
  const request: AppendRpcRequest = { records, topic, ...rest, ...conditions };
  return service.appends.append(caller, request);
}

function read(topic: TopicTarget, caller = root) {
  const request: ReadRpcRequest = {
    from: { kind: "earliest" },
    topic,
    bytesMax: 0,
    maxWaitMs: 0,
    consistency: "local",
    endOffset: null,
  };
  return service.read(caller, request);
}

test("records with one key go where Kafka's producers send them", async () => {
  for (const key of ["a", "b", "c", "d"]) await append({ name: "orders", partition: null }, [key]);
  for (const partition of [0, 1, 2]) {
    const expected = ["a", "b", "c", "d"].filter((key) => {
      return partitionOfKey(encodeUtf8(key), 3) === partition;
    });
    const found = await read({ name: "orders", partition });
    expect(found).toMatchObject({ endOffset: expected.length, startOffset: 0 });
  }
});

test("records without keys go to the partitions in turn", async () => {
  const answers = [];
  for (let turn = 0; turn < 3; turn++) {
    answers.push(await append({ name: "orders", partition: null }, [null]));
  }
  expect(answers).toMatchObject([{ offset: 0 }, { offset: 0 }, { offset: 0 }]);
});

test("records with different keys need a partition", async () => {
  const mixed = await append({ name: "orders", partition: null }, ["a", "b"]);
  expect(mixed).toMatchObject({ code: "malformed" });
  const placed = await append({ name: "orders", partition: 1 }, ["a", "b"]);
  expect(placed).toMatchObject({ kind: "appended", offset: 0 });
});

test("every mistake has a code of its own", async () => {
  const codes = [
    await create("orders", 1),
    await create("ORDERS", 1),
    await create("a b", 1),
    await create("more", 5000),
    await create("odd", 1, { retentionMs: -2 }),
    await append({ name: "nothing", partition: 0 }, [null]),
    await append({ name: "orders", partition: 3 }, [null]),
    await append({ name: "default", partition: 1 }, [null]),
    await read({ name: "nothing", partition: null }),
    await service.topics.configure(root, { name: "orders", partitions: 2, settings: {} }),
    await service.topics.delete(root, "default"),
  ].map((answer) => (isFault(answer) ? answer.code : answer.kind));
  expect(codes).toEqual([
    "topic-exists",
    "topic-exists",
    "invalid-topic",
    "too-many-partitions",
    "malformed",
    "unknown-topic",
    "unknown-partition",
    "unknown-partition",
    "unknown-topic",
    "malformed",
    "invalid-topic",
  ]);
});

test("a topic's own limit counts for its records", async () => {
  await create("small", 1, { recordBytesMax: 2 });
  const key = "a long key";
  expect(await append({ name: "small", partition: 0 }, [null])).toMatchObject({ offset: 0 });
  expect(await append({ name: "small", partition: 0 }, [key])).toMatchObject({
    code: "record-too-large",
    bytesMax: 2,
  });
});

test("a client sees and uses only the topics that it has a right for", async () => {
  const all = await service.topics.list(root, { name: "", consistency: "local" });
  const some = await service.topics.list(billing, { name: "", consistency: "local" });
  const names = (answer: typeof all) =>
    !isFault(answer) ? answer.topics.map(({ name }) => name) : answer.code;
  expect([names(all), names(some)]).toEqual([
    ["default", "orders", "users"],
    ["default", "orders"],
  ]);
  expect(await read({ name: "orders", partition: 0 }, billing)).toMatchObject({ kind: "batches" });
  for (const answer of [
    await read({ name: "users", partition: 0 }, billing),
    await read({ name: "default", partition: 0 }, billing),
    await append({ name: "orders", partition: 0 }, [null], billing),
    await service.topics.delete(billing, "orders"),
  ]) {
    expect(answer).toMatchObject({ code: "permission-denied" });
  }
});
