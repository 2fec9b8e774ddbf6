// A record is the same whichever way it came in, was copied, and goes out. kafkajs is Kafka's side.

import { once } from "node:events";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../../src/client/client.ts";
import { TestCertificates } from "../../../api/service/test-certificates.ts";
import { until } from "../../../until.ts";
import { fetchTool } from "../../deploy/tools.ts";
import { cairn, jsonLines, start, useFolder, useProgram } from "../../e2e/program.ts";

type Bytes = Buffer | null;
type Agent = Awaited<ReturnType<typeof startAgent>>;

interface Sample {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly headers: readonly { readonly name: string; readonly value: Bytes }[];
  readonly createdMs: number;
}

/** A record or a header, as the library, REST or the command has it. */
interface Shown {
  readonly value?: string | Uint8Array;
  readonly base64?: string;
  readonly isNull?: boolean;
  readonly key?: string | Uint8Array;
  readonly keyBase64?: string;
  readonly headers?: readonly (Shown & { readonly name: string })[];
  readonly timestampMs?: number;
  readonly time?: string;
}

const BYTES = [null, Buffer.of(), Buffer.from("größe\n".repeat(50)), Buffer.of(0, 0xff, 0x80)];
const TIMES = [Date.now() + 60_000, 1, 1_500_000_000_123];
/** Each kind of key with each kind of value. A header's name may repeat. */
const SAMPLES: Sample[] = BYTES.flatMap((key) => BYTES.map((value) => ({ key, value }))).map(
  (record, nth) => ({
    ...record,
    headers: BYTES.toReversed()
      .slice(0, nth % 5)
      .map((value, at) => ({ name: at < 2 ? "twice" : `ü${at}`, value })),
    createdMs: TIMES[nth % TIMES.length] ?? 0,
  }),
);
const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];
/** kafkajs reads a header whose value is null, but cannot write one. */
const KAFKA_SAMPLES = SAMPLES.map((each) => ({
  ...each,
  headers: each.headers.filter(({ value }) => value !== null),
}));
/** Once for each codec, twice from the library, and once from REST. */
const ALL = [...CODECS.map(() => KAFKA_SAMPLES), SAMPLES, SAMPLES, SAMPLES].flat();

const kafkajs = fetchTool("kafka", "kafkajs");
const cwd = useFolder();
const clients: CairnClient[] = [];
const certificates = await TestCertificates.create();
await certificates.server();
const credentials = await certificates.client("root");
const certs = `certs-dir ${certificates.directory}`;
useProgram();
afterAll(() => {
  for (const client of clients) client.close();
  certificates.remove();
});

async function startAgent(flags: string) {
  const ports = await findFreePorts(3);
  const [address = "", broker, rest] = ports.map((port) => `127.0.0.1:${port}`);
  const words = `agent --node-name server --${certs} --rpc-port ${ports[0]} --kafka-addr ${broker} --rest-addr ${rest} ${flags}`;
  await start(words.split(" "), { cwd }).says(/became-leader/);
  const { Kafka } = await import(`${kafkajs}/codecs.mjs`);
  const client = connect({ addresses: [address], credentials });
  const gzipClient = connect({ addresses: [address], credentials, compression: "gzip" });
  clients.push(client, gzipClient);
  return {
    address,
    rest,
    client,
    gzipClient,
    flags: `--addr ${address} --${certs}`,
    kafka: new Kafka({
      brokers: [broker],
      ssl: credentials,
      logLevel: 0,
      connectionTimeout: 30_000,
    }),
  };
}

async function command(words: string, input = ""): Promise<string> {
  const { code, stdout, stderr } = await cairn(words.split(" "), { cwd, input });
  expect(code, stderr).toBe(0);
  return stdout;
}

async function https(url: string, body?: string): Promise<string> {
  const sent = request(`https://${url}`, { ...credentials, method: body ? "POST" : "GET" });
  const [response] = await once(sent.end(body), "response");
  const content = await text(response);
  expect(response.statusCode, content).toBe(200);
  return content;
}

async function writeEveryWay(
  { kafka, client, gzipClient, rest }: Agent,
  topic: string,
): Promise<void> {
  const producer = kafka.producer();
  await producer.connect();
  const messages = KAFKA_SAMPLES.map(({ key, value, headers: list, createdMs }) => {
    const headers: Record<string, Bytes[]> = {};
    for (const { name, value } of list) headers[name] = [...(headers[name] ?? []), value];
    return { key, value, headers, timestamp: createdMs };
  });
  for (const compression of CODECS.keys()) await producer.send({ topic, compression, messages });
  await producer.disconnect();

  const records = SAMPLES.map(({ key, ...record }) => ({ ...record, ...(key && { key }) }));
  await client.topic(topic).append(records);
  await gzipClient.topic(topic).append(records);

  const json = (value: Bytes) => ({
    value: value?.toString("base64") ?? "",
    isNull: value === null,
  });
  for (const { key, value, headers, createdMs } of SAMPLES) {
    const record = {
      ...json(value),
      key: key?.toString("base64"),
      createdMs,
      headers: headers.map(({ name, value }) => ({ name, ...json(value) })),
    };
    await https(`${rest}/topics/${topic}/records?format=base64`, JSON.stringify({ record }));
  }
}

async function readWithKafka({ kafka }: Agent, topic: string): Promise<Sample[]> {
  type Message = Pick<Sample, "key" | "value"> & {
    timestamp: string;
    headers: Record<string, Bytes | Bytes[]>;
  };
  const consumer = kafka.consumer({ groupId: crypto.randomUUID(), maxWaitTimeInMs: 50 });
  onTestFinished(() => consumer.disconnect());
  const messages: Message[] = [];
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: ({ message }: { message: Message }) => messages.push(message),
  });
  await until(() => messages.length >= ALL.length);
  return messages.map(({ key, value, timestamp, headers }) => ({
    key,
    value,
    createdMs: Number(timestamp),
    headers: Object.entries(headers).flatMap(([name, values]) =>
      [values].flat().map((value) => ({ name, value })),
    ),
  }));
}

function samplesOf(records: readonly Shown[], encoding: BufferEncoding = "utf8"): Sample[] {
  const bytes = (given?: string | Uint8Array, base64?: string): Bytes => {
    if (given === undefined) return base64 === undefined ? null : Buffer.from(base64, "base64");
    return typeof given === "string" ? Buffer.from(given, encoding) : Buffer.from(given);
  };
  const valueIn = ({ isNull, value, base64 }: Shown) => (isNull ? null : bytes(value, base64));
  return records.map((record) => ({
    key: bytes(record.key, record.keyBase64),
    value: valueIn(record),
    headers: (record.headers ?? []).map((header) => ({
      name: header.name,
      value: valueIn(header),
    })),
    createdMs: record.timestampMs ?? Date.parse(record.time ?? ""),
  }));
}

describe.skipIf(kafkajs === null)("records of every writer and codec", () => {
  const TOPICS = ["orders", "default"];
  let agent: Agent;
  const consume = (topic: string) => command(`consume --json -t ${topic} ${agent.flags}`);

  beforeAll(async () => {
    agent = await startAgent("--bootstrap --data-dir source");
    await agent.client.createTopic("orders");
    for (const topic of TOPICS) await writeEveryWay(agent, topic);
  });

  test.each(TOPICS)("are the same for every reader of %s", async (topic) => {
    expect(await readWithKafka(agent, topic)).toEqual(ALL);
    const records = [];
    for await (const record of agent.client.topic(topic).read({ from: 0 })) records.push(record);
    expect(samplesOf(records)).toEqual(ALL);
    expect(samplesOf(jsonLines(await consume(topic)))).toEqual(ALL);
    const lines = await https(`${agent.rest}/topics/${topic}/records?from=0`);
    expect(samplesOf(jsonLines(lines), "base64")).toEqual(ALL);
  });

  test("pass through consume --json and produce --from-json", async () => {
    await agent.client.createTopic("piped");
    await command(`produce --from-json -t piped ${agent.flags}`, await consume("orders"));
    expect(await readWithKafka(agent, "piped")).toEqual(ALL);
  });

  test("pass through the mirror", async () => {
    const target = await startAgent("--bootstrap --data-dir target");
    await command(
      `mirror --from ${agent.address} --to ${target.address} --from-${certs} --to-${certs} --topics ${TOPICS}`,
    );
    for (const topic of TOPICS) expect(await readWithKafka(target, topic)).toEqual(ALL);
  });

  test("pass through a backup", async () => {
    await command(`backup --to backup ${agent.flags}`);
    const { to } = JSON.parse(await command("restore backup restored --json"));
    const restored = await startAgent(`--data-dir restored --cluster-id ${to.clusterId}`);
    for (const topic of TOPICS) expect(await readWithKafka(restored, topic)).toEqual(ALL);
  });
});
