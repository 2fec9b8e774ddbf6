// Garage carries out lifecycle rules, but announces them in no header. Cairn must find them anyway.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import path from "node:path";
import {
  DeleteBucketLifecycleCommand,
  HeadObjectCommand,
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { expect, onTestFinished, test, vi } from "vitest";
import { S3Store } from "../../../src/adapters/object-store/s3-store.ts";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/exports/client.ts";
import { fetchTool, run } from "../deploy/tools.ts";
import { cairn, start, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const cwd = useFolder();
const garage = fetchTool("apart", "garage", "garage");
const Bucket = "vault";
const credentials = { accessKeyId: `GK${"1".repeat(24)}`, secretAccessKey: "2".repeat(64) };
const ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  AWS_REGION: "garage",
  AWS_EC2_METADATA_DISABLED: "true",
};
const LONG = { timeout: 60_000, interval: 200 };

/** Starts one node on loopback. Its key may read and write the bucket, but does not own it. */
async function startGarage(name: string) {
  const [rpcPort, port] = await findFreePorts(2);
  const file = path.join(cwd, `${name}.toml`);
  const lines = [
    `metadata_dir = "${cwd}/${name}/meta"`,
    `data_dir = "${cwd}/${name}/data"`,
    'db_engine = "sqlite"',
    "replication_factor = 1",
    `rpc_bind_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_public_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_secret = "${"3".repeat(64)}"`,
    "[s3_api]",
    's3_region = "garage"',
    `api_bind_addr = "127.0.0.1:${port}"`,
  ];
  writeFileSync(file, lines.join("\n"), { mode: 0o600 });
  const server = spawn(garage ?? "", ["-c", file, "server"], { stdio: "ignore" });
  onTestFinished(async () => void (server.kill("SIGKILL") && (await once(server, "exit"))));
  const ask = (line: string) => run(garage ?? "", ["-c", file, ...line.split(" ")]);
  await vi.waitFor(() => ask("status"), LONG);
  ask(`layout assign --zone here --capacity 1G ${ask("node id --quiet").slice(0, 16)}`);
  ask("layout apply --version 1");
  ask(`bucket create ${Bucket}`);
  ask(`key import --yes -n cairn ${credentials.accessKeyId} ${credentials.secretAccessKey}`);
  ask(`bucket allow --read --write --key cairn ${Bucket}`);

  const endpoint = `http://127.0.0.1:${port}`;
  const admin = new S3Client({ endpoint, region: "garage", forcePathStyle: true, credentials });
  onTestFinished(() => admin.destroy());
  const setRule = (more: Partial<LifecycleRule>) => {
    const Rules = [{ ID: "tidy", Status: "Enabled" as const, Expiration: { Days: 30 }, ...more }];
    const input = { Bucket, LifecycleConfiguration: { Rules } };
    return admin.send(new PutBucketLifecycleConfigurationCommand(input));
  };
  return { endpoint, admin, setRule };
}

test.skipIf(garage === null)(
  "the rules that cover an object are found, with their date",
  async () => {
    const { endpoint, admin, setRule } = await startGarage("rules");
    const { signal } = new AbortController();
    const seen: string[] = [];
    const write = async () => {
      const options = {
        environment: ENVIRONMENT,
        signal,
        expires: (rule: string) => seen.push(rule),
      };
      const store = await S3Store.open({ bucket: Bucket, path: "records", endpoint }, options);
      onTestFinished(() => store.close());
      const written = store.write("a", [Buffer.from("a")], { signal, moved: () => undefined });
      const outcome = await written.then(() => "stored", String);
      expect(store.areRulesUnknown).toBe(false);
      await store.get("a");
      return { outcome, expiryMs: await store.expiryOf("a") };
    };
    const harmless = { outcome: "stored", expiryMs: null };
    expect(await write()).toEqual(harmless);
    for (const rule of [{ Filter: { Prefix: "logs/" } }, { Status: "Disabled" as const }]) {
      await setRule(rule);
      expect(await write()).toEqual(harmless);
    }
    expect(seen).toEqual([]);

    await setRule({ Filter: { Prefix: "records/" } });
    const found = await write();
    const head = await admin.send(new HeadObjectCommand({ Bucket, Key: "records/a" }));
    expect(head.Expiration).toBeUndefined();
    expect(found).toEqual({
      outcome: expect.stringMatching(/a lifecycle rule would delete .*tidy/),
      expiryMs: Number(head.LastModified) + 30 * 86_400_000,
    });
    expect(seen).toEqual([expect.stringContaining("tidy")]);
  },
  120_000,
);

test.skipIf(garage === null)(
  "records stay on the disk until the rule is gone, and backups warn",
  async () => {
    const { endpoint, admin, setRule } = await startGarage("agent");
    await setRule({});
    const [port] = await findFreePorts(1);
    const options = { cwd, env: { ...ENVIRONMENT, AWS_ENDPOINT_URL: endpoint } };
    const node = `--node-name n1 --data-dir data --bootstrap --allow-everyone --rpc-port ${port}`;
    const line = `agent ${node} --offload-to s3://${Bucket}/records --segment-bytes 64K`;
    const agent = start(line.split(" "), options);
    await agent.says(/became-leader/);
    const ask = (words: string) =>
      cairn(`${words} --plaintext --addr 127.0.0.1:${port}`.split(" "), options);
    const client = connect({ addresses: [`127.0.0.1:${port}`] });
    onTestFinished(() => client.close());
    await client.createTopic("orders", { settings: { localRetentionMs: 1000 } });
    for (let nth = 0; nth < 15; nth++)
      await client.topic("orders").append([{ value: randomBytes(200_000) }]);
    const localStart = async () =>
      (await client.describeTopic("orders")).partitions[0]?.localStartOffset ?? 0;

    await agent.says(/a lifecycle rule would delete/);
    expect(await localStart()).toBe(0);
    await ask(`backup --to s3://${Bucket}/backups`);
    expect((await ask(`backup --to s3://${Bucket}/backups`)).stderr).toContain("a lifecycle rule");

    await admin.send(new DeleteBucketLifecycleCommand({ Bucket }));
    await expect.poll(localStart, LONG).toBeGreaterThan(0);
    expect(await Array.fromAsync(client.topic("orders").read())).toHaveLength(15);
  },
  240_000,
);
