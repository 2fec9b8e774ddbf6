// The stored backups of each earlier build are restored, and a real agent raises them and serves all that they have.

import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import path from "node:path";
import kafkajs from "kafkajs";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../../src/client/client.ts";
import { BASE_LEVEL } from "../../../../src/core/base/features.ts";
import { BUCKET, serveS3 } from "../../../backup/s3-server.ts";
import { until } from "../../../until.ts";
import { BUILDS, END_MS, KEY, PASSWORD } from "../../old-data/builds.ts";
import { readContent } from "../../old-data/content.ts";
import { BUILD_NAMES, type BuildName, readBackups, readExpected } from "../../old-data/stored.ts";
import { cairn, repository, start, useFolder, useProgram } from "../program.ts";

const folder = useFolder();
useProgram();
const certs = path.join(folder, "certs");
await cairn(["certs", "cluster", "a", "--dir", certs]);
const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };

/** The clock goes on from the time of the backup, so that nothing in it has expired. */
const env = {
  NODE_OPTIONS: `--require ${path.join(repository, "test/suites/old-data/shifted-clock.cjs")}`,
  CLOCK_AHEAD_MS: `${END_MS - Date.now()}`,
};

/** Writes the stored folders and the key into a new folder. */
function unpack(name: BuildName, place: string): string {
  const cwd = path.join(folder, `${name}-${place}`);
  for (const [part, files] of Object.entries(readBackups(name)))
    for (const [file, bytes] of Object.entries(files)) {
      mkdirSync(path.dirname(path.join(cwd, part, file)), { recursive: true });
      writeFileSync(path.join(cwd, part, file), bytes, { mode: 0o600 });
    }
  writeFileSync(path.join(cwd, "key"), KEY, { mode: 0o600 });
  return cwd;
}

/** Without a source, the folder `a` is restored already. */
async function expectRestored(name: BuildName, cwd: string, source?: string[]): Promise<void> {
  const build = BUILDS[name];
  const [address = "", broker = ""] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const objects = [
    ...(build.objects === null ? [] : ["--offload-to=objects"]),
    ...(build.objects === "encrypted" ? ["--offload-key-file=key"] : []),
  ];
  if (source !== undefined) {
    const target = ["a", "--node-name=a", `--address=${address}`];
    const { code, stderr } = await cairn(["restore", ...source, ...target, ...objects], {
      cwd,
      env,
    });
    expect(code, stderr).toBe(0);
  }

  const hasUsers = build.featureLevel >= 1;
  const kafka = hasUsers ? [`--kafka-addr=${broker}`, "--kafka-users-file=users/users.txt"] : [];
  const own = ["--node-name=a", "--data-dir=a", `--peers=a=${address}`, `--certs-dir=${certs}`];
  const agent = start(["agent", ...own, ...objects, ...kafka], { cwd, env });
  const client = connect({ addresses: [address], credentials, timeoutMs: 60_000 });
  onTestFinished(() => {
    client.close();
    agent.child.kill("SIGKILL");
  });
  await until(async () => {
    expect(agent.child.exitCode, agent.output).toBeNull();
    return (await client.status().catch(() => null))?.role === "leader";
  }, 60_000);
  expect(await readContent(client, build)).toEqual(readExpected(name));
  await client.append([{ value: "after the restore" }]);
  expect((await client.status()).featureLevel).toBe(BASE_LEVEL);
  if (hasUsers) expect(await listAsKafkaUser(broker)).toContain("orders");
}

async function listAsKafkaUser(broker: string): Promise<string[]> {
  const admin = new kafkajs.Kafka({
    brokers: [broker],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 30_000,
    ssl: { ca: credentials.ca },
    sasl: { mechanism: "scram-sha-512", username: "root", password: PASSWORD },
  }).admin();
  await admin.connect();
  return await admin.listTopics().finally(() => admin.disconnect());
}

test.each(BUILD_NAMES)("the backup of %s in a directory", async (name) => {
  await expectRestored(name, unpack(name, "directory"), ["backup"]);
});

test("a directory that 0.1a has restored", async () => {
  const cwd = unpack("0.1a", "restored");
  renameSync(path.join(cwd, "restored"), path.join(cwd, "a"));
  await expectRestored("0.1a", cwd);
});

test.each(BUILD_NAMES.filter((name) => BUILDS[name].bucket !== null))(
  "the backup of %s in object storage",
  async (name) => {
    const { store } = await serveS3();
    for (const [key, bytes] of Object.entries(readBackups(name)["bucket"] ?? {}))
      await store.put(key, bytes);
    const key = BUILDS[name].bucket === "encrypted" ? ["--key-file=key"] : [];
    await expectRestored(name, unpack(name, "bucket"), [`${BUCKET}/orders`, ...key]);
  },
);
