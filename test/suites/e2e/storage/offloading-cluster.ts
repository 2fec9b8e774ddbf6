// Three real agents that offload, with every kind of listener, and a Kafka client that reads them.

import { readFileSync } from "node:fs";
import path from "node:path";
import { Kafka, logLevel } from "kafkajs";
import { expect } from "vitest";
import { readPems } from "../../../../bench/cluster-bed.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import {
  certificateFolder,
  LocalCluster,
  type LocalClusterOptions,
} from "../../../../src/cli/dev/local-cluster.ts";
import { writeProfile } from "../../../../src/cli/profile.ts";
import { connect } from "../../../../src/client/client.ts";
import { until } from "../../../until.ts";
import { cairn, mainFile } from "../program.ts";

export type OffloadingCluster = Awaited<ReturnType<typeof offloadingCluster>>;

/** Its files and its profile are in `cwd`. `flagsOf` gives further flags of a node. */
export async function offloadingCluster(
  cwd: string,
  flagsOf: (name: string) => readonly string[],
  options: Partial<LocalClusterOptions> = {},
) {
  const folder = path.join(cwd, ".cairn");
  const addresses = (await findFreePorts(9)).map((port) => `127.0.0.1:${port}`);
  const brokers = addresses.slice(0, 3);
  const deaths: string[] = [];
  const local = await LocalCluster.create({
    folder,
    mainFile,
    clusterId: "offloading",
    electionTimeoutMs: 1000,
    kafkaBrokers: brokers,
    died: (_, line) => deaths.push(line),
    ...options,
  });
  const restOf = (name: string) => addresses[3 + local.names.indexOf(name)] ?? "";
  const metricsOf = (name: string) => addresses[6 + local.names.indexOf(name)] ?? "";
  const start = (name: string) =>
    local.start(name, [
      "--rest-addr",
      restOf(name),
      "--metrics-addr",
      metricsOf(name),
      ...flagsOf(name),
    ]);
  await Promise.all(local.names.map(start));
  const profile = path.join(folder, "profile.yaml");
  await writeProfile(profile, local.profile());
  const credentials = readPems(certificateFolder(folder));
  const client = connect({ profile, timeoutMs: 90_000 });
  const leader = () =>
    until(async () => {
      const { leader: name } = await client.status();
      return name !== "" && local.pidOf(name) !== null ? name : null;
    });
  await until(async () => (await client.status()).featureLevel >= 3);
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, connectionTimeout: 30_000 });
  return {
    local,
    client,
    credentials,
    profile,
    kafka,
    brokers,
    restOf,
    start,
    leader,
    deaths,
    logOf: (name: string) => readFileSync(path.join(folder, `${name}.log`), "utf8"),
    metrics: async (name: string) => (await fetch(`http://${metricsOf(name)}/metrics`)).text(),
    /** The output of a command that must succeed. */
    async run(line: string): Promise<string> {
      const { code, stdout, stderr } = await cairn(line.split(" "), { cwd });
      expect(code, stderr).toBe(0);
      return stdout;
    },
    /** Waits until the records before these offsets, by partition, have left the disks. */
    offloaded: (topic: string, ...offsets: number[]) =>
      until(async () => {
        const { partitions } = await client.describeTopic(topic);
        return offsets.every((offset, nth) => (partitions[nth]?.localStartOffset ?? 0) >= offset);
      }),
    close(): void {
      client.close();
      local.killAll();
    },
  };
}

/**
 * Passes `count` committed records of a topic to `take`, from the start of each partition.
 *
 * kafkajs rejoins its group after a change of leader, and restarts at offset 0 because it has
 * committed no offsets. After the first rejoin, this function drops all repeated records.
 */
export async function consume(
  kafka: Kafka,
  topic: string,
  count: number,
  take: (partition: number, offset: number, value: Buffer) => void,
): Promise<void> {
  const consumer = kafka.consumer({ groupId: `reader-${performance.now()}`, maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  let left = count;
  let joins = 0;
  const reached: number[] = [];
  consumer.on(consumer.events.GROUP_JOIN, () => joins++);
  await new Promise<void>((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error));
    const running = consumer.run({
      autoCommit: false,
      eachBatch: async ({ batch: { partition, messages } }) => {
        try {
          for (const { offset, value } of messages) {
            if (joins > 1 && Number(offset) < (reached[partition] ?? 0)) continue;
            take(partition, Number(offset), value as Buffer);
            reached[partition] = Number(offset) + 1;
            left--;
          }
        } catch (error) {
          reject(error);
        }
        if (left <= 0) resolve();
      },
    });
    running.catch(reject);
  }).finally(() => consumer.disconnect());
}
