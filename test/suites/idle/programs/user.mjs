// A user's long-lived program: `node user.mjs KIND TOPIC ADDRESSES`, in the world's folder. A writer
// appends each line of its input, and then prints "did LINE". A reader prints "got VALUE" for each
// record. Neither catches an error, unless the manual tells users to.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const [kind, topic, list] = process.argv.slice(2);
const addresses = list.split(",");
const pem = (name) => readFileSync(`certs/${name}.pem`);
const pems = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };
const got = (value) => console.log(`got ${value}`);
/** For kafkajs. Jumps use up retries, and a new leader makes a forgotten producer retry for 45 s. */
const retry = { retries: 200, maxRetryTime: 1000 };
/** After a jump, the group may wait for a member that has given up. */
const SHORT_SESSION = { sessionTimeout: 6000, heartbeatInterval: 1000, maxWaitTimeInMs: 1000 };

async function connect(options = { profile: "profile.yaml" }) {
  return (await import("cairnlog/client")).connect(options);
}

async function kafka() {
  const { Kafka, logLevel } = await import("kafkajs");
  const sasl = { mechanism: "scram-sha-512", ...JSON.parse(process.argv[5]) };
  // Its default of a second is too short for a busy machine, and 30 s would only slow the test.
  const patience = { connectionTimeout: 10_000, requestTimeout: 10_000, retry };
  const ssl = { ca: pems.ca };
  return new Kafka({ brokers: addresses, ssl, sasl, logLevel: logLevel.NOTHING, ...patience });
}

/** kafkajs does not repeat its first calls if they meet an election. */
async function begin(calls) {
  for (; ; await sleep(100)) {
    try {
      return await calls();
    } catch (error) {
      if (!error.retriable) throw error;
    }
  }
}

/** A client of log.v1, as grpc-js generates it. */
async function stockClient() {
  const grpc = await import("@grpc/grpc-js");
  const { loadSync } = await import("@grpc/proto-loader");
  const { registerCairnResolver, resolverOptions } = await import("cairnlog/resolver");
  registerCairnResolver(grpc);
  const includeDirs = [`${import.meta.dirname}/../../../../proto`];
  const { Log } = grpc.loadPackageDefinition(loadSync("log/v1/log.proto", { includeDirs })).log.v1;
  const tls = grpc.credentials.createSsl(pems.ca, pems.key, pems.cert);
  const { UNAVAILABLE, FAILED_PRECONDITION } = grpc.status;
  return {
    client: new Log(`cairn:///${list}`, tls, resolverOptions(pems)),
    isRetried: ({ code }) => code === UNAVAILABLE || code === FAILED_PRECONDITION,
  };
}

/** Each resolves with the function that handles a line. */
const WRITERS = {
  async client() {
    const client = await connect();
    return (value) => client.topic(topic).append([{ value }]);
  },

  async password() {
    const { username: user, password } = JSON.parse(process.argv[5]);
    const client = await connect({ addresses, credentials: { ca: pems.ca, user, password } });
    return (value) => client.topic(topic).append([{ value }]);
  },

  /** Its first call after a rest is one that the client must not repeat. */
  async admin() {
    const client = await connect();
    await client.createTopic("scratch");
    return async (value) => {
      await client.deleteTopic("scratch");
      await client.createTopic("scratch");
      await client.topic(topic).append([{ value }]);
    };
  },

  /** Its connection to the leader never rests, but those to the followers do. */
  async busy() {
    const client = await connect();
    setInterval(() => client.topic(topic).checkTail(), 30_000);
    return (value) => client.topic(topic).append([{ value }]);
  },

  async transaction() {
    const client = await connect();
    return (value) => client.transaction((tx) => tx.topic(topic).append([{ value }]));
  },

  async resolver() {
    const { client, isRetried } = await stockClient();
    return async (value) => {
      const [request, deadline] = [{ record: { value: Buffer.from(value) } }, Date.now() + 30_000];
      for (; ; await sleep(100)) {
        const error = await new Promise((done) => client.produce(request, { deadline }, done));
        if (error === null) return;
        if (!isRetried(error)) throw error;
      }
    };
  },

  /** Keeps its connections for as long as the servers let it, and tries the members in turn. */
  async rest() {
    const agent = new Agent({ keepAlive: true, ...pems });
    return async (value) => {
      const body = JSON.stringify({ record: { value: btoa(value) } });
      for (let nth = 0; ; nth++, await sleep(100)) {
        const url = `https://${addresses[nth % addresses.length]}/topics/${topic}/records?format=base64`;
        const sent = request(url, { method: "POST", agent }).end(body);
        const [response] = await once(sent, "response").catch((error) => {
          if (sent.reusedSocket || error.code !== "ECONNRESET") throw error;
          return [null]; // The NAT has found the member's port closed.
        });
        const text = await response?.toArray();
        if (response?.statusCode === 200) return;
        if (![undefined, 421, 503].includes(response?.statusCode)) throw new Error(`${text}`);
      }
    };
  },

  async kafkajs() {
    const { Partitioners } = await import("kafkajs");
    const options = { idempotent: true, retry, createPartitioner: Partitioners.DefaultPartitioner };
    const producer = (await kafka()).producer(options);
    await begin(() => producer.connect());
    return (value) => producer.send({ topic, messages: [{ value }] });
  },

  /** A cluster of its own. The line "failover" stops its leader until the next append is done. */
  async embedded() {
    const { createNode, decodeBatch } = await import("cairnlog/node");
    const peers = Object.fromEntries(addresses.map((address, nth) => [`e${nth}`, address]));
    const open = async (name) => {
      const machine = {
        values: [],
        apply(_head, body) {
          for (const { value } of decodeBatch(body)) this.values.push(`${Buffer.from(value)}`);
        },
        snapshot: () => Buffer.from(JSON.stringify(machine.values)),
        restore: (bytes) => Object.assign(machine, { values: JSON.parse(Buffer.from(bytes)) }),
      };
      const node = await createNode({ name, dataDir: name, address: peers[name], peers, machine });
      return { name, node, machine };
    };
    let members = await Promise.all(Object.keys(peers).map(open));
    let stopped = null;
    return async (value) => {
      if (value === "failover") {
        for (; stopped === null; await sleep(50))
          for (const one of members) if ((await one.node.status()).role === "leader") stopped = one;
        members = members.filter((one) => one !== stopped);
        return stopped.node.stop();
      }
      await members[0].node.append([{ value }]);
      if (stopped !== null) members.push(await open(stopped.name));
      stopped = null;
      await Promise.all(members.map(({ node }) => node.linearizable()));
      console.log(`after ${value}: ${JSON.stringify(members.map((one) => one.machine.values))}`);
    };
  },
};

const READERS = {
  async follow() {
    const records = (await connect()).topic(topic).read({ follow: true });
    for await (const record of records) got(record.text());
  },

  async "resolver-stream"() {
    const { client, isRetried } = await stockClient();
    for (let offset = 0; ; await sleep(100)) {
      try {
        for await (const { record } of client.consumeStream({ offset })) {
          got(record.value);
          offset++;
        }
      } catch (error) {
        if (!isRetried(error)) throw error;
      }
    }
  },

  async worker() {
    await (await connect()).group(topic).work(topic, (record) => got(record.text()));
  },

  async "kafkajs-consumer"() {
    // As the manual says: it uses up all retries on a dead coordinator before it looks for another.
    const options = { groupId: topic, retry: { retries: 5 }, ...SHORT_SESSION };
    const consumer = (await kafka()).consumer(options);
    consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
      console.error(error);
      if (restart) return;
      // kafkajs gives up if one request to each broker fails, as when a jump times out all of them.
      // It also gives up if a jump times out a login.
      const isLoginLate = /SaslAuthenticate\(.*\) timed out/.test(error.message);
      if (error.cause?.name !== "KafkaJSGroupCoordinatorNotFound" && !isLoginLate) process.exit(1);
      void READERS["kafkajs-consumer"]();
    });
    await begin(() => consumer.connect());
    await begin(() => consumer.subscribe({ topic, fromBeginning: true }));
    await consumer.run({ eachMessage: async ({ message }) => got(message.value) });
  },
};

if (kind in READERS) await READERS[kind]();
else {
  const write = await WRITERS[kind]();
  for await (const line of createInterface(process.stdin)) {
    await write(line);
    console.log(`did ${line}`);
  }
}
