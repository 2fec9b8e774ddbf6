// `npm run bench -- counts`: what one small request costs a node, for each interface. Requests come one at
// a time. The bytes fall while V8 optimizes the code.
// test/suites/deep/request-counts.test.ts holds the results.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { Fetch, Produce } from "../../src/api/kafka/protocol/record-apis.ts";
import { BrokerConnection } from "../../src/cli/kafka-tools/connection.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../src/core/entries/kafka-batch.ts";
import { type Row, row } from "../row.ts";
import type { WorkCounts } from "./counters.ts";

const TOPIC = "counted";
const VALUE = Buffer.alloc(100, "x");
const PROGRAM = new URL(`counted-node${path.extname(import.meta.filename)}`, import.meta.url);
const UNITS: Readonly<Record<keyof WorkCounts, string>> = {
  bytes: "bytes",
  promises: "promises",
  turns: "turns",
  ticks: "ticks",
  clockReads: "clock reads",
};

const NAMES = Object.keys(UNITS) as (keyof WorkCounts)[];
const GROUP_REQUESTS = 50;

interface CountedNode {
  readonly name: string;
  readonly child: ChildProcess;
  readonly kafkaPort: number;
  readonly restPort: number;
}

export async function runCountsBench(quick: boolean): Promise<Row[]> {
  return [...(await countRequests(quick ? 1000 : 20_000))].flatMap(([what, counts]) =>
    NAMES.map((name) => row("counts", `${what}: ${UNITS[name]}`, counts[name], UNITS[name])),
  );
}

/** The counts of each kind of request, which is made that many times. */
export async function countRequests(times: number): Promise<Map<string, WorkCounts>> {
  const results = new Map<string, WorkCounts>();
  await withCluster(1, async ([node], client) => {
    const { kafkaPort: port, restPort } = node as CountedNode;
    const broker = await BrokerConnection.open({ host: "127.0.0.1", port });
    const requests = { ...kafkaRequests(broker), ...ownRequests(client, restPort) };
    for (const [what, request] of Object.entries(requests))
      results.set(what, await count(node as CountedNode, request, times));
    broker.close();
  });
  await withCluster(3, async (nodes, client) => {
    const { "gRPC append": append } = ownRequests(client, 0);
    await append();
    const leader = (await client.servers()).find(({ isLeader }) => isLeader)?.id;
    for (const role of ["leader", "follower"]) {
      const node = nodes.find(({ name }) => (name === leader) === (role === "leader"));
      results.set(`gRPC append, ${role} of three`, await count(node as CountedNode, append, times));
    }
  });
  return results;
}

function kafkaRequests(broker: BrokerConnection) {
  const body = encodeKafkaBody(
    [{ value: VALUE, key: null, headers: [], offsetDelta: 0, timestampDelta: 0 }],
    Date.now(),
  );
  const records = concat([kafkaPrefix(body, 0, -1), body]);
  // The newest versions name topics by their ids.
  broker.served = broker.served.map((api) => ({
    ...api,
    maxVersion: Math.min(api.maxVersion, 12),
  }));
  return {
    async "Kafka append"() {
      const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records }] }];
      const { responses } = await broker.ask(Produce, { acks: -1, timeoutMs: 30_000, topicData });
      if (responses[0]?.partitionResponses[0]?.errorCode !== 0)
        throw new Error("Produce has failed");
    },
    async "Kafka read"() {
      const topics = [{ topic: TOPIC, partitions: [{ fetchOffset: 0, partitionMaxBytes: 1 }] }];
      const { responses } = await broker.ask(Fetch, { minBytes: 1, maxWaitMs: 0, topics });
      if (!responses[0]?.partitions[0]?.records?.length) throw new Error("Fetch has failed");
    },
  };
}

function ownRequests(client: CairnClient, restPort: number) {
  const topic = client.topic(TOPIC);
  const rest = async (route: string, options?: RequestInit): Promise<void> => {
    const response = await fetch(`http://127.0.0.1:${restPort}/topics/${TOPIC}/${route}`, options);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  };
  return {
    "gRPC append": () => topic.append([{ value: VALUE }]),
    "gRPC read": () => Array.fromAsync(topic.read({ partition: 0, from: 0, limit: 1 })),
    "REST append": () => rest("values", { method: "POST", body: VALUE }),
    "REST read": () => rest("records/0"),
  };
}

/** The least of each count among groups of requests. That leaves out timers, compiling and other rare work. */
async function count(
  { child }: CountedNode,
  request: () => Promise<unknown>,
  times: number,
): Promise<WorkCounts> {
  const read = async (): Promise<WorkCounts> => {
    child.send("count");
    return (await once(child, "message"))[0];
  };
  const least = Object.fromEntries(NAMES.map((name) => [name, Infinity])) as Record<
    keyof WorkCounts,
    number
  >;
  for (let [done, before] = [0, await read()]; done < times; done += GROUP_REQUESTS) {
    for (let left = GROUP_REQUESTS; left > 0; left--) await request();
    const after = await read();
    for (const name of NAMES)
      least[name] = Math.min(least[name], (after[name] - before[name]) / GROUP_REQUESTS);
    before = after;
  }
  return least;
}

async function withCluster(
  size: number,
  work: (nodes: CountedNode[], client: CairnClient) => Promise<void>,
): Promise<void> {
  using folder = mkdtempDisposableSync(path.join(tmpdir(), "cairn-bench-"));
  const ports = await findFreePorts(3 * size);
  const addresses = ports.splice(0, size).map((port) => `127.0.0.1:${port}`);
  const peers = Object.fromEntries(addresses.map((address, nth) => [`n${nth}`, address]));
  const nodes = Object.keys(peers).map((name): CountedNode => {
    const [kafkaPort = 0, restPort = 0] = ports.splice(0, 2);
    const listeners = {
      "kafka-addr": `127.0.0.1:${kafkaPort}`,
      "rest-addr": `127.0.0.1:${restPort}`,
    };
    const own = { "node-name": name, "data-dir": path.join(folder.path, name), peers };
    // Heartbeats are rare with this timeout, so a slow machine does not add many to a request.
    const settings = { ...own, ...listeners, "kafka-plaintext": true, "election-timeout-ms": 5000 };
    return {
      name,
      kafkaPort,
      restPort,
      child: fork(PROGRAM, [JSON.stringify(settings)], { execArgv: [] }),
    };
  });
  const ends = nodes.map(({ child }) => once(child, "exit"));
  const client = connect({ addresses });
  try {
    const started = Promise.all(nodes.map(({ child }) => once(child, "message")));
    await Promise.race([
      started,
      ...ends.map((end) => end.then(() => Promise.reject(new Error("a node has ended")))),
    ]);
    await client.createTopic(TOPIC, { partitions: 1 });
    await work(nodes, client);
  } finally {
    client.destroy();
    for (const { child } of nodes) child.kill("SIGKILL");
    await Promise.all(ends);
  }
}
