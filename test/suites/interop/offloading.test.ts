// Three agents on small file systems take ten times what those hold, with MinIO as the store. The leader
// and the store are killed meanwhile. It needs MinIO, and user namespaces for the file systems.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CreateBucketCommand, S3Client } from "@aws-sdk/client-s3";
import { expect, onTestFinished, test, vi } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { LOCAL_MEMBERS } from "../../../src/cli/dev/local-cluster.ts";
import { until } from "../../until.ts";
import { fetchTool } from "../deploy/tools.ts";
import { Running, useFolder, useProgram } from "../e2e/program.ts";
import { consume, offloadingCluster } from "../e2e/storage/offloading-cluster.ts";

const MIB = 2 ** 20;
const DISK_MIB = 64;
const [PARTITIONS, VALUE_BYTES, BATCH_RECORDS] = [4, 8192, 32];
const RECORDS_EACH = (10 * DISK_MIB * MIB) / PARTITIONS / VALUE_BYTES;
const CREDENTIALS = { accessKeyId: "cairn", secretAccessKey: "cairn-secret" };

useProgram();
const cwd = useFolder();
const minio = fetchTool("apart", "minio-server", "minio");
const canMount = spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "none", cwd]).status === 0;
const isExcused = minio === null || (!canMount && process.env["CAIRN_REQUIRE_ALL"] !== "1");

const contentOf = (partition: number, offset: number) =>
  Buffer.alloc(VALUE_BYTES, `${partition}/${offset} `);

/** Returns the arguments of `nsenter` that run a program where each data directory is a small disk. */
async function smallDisks(): Promise<string[]> {
  const folders = LOCAL_MEMBERS.map((name) => path.join(cwd, ".cairn", name));
  for (const folder of folders) mkdirSync(folder, { recursive: true });
  const script = `for d; do mount -t tmpfs -o size=${DISK_MIB}m,mode=700 none "$d" || exit; done; echo mounted; exec sleep infinity`;
  const holder = new Running("unshare", ["-rm", "sh", "-c", script, "sh", ...folders], {});
  await holder.says(/mounted/);
  return [`--target=${holder.child.pid}`, "--user", "--mount", "--preserve-credentials"];
}

/** MinIO with the bucket `records`. Until the test ends, the environment leads the SDK only there. */
async function useStore() {
  const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  const { accessKeyId: user, secretAccessKey: password } = CREDENTIALS;
  const env = {
    HOME: cwd,
    MINIO_ROOT_USER: user,
    MINIO_ROOT_PASSWORD: password,
    MINIO_BROWSER: "off",
    MINIO_UPDATE: "off",
  };
  const words = ["server", "--quiet", "--address", address, path.join(cwd, "minio")];
  let server: ChildProcess;
  const start = () => {
    server = spawn(minio ?? "", words, { env, stdio: "ignore" });
  };
  const kill = async () => void (server.kill("SIGKILL") && (await once(server, "exit")));
  start();
  onTestFinished(kill);
  const endpoint = `http://${address}`;
  const variables = {
    ACCESS_KEY_ID: user,
    SECRET_ACCESS_KEY: password,
    REGION: "us-east-1",
    EC2_METADATA_DISABLED: "true",
  };
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(`AWS_${name}`, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  const admin = new S3Client({
    endpoint,
    region: "us-east-1",
    forcePathStyle: true,
    credentials: CREDENTIALS,
  });
  await until(() => admin.send(new CreateBucketCommand({ Bucket: "records" })).catch(() => null));
  admin.destroy();
  return { endpoint, start, kill, signal: (signal: NodeJS.Signals) => server.kill(signal) };
}

test.skipIf(isExcused)(
  "three nodes take ten times what their disks hold, and Kafka's client reads it all",
  { timeout: 900_000 },
  async () => {
    const store = await useStore();
    const flags = [
      ...["--offload-to", "s3://records/orders", "--s3-endpoint", store.endpoint],
      ...["--segment-bytes", `${2 * MIB}`, "--offload-backlog-bytes", "16M"],
    ];
    const inside = {
      nodeProgram: "nsenter",
      nodeFlags: [...(await smallDisks()), process.execPath],
    };
    const cluster = await offloadingCluster(cwd, () => flags, inside);
    onTestFinished(() => cluster.close());
    const { client, local } = cluster;
    expect((await client.status()).disk?.totalBytes).toBe(DISK_MIB * MIB);
    const admin = cluster.kafka.admin();
    const configEntries = [
      { name: "remote.storage.enable", value: "true" },
      { name: "local.retention.bytes", value: `${MIB}` },
    ];
    await admin.createTopics({
      topics: [{ topic: "orders", numPartitions: PARTITIONS, configEntries }],
    });
    await admin.disconnect();

    let appended = 0;
    const append = async (partition: number) => {
      for (let offset = 0; offset < RECORDS_EACH; offset += BATCH_RECORDS) {
        const batch = Array.from({ length: BATCH_RECORDS }, (_, nth) => ({
          value: contentOf(partition, offset + nth),
        }));
        await client.topic("orders").append(batch, { partition });
        appended += BATCH_RECORDS;
      }
    };
    const reached = (share: number) =>
      until(() => appended >= share * PARTITIONS * RECORDS_EACH, 600_000);
    const restartLeader = async (signal: "SIGKILL" | "SIGTERM") => {
      const leader = await cluster.leader();
      await local.end(leader, signal);
      await cluster.leader();
      await cluster.start(leader);
    };
    const strike = async () => {
      await reached(0.2).then(() => restartLeader("SIGKILL"));
      await reached(0.4).then(store.kill);
      await sleep(5000).then(store.start);
      // A store that hangs must not keep a node from stopping.
      await reached(0.6).then(() => store.signal("SIGSTOP"));
      await sleep(2000).then(() => restartLeader("SIGTERM"));
      store.signal("SIGCONT");
      await reached(0.8).then(store.kill);
      await restartLeader("SIGKILL").then(store.start);
    };
    await Promise.all([strike(), ...Array.from({ length: PARTITIONS }, (_, nth) => append(nth))]);

    const next = Array<number>(PARTITIONS).fill(0);
    await consume(cluster.kafka, "orders", appended, (partition, offset, value) => {
      if (offset !== next[partition] || !value.equals(contentOf(partition, offset)))
        throw new Error(
          `partition ${partition}: a wrong record at ${offset}, after ${next[partition]}`,
        );
      next[partition] = offset + 1;
    });
    expect(next).toEqual(Array(PARTITIONS).fill(RECORDS_EACH));
    expect((await client.status()).offload?.offloadedBytes).toBeGreaterThan(9 * DISK_MIB * MIB);
    expect(cluster.deaths).toEqual([]);
    for (const name of local.names) expect(cluster.logOf(name)).not.toContain("not stopped within");
  },
);
