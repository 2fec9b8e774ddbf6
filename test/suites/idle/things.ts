// The long-lived things that users have: how each is opened, and how it is used and checked later.
// Each has a process and a topic of its own, because a busy neighbour would hide the faults of an idle one.

import path from "node:path";
import { expect } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { until } from "../../until.ts";
import { fetchTool } from "../deploy/tools.ts";
import { jsonLines, type Running } from "../e2e/program.ts";
import { BACKUP_EVERY_MS, BACKUPS, LOGIN, type World } from "./rig/world.ts";

export interface Occasion {
  /** The value of this use's record. */
  readonly value: string;
  /** The values of all uses, including this one. */
  readonly values: readonly string[];
  /** The leader has just been killed. */
  readonly isFailover: boolean;
}

export type Use = (occasion: Occasion) => Promise<void>;
type Open = (world: World, topic: string) => Promise<Use>;
type Start = (world: World, topic: string) => Running;

/** In real time. Kafka's clients take up to a minute to find a new leader. */
const PATIENCE_MS = 120_000;

const LIBRDKAFKA = fetchTool("kafka", "librdkafka");

/** By the name of its topic. Null if this machine lacks the program. */
export const THINGS: Readonly<Record<string, Open | null>> = {
  client: writer(user("client")),
  "client-with-password": writer(user("password")),
  "client-that-deletes": writer(user("admin")),
  "client-busy-with-the-leader": writer(user("busy")),
  transaction: writer(user("transaction")),
  "reader-that-follows": reader(user("follow")),
  worker: groupMember(user("worker")),
  "embedded-node": embeddedNode,
  resolver,
  console: webConsole,
  mirror,
  "produce-on-a-pipe": producePipe,
  rest: writer(user("rest", "rest")),
  "kafkajs-producer": writer(user("kafkajs", "broker")),
  "kafkajs-consumer": kafkajsConsumer,
  "librdkafka-producer": LIBRDKAFKA === null ? null : writer(librdkafka("producer")),
  "librdkafka-consumer": LIBRDKAFKA === null ? null : groupMember(librdkafka("consumer")),
  backups,
  offloading,
};

/** A program of user.mjs, which gets those addresses, or that port of each member. */
function user(kind: string, port: "address" | "broker" | "rest" | string[] = "address"): Start {
  return (world, topic) => {
    const addresses = Array.isArray(port) ? port : world.members.map((member) => member[port]);
    const program = path.join(import.meta.dirname, "programs", "user.mjs");
    const args = [program, kind, topic, addresses.join(","), JSON.stringify(LOGIN)];
    return world.start(process.execPath, args);
  };
}

function librdkafka(kind: "producer" | "consumer"): Start {
  return (world, topic) => {
    const settings = [
      `bootstrap.servers=${world.members.map(({ broker }) => broker).join(",")}`,
      "security.protocol=sasl_ssl",
      "ssl.ca.location=certs/ca.pem",
      "sasl.mechanism=SCRAM-SHA-512",
      `sasl.username=${LOGIN.username}`,
      `sasl.password=${LOGIN.password}`,
      // The defaults of a minute and of 10 s would only slow the test.
      "socket.timeout.ms=5000",
      "reconnect.backoff.max.ms=1000",
      ...(kind === "producer"
        ? ["enable.idempotence=true"]
        : [
            `group.id=${topic}`,
            "auto.offset.reset=earliest",
            "auto.commit.interval.ms=500",
            "session.timeout.ms=6000",
            "heartbeat.interval.ms=1000",
          ]),
    ];
    return world.start(`${LIBRDKAFKA}/run`, [kind, topic, ...settings]);
  };
}

/** Waits for a condition that a running program must bring about. */
async function thanksTo(program: Running, condition: () => boolean | Promise<boolean>) {
  const check = async () => {
    const { exitCode, signalCode } = program.child;
    if (exitCode !== null || signalCode !== null) throw new Error("the program has ended");
    return condition();
  };
  await until(check, PATIENCE_MS).catch((error: Error) => {
    throw new Error(
      `${error.message.split(":")[0]}. Its last output:\n${program.output.slice(-3000)}`,
    );
  });
}

async function tell(program: Running, line: string): Promise<void> {
  program.child.stdin?.write(`${line}\n`);
  await thanksTo(program, () => program.output.includes(`did ${line}\n`));
}

const append = (world: World, topic: string, value: string) =>
  world.withClient((client) => client.topic(topic).append([{ value }]));

async function valuesIn(client: CairnClient, topic: string): Promise<string[]> {
  const values = [];
  for await (const record of client.topic(topic).read()) values.push(record.text());
  return values;
}

async function expectValues(world: World, topic: string, values: readonly string[]) {
  expect(await world.withClient((client) => valuesIn(client, topic))).toEqual(values);
}

/** A program whose first try must store the record, once. */
function writer(start: Start): Open {
  return async (world, topic) => {
    const program = start(world, topic);
    return async ({ value, values }) => {
      await tell(program, value);
      await expectValues(world, topic, values);
    };
  };
}

async function producePipe(world: World, topic: string): Promise<Use> {
  const program = world.cairn(`produce --topic ${topic} --profile profile.yaml`);
  return async ({ value, values }) => {
    program.child.stdin?.write(`${value}\n`);
    await world.withClient((client) =>
      thanksTo(program, async () => (await valuesIn(client, topic)).includes(value)),
    );
    await expectValues(world, topic, values);
  };
}

const gotBy = ({ output }: Running): string[] => output.match(/(?<=^got ).*/gm) ?? [];

async function expectGot(program: Running, { value, values }: Occasion): Promise<void> {
  await thanksTo(program, () => gotBy(program).includes(value));
  expect(gotBy(program)).toEqual(values);
}

/** A program that must get each record once. */
function reader(start: Start): Open {
  return async (world, topic) => {
    const program = start(world, topic);
    return async (occasion) => {
      await append(world, topic, occasion.value);
      await expectGot(program, occasion);
    };
  };
}

/** A program that may get a record again until it has committed it, but not after a rest. */
function groupMember(start: Start): Open {
  return async (world, topic) => {
    const program = start(world, topic);
    let committed = 0;
    return async ({ value, values }) => {
      await append(world, topic, value);
      await world.withClient((client) =>
        thanksTo(program, async () => {
          const [offset] = await client.group(topic).committed(topic);
          return offset === values.length && gotBy(program).includes(value);
        }),
      );
      expect(new Set(gotBy(program).slice(committed))).toEqual(new Set([value]));
      committed = gotBy(program).length;
    };
  };
}

/** kafkajs repeats a failed commit only with its next batch, so a record may come again after a rest. */
async function kafkajsConsumer(world: World, topic: string): Promise<Use> {
  const program = user("kafkajs-consumer", "broker")(world, topic);
  return async ({ value, values }) => {
    await append(world, topic, value);
    await thanksTo(program, () => gotBy(program).includes(value));
    expect([...new Set(gotBy(program))]).toEqual(values);
  };
}

/** One program appends, and another has a stream open. log.v1 has only the topic `default`. */
async function resolver(world: World): Promise<Use> {
  const write = await writer(user("resolver"))(world, "default");
  const stream = user("resolver-stream")(world, "default");
  return (occasion) => write(occasion).then(() => expectGot(stream, occasion));
}

async function embeddedNode(world: World, topic: string): Promise<Use> {
  const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const program = user("embedded", addresses)(world, topic);
  return async ({ value, values, isFailover }) => {
    if (isFailover) program.child.stdin?.write("failover\n");
    await tell(program, value);
    expect(program.output).toContain(`after ${value}: ${JSON.stringify([values, values, values])}`);
  };
}

/** The page stays open, and keeps its token. */
async function webConsole(world: World, topic: string): Promise<Use> {
  const program = world.cairn("console --profile profile.yaml");
  const [, origin, token] = await program.says(/(http:\S+)\/#token=([\w-]+)/);
  const call = async (name: string, request: object) => {
    const headers = { authorization: `Bearer ${token}`, connection: "close" };
    const body = JSON.stringify(request);
    const reply = await fetch(`${origin}/api/${name}`, { method: "POST", headers, body });
    const text = await reply.text();
    expect(reply.status, text).toBe(200);
    return JSON.parse(text);
  };
  return async ({ value, values }) => {
    // The console waits only 8 s, which an election on a busy machine can take. Its page asks again.
    const describe = () => call("topic", { name: topic });
    await describe().catch(describe);
    await call("append", { topic, key: "", value, headers: {} });
    await expectValues(world, topic, values);
    expect((await call("records", { topic, from: "begin" })).records).toHaveLength(values.length);
    expect((await call("topics", { search: topic })).rows).toMatchObject([{ name: topic }]);
    expect((await call("cluster", {})).members).toHaveLength(3);
  };
}

async function mirror(world: World, topic: string): Promise<Use> {
  const [port = 0] = await findFreePorts(1);
  const address = await world.nat.forward(port);
  await world.run("certs node copy --host 127.0.0.1");
  const node = `--node-name copy --data-dir copy --rpc-port ${port} --peers copy=${address}`;
  await world.cairn(`agent ${node} --certs-dir certs`).says(/became-leader/);
  const program = world.cairn(
    `mirror --from-profile profile.yaml --to ${address} --to-certs-dir certs
      --topics ${topic} --follow`,
  );
  return async ({ value, values }) => {
    await append(world, topic, value);
    const target = connect({ addresses: [address], credentials: world.credentials() });
    try {
      const copied = () => valuesIn(target, topic).catch((): string[] => []);
      await thanksTo(program, async () => (await copied()).includes(value));
      expect(await copied()).toEqual(values);
    } finally {
      target.close();
    }
  };
}

/** The schedule went on until the end of the rest, and the newest backup has the earlier records. */
async function backups(world: World, topic: string): Promise<Use> {
  return async ({ value, values }) => {
    if (values.length > 1) {
      const newest = jsonLines(await world.run(`backup list ${BACKUPS} --json`)).at(-1);
      expect(world.nowMs() - Date.parse(newest.time)).toBeLessThan(2 * BACKUP_EVERY_MS);
      const [tried] = jsonLines(await world.run(`backup try ${BACKUPS} --json`));
      expect(tried.topics).toContainEqual(
        expect.objectContaining({ name: topic, records: values.length - 1 }),
      );
    }
    await append(world, topic, value);
  };
}

/** Each use adds enough for an object, waits until it has left the disks, and reads all objects. */
async function offloading(world: World, topic: string): Promise<Use> {
  const RECORDS = 12;
  const settings = { localRetentionMs: 1 };
  await world.withClient((client) => client.configureTopic(topic, { settings }));
  return ({ value, values }) =>
    world.withClient(async (client) => {
      const records = Array.from({ length: RECORDS }, () => ({ value: value.padEnd(100_000) }));
      await client.topic(topic).append(records);
      await until(async () => {
        const [partition] = (await client.describeTopic(topic)).partitions;
        return partition?.localStartOffset === values.length * RECORDS;
      }, PATIENCE_MS);
      const read = (await valuesIn(client, topic)).map((text) => text.trim());
      expect(read).toEqual(values.flatMap((each) => Array(RECORDS).fill(each)));
    });
}
