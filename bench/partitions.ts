// What many partitions cost on three real agents: keyed appends beside those to one partition, and
// appends while one consumer waits for thousands of partitions.

import { randomBytes } from "node:crypto";
import type { CairnClient } from "../src/client/client.ts";
import { type Bed, cpuMsOf, onBed } from "./cluster-bed.ts";
import { type Row, row } from "./row.ts";

const BENCH = "partitions";
const VALUE = randomBytes(256);
const IDLE_TOPICS = ["a", "b", "c", "d", "e"];

interface Cost {
  readonly rate: number;
  /** CPU time of the three agents, and of this process, for each record. */
  readonly agentMicros: number;
  readonly clientMicros: number;
}

export function runPartitionsBench(isQuick: boolean): Promise<readonly Row[]> {
  const ms = isQuick ? 1500 : 10_000;
  return onBed(false, async (bed) => {
    const client = bed.library.connect({
      addresses: bed.cairn.addressesBut(""),
      credentials: bed.pems,
    });
    const appends = async (name: string, partitions: number) => {
      await client.createTopic(name, { partitions });
      return measure(bed, ms, 16, keyedAppend(client, name, 256));
    };
    try {
      const one = await appends("one", 1);
      const rows = [
        ...rowsOf(
          "4,096 in flight, 100 partitions",
          await appends("hundred", 100),
          "1 partition",
          one,
        ),
        ...rowsOf(
          "4,096 in flight, 1,000 partitions",
          await appends("thousand", 1000),
          "1 partition",
          one,
        ),
      ];
      await client.createTopic("busy");
      for (const name of IDLE_TOPICS) await client.createTopic(name, { partitions: 1000 });
      const few = await measureConsumed(bed, client, ms, []);
      const many = await measureConsumed(bed, client, ms, IDLE_TOPICS);
      return [
        ...rows,
        ...rowsOf("append and consume, 5,000 idle partitions", many, "none idle", few),
      ];
    } finally {
      client.close();
    }
  });
}

function keyedAppend(client: CairnClient, topic: string, length: number): () => Promise<number> {
  let key = 0;
  return async () => {
    await client
      .topic(topic)
      .append(Array.from({ length }, () => ({ key: `k${key++}`, value: VALUE })));
    return length;
  };
}

/** One record at a time goes to a consumer that also waits for the partitions of `idle`. */
async function measureConsumed(
  bed: Bed,
  client: CairnClient,
  ms: number,
  idle: readonly string[],
): Promise<Cost> {
  const batches = client.group("bench").consume(["busy", ...idle]);
  const append = keyedAppend(client, "busy", 1);
  const cost = await measure(
    bed,
    ms,
    1,
    async () => (await Promise.all([append(), batches.next()]))[0],
  );
  await batches.return();
  return cost;
}

/** Runs `loops` loops of `step`, which returns its number of records. A first pass warms up. */
async function measure(
  { cairn }: Bed,
  ms: number,
  loops: number,
  step: () => Promise<number>,
): Promise<Cost> {
  const pass = async (): Promise<Cost> => {
    const [began, agentMs, clientMs] = [
      performance.now(),
      cpuMsOf(cairn.pids),
      cpuMsOf([process.pid]),
    ];
    let records = 0;
    const loop = async () => {
      while (performance.now() < began + ms) {
        const count = await step();
        records += count;
      }
    };
    await Promise.all(Array.from({ length: loops }, loop));
    return {
      rate: (1000 * records) / (performance.now() - began),
      agentMicros: (1000 * (cpuMsOf(cairn.pids) - agentMs)) / records,
      clientMicros: (1000 * (cpuMsOf([process.pid]) - clientMs)) / records,
    };
  };
  await pass();
  return pass();
}

function rowsOf(what: string, cost: Cost, reference: string, other: Cost): Row[] {
  return [
    row(BENCH, what, cost.rate, "records/s", reference, other.rate),
    row(BENCH, `${what}: agents`, cost.agentMicros, "CPU µs/record", reference, other.agentMicros),
    row(
      BENCH,
      `${what}: client`,
      cost.clientMicros,
      "CPU µs/record",
      reference,
      other.clientMicros,
    ),
  ];
}
