// Appends and transactions of Cairn's client, of kafkajs, and of an embedded node.

import { CompressionTypes } from "kafkajs";
import { freeAddresses } from "../kafka/brokers.ts";
import { type Bed, type ClientOptions, perCall, perRecord, type Use, type Uses } from "./bed.ts";
import { type Cost, type Load, measure } from "./costs.ts";
import { ORDER } from "./orders.ts";

interface Shape {
  /** Keys and headers, in 12 partitions. */
  readonly isFull?: boolean;
  /** This many calls at once have one record each. Default: one batch at a time. */
  readonly singles?: number;
}

const TRANSACTION_RECORDS = 10;

function planLoad(
  bed: Bed,
  { singles }: Shape,
  share = 1 / 2,
): Load & { readonly records: number } {
  if (singles === 1) return { calls: bed.scaled(3000), records: 1 };
  const records = singles === undefined ? bed.batch : 1;
  return { calls: (share * bed.count) / records, records, atOnce: singles ?? 1 };
}

function appending(shape: Shape, options: ClientOptions = {}, hasKeys = false): Use["measure"] {
  return async (bed) => {
    const [agent, load] = [await bed.agent(), planLoad(bed, shape)];
    const name = await bed.createTopic({ partitions: shape.isFull ? 12 : 1 });
    const topic = agent.connect(options).topic(name);
    return measure([agent], load, (nth) => {
      const records = bed.messages(load.records, nth, shape.isFull);
      return hasKeys
        ? topic.append(records, { idempotencyKey: `order-${nth}` })
        : topic.append(records);
    });
  };
}

function appendingObjects(isByHand: boolean): Use["measure"] {
  return async (bed) => {
    const [agent, name] = [await bed.agent(), await bed.createTopic()];
    const typed = agent.client.topic(name, { codec: "json", schema: ORDER });
    const records = bed.messages(bed.batch, 0).map(({ value }) => ({ value: JSON.parse(value) }));
    const encode = () =>
      records.map(({ value }) => ({ value: JSON.stringify(ORDER.parse(value)) }));
    return measure([agent], planLoad(bed, {}), () =>
      isByHand ? agent.client.topic(name).append(encode()) : typed.append(records),
    );
  };
}

function sending(shape: Shape, compression = CompressionTypes.None): Use["measure"] {
  return async (bed) => {
    const [producer, topic] = [await bed.producer(await bed.kafka()), await bed.createTopic()];
    const load = planLoad(bed, shape, 1 / 4);
    return measure([await bed.agent()], load, (nth) =>
      producer.send({ topic, compression, messages: bed.messages(load.records, nth) }),
    );
  };
}

async function transactWithKafkajs(bed: Bed): Promise<Cost> {
  const options = { transactionalId: bed.newName(), idempotent: true, maxInFlightRequests: 1 };
  const [producer, topic] = [
    await bed.producer(await bed.kafka(), options),
    await bed.createTopic(),
  ];
  return measure([await bed.agent()], { calls: bed.scaled(600) }, async (nth) => {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: bed.messages(TRANSACTION_RECORDS, nth) });
    await transaction.commit();
  });
}

function embedding(shape: Shape): Use["measure"] {
  return async (bed) => {
    const [{ createNode, decodeBatch }, [address = ""]] = [
      await bed.load("node"),
      await freeAddresses(1),
    ];
    const machine = {
      apply: (_: unknown, body: Parameters<typeof decodeBatch>[0]) => void decodeBatch(body),
      snapshot: () => Uint8Array.of(0),
      restore: () => undefined,
    };
    const member = { name: "n1", dataDir: bed.newPath(), address, peers: { n1: address } };
    const [node, load] = [await createNode({ ...member, machine }), planLoad(bed, shape)];
    const append = (nth: number) => node.append(bed.messages(load.records, nth));
    return measure([], load, append).finally(() => node.stop());
  };
}

export const APPEND_USES: Uses = {
  "kafkajs-send-one": perCall(null, sending({ singles: 1 })),
  "append-one": perCall("kafkajs-send-one", appending({ singles: 1 })),
  "append-once": perCall("kafkajs-send-one", appending({ singles: 1 }, {}, true)),
  "append-1000": perRecord("kcat-produce", appending({ singles: 1000 })),
  "append-1000-keys": perRecord("kcat-produce-headers", appending({ singles: 1000, isFull: true })),
  "append-batch": perRecord("kcat-produce", appending({})),
  "append-batch-keys": perRecord("kcat-produce-headers", appending({ isFull: true })),
  "append-gzip": perRecord("kcat-produce-gzip", appending({}, { compression: "gzip" })),
  "append-by-hand": perRecord(null, appendingObjects(true)),
  "append-typed": perRecord("append-by-hand", appendingObjects(false)),
  "kafkajs-send": perRecord("kcat-produce", sending({})),
  "kafkajs-send-gzip": perRecord("kcat-produce-gzip", sending({}, CompressionTypes.GZIP)),
  "kafkajs-transaction": perCall(null, transactWithKafkajs),
  transaction: perCall("kafkajs-transaction", async (bed) => {
    const [agent, topic] = [await bed.agent(), await bed.createTopic()];
    return measure([agent], { calls: bed.scaled(600) }, (nth) =>
      agent.client.transaction((tx) =>
        tx.topic(topic).append(bed.messages(TRANSACTION_RECORDS, nth)),
      ),
    );
  }),
};

export const EMBEDDED_USES: Uses = {
  "embedded-one": perCall("append-one", embedding({ singles: 1 })),
  "embedded-1000": perRecord("append-1000", embedding({ singles: 1000 })),
  "embedded-batch": perRecord("append-batch", embedding({})),
};
