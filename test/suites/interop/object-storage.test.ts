// Backups on a real server of object storage (MinIO), behind a proxy that refuses, cuts off and
// loses answers. Without the server this fails under CAIRN_REQUIRE_ALL=1 and says so otherwise.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { connect, createServer as createTcp, type Socket } from "node:net";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  HeadObjectCommand,
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  PutBucketVersioningCommand,
  PutObjectLockConfigurationCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { StoreError } from "../../../src/adapters/object-store/object-store.ts";
import { S3Store, s3PlaceOf } from "../../../src/adapters/object-store/s3-store.ts";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { BACKUP_MANIFEST_FILE } from "../../../src/api/backup-format/manifest.ts";
import type { BackupBucket } from "../../../src/backup/bucket/bucket.ts";
import { openBackupPath, randomSuffix } from "../../../src/backup/bucket/open.ts";
import { bucketSource, chosenBackup } from "../../../src/backup/bucket/source.ts";
import { type TakenBackup, takeBackup } from "../../../src/backup/bucket/upload.ts";
import { BackupCheck } from "../../../src/backup/check.ts";
import { sha256Of } from "../../../src/backup/sha256.ts";
import { BackedUpLog, SEGMENT_BYTES } from "../../backup/backed-up-log.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { cairn, start, useProgram } from "../e2e/program.ts";

const tools = fileURLToPath(new URL("../../../scripts/ci-tools", import.meta.url));
const found = spawnSync(tools, ["apart", "minio-server", "minio"], { encoding: "utf8" });
const isExcused = found.status !== 0 && process.env["CAIRN_REQUIRE_ALL"] !== "1";
if (isExcused) process.stderr.write(`object-storage.test.ts is not run: ${found.stderr}\n`);

useProgram();
const folder = temporaryFolder();
const KEYS = { AWS_ACCESS_KEY_ID: "cairn", AWS_SECRET_ACCESS_KEY: "cairn-secret" };
const ENVIRONMENT = { ...KEYS, AWS_REGION: "us-east-1", AWS_EC2_METADATA_DISABLED: "true" };
const stopped = new AbortController();
let minio: ChildProcess;
let admin: S3Client;
let serverPort = 0;

/** What the proxy does to the connection or request with this number. */
type Fault = "none" | "refuse" | "cut" | "lose-answer" | "busy";
let faultOf: (nth: number) => Fault = () => "none";
let connections = 0;
let proxy: ReturnType<typeof createTcp>;
let proxyPort = 0;

const portOf = (server: Server | ReturnType<typeof createTcp>) => {
  const address = server.address();
  return typeof address === "object" ? (address?.port ?? 0) : 0;
};

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const port = portOf(server);
  await new Promise((resolve) => server.close(resolve));
  return port;
}

const BUSY =
  '<?xml version="1.0"?><Error><Code>SlowDown</Code><Message>reduce your rate</Message></Error>';

function pass(client: Socket): void {
  const fault = faultOf(++connections);
  client.on("error", () => undefined);
  if (fault === "refuse") {
    client.destroy();
    return;
  }
  if (fault === "busy") {
    const head = `HTTP/1.1 503 Slow Down\r\ncontent-length: ${BUSY.length}\r\nconnection: close`;
    client.once("data", () => client.end(`${head}\r\n\r\n${BUSY}`));
    return;
  }
  const server = connect(serverPort, "127.0.0.1");
  const end = () => {
    client.destroy();
    server.destroy();
  };
  server.on("error", end).on("close", end);
  client.on("close", end);
  let sent = 0;
  client.on("data", (bytes: Buffer) => {
    sent += bytes.length;
    if (fault === "cut" && sent > 1000) end();
    else server.write(bytes);
  });
  server.on("data", (bytes: Buffer) => {
    if (fault === "lose-answer") end();
    else client.write(bytes);
  });
}

beforeAll(async () => {
  if (isExcused) return;
  serverPort = await freePort();
  const address = ["--address", `127.0.0.1:${serverPort}`];
  minio = spawn(found.stdout.trim(), ["server", "--quiet", ...address, path.join(folder, "data")], {
    env: {
      HOME: folder,
      MINIO_ROOT_USER: KEYS.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: KEYS.AWS_SECRET_ACCESS_KEY,
      MINIO_BROWSER: "off",
      MINIO_UPDATE: "off",
    },
    stdio: "ignore",
  });
  proxy = createTcp(pass);
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  proxyPort = portOf(proxy);
  for (const [name, value] of Object.entries(ENVIRONMENT)) process.env[name] = value;
  const endpoint = `http://127.0.0.1:${serverPort}`;
  const credentials = { accessKeyId: "cairn", secretAccessKey: "cairn-secret" };
  admin = new S3Client({ endpoint, region: "us-east-1", forcePathStyle: true, credentials });
  for (;;) {
    const made = admin.send(new CreateBucketCommand({ Bucket: "backups" }));
    if (await made.then(Boolean, () => false)) break;
    await sleep(100);
  }
});

afterAll(async () => {
  stopped.abort();
  proxy?.close();
  if (minio?.kill("SIGKILL")) await once(minio, "exit");
});

async function open(
  where: string,
  failures: StoreError[] = [],
  bucket = "backups",
): Promise<BackupBucket> {
  const endpoint = `http://127.0.0.1:${proxyPort}`;
  const place = { address: `s3://${bucket}/${where}`, named: "--to", endpoint, keyFile: null };
  const path = await openBackupPath(place, {
    signal: stopped.signal,
    failed: (error) => failures.push(error),
  });
  return path.first;
}

function take(bucket: BackupBucket, log: BackedUpLog, member = 1): Promise<TakenBackup> {
  return takeBackup({
    bucket,
    version: "0.1.0",
    open: (known) => log.stream(known, { member }),
    mayContinue: () => false,
    now: Date.now,
    random: randomSuffix,
    segmentBytes: SEGMENT_BYTES,
  });
}

async function expectWhole(bucket: BackupBucket, log: BackedUpLog): Promise<void> {
  const check = new BackupCheck(null, sha256Of);
  const backup = await chosenBackup(bucket, null);
  for await (const { name, bytes } of bucketSource(bucket, backup).files) {
    if (name !== BACKUP_MANIFEST_FILE) check.file(name, bytes);
  }
  expect(check.point).toEqual(log.end);
}

describe.skipIf(isExcused)("a server of object storage", () => {
  test("gets each full segment once, also from two members at once", async () => {
    faultOf = () => "none";
    const log = new BackedUpLog();
    log.append(60);
    const bucket = await open("once");
    const [one, other] = await Promise.all([take(bucket, log, 1), take(bucket, log, 2)]);
    expect(one.backup.files).toEqual(other.backup.files);
    log.append(3);
    expect((await take(bucket, log)).files).toBe(1);
    await expectWhole(bucket, log);
    expect(await bucket.backups()).toHaveLength(3);
    expect(await bucket.prune(0)).toBe(0);
  });

  test.each(["refuse", "cut", "lose-answer", "busy"] as const)(
    "may %s some requests: the backup is whole",
    async (fault) => {
      const log = new BackedUpLog();
      log.append(60);
      const failures: StoreError[] = [];
      const bucket = await open(`faulty-${fault}`, failures);
      faultOf = (nth) => (nth % 3 === 0 ? "none" : fault);
      const { backup } = await take(bucket, log);
      expect(failures.length).toBeGreaterThan(0);
      expect(backup.end).toEqual(log.end);
      await expectWhole(bucket, log);
      expect(await bucket.backups()).toHaveLength(1);
    },
  );

  test("lists more than a page, under a path with special characters", async () => {
    faultOf = () => "none";
    const bucket = await open("pages/a b+ü&=");
    for (let n = 0; n < 1005; n++) await bucket.store.put(`files/${n}`, Buffer.from("x"));
    expect((await bucket.store.list("files/", null)).next).not.toBeNull();
    const files = await bucket.files();
    expect([files.size, files.has("files/999")]).toEqual([1005, true]);
  }, 300_000);

  test("takes backups under Object Lock, and ignores delete markers", async () => {
    faultOf = () => "none";
    const locked = { Bucket: "locked" };
    await admin.send(new CreateBucketCommand({ ...locked, ObjectLockEnabledForBucket: true }));
    const rule = { DefaultRetention: { Mode: "COMPLIANCE", Days: 1 } } as const;
    const lock = { ObjectLockEnabled: "Enabled", Rule: rule } as const;
    await admin.send(
      new PutObjectLockConfigurationCommand({ ...locked, ObjectLockConfiguration: lock }),
    );
    const bucket = await open("a", [], "locked");
    const log = new BackedUpLog();
    log.append(30);
    const { key } = await take(bucket, log);
    const object = { ...locked, Key: `a/${key}` };
    const head = await admin.send(new HeadObjectCommand(object));
    expect(head.ObjectLockMode).toBe("COMPLIANCE");
    await expect(
      admin.send(new DeleteObjectCommand({ ...object, VersionId: head.VersionId })),
    ).rejects.toThrow("WORM");
    log.append(30);
    await take(bucket, log);
    await bucket.store.remove(key);
    expect(await bucket.backups()).toHaveLength(1);
    await expectWhole(bucket, log);
  });

  test("takes no offloaded object that a lifecycle rule would delete", async () => {
    const Bucket = "expiring";
    await admin.send(new CreateBucketCommand({ Bucket }));
    const place = { bucket: Bucket, path: "records", endpoint: `http://127.0.0.1:${serverPort}` };
    const { signal } = stopped;
    const seen: string[] = [];
    const expires = (expiry: string) => void seen.push(expiry);
    const store = await S3Store.open(place, { environment: ENVIRONMENT, signal, expires });
    const writeUnder = async (Prefix: string, action: Partial<LifecycleRule>) => {
      const Rules = [{ ID: "tidy up", Status: "Enabled" as const, Filter: { Prefix }, ...action }];
      const rules = { Bucket, LifecycleConfiguration: { Rules } };
      await admin.send(new PutBucketLifecycleConfigurationCommand(rules));
      await store.write("a", [Buffer.from("a")], { signal, moved: () => undefined });
    };
    const current = { Expiration: { Days: 30 } };
    await expect(writeUnder("", current)).rejects.toThrow("a lifecycle rule would delete");
    await expect(writeUnder("", current)).rejects.toThrow("a lifecycle rule would delete");
    await writeUnder("other/", current);
    const VersioningConfiguration = { Status: "Enabled" as const };
    await admin.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration }));
    await writeUnder("", { NoncurrentVersionExpiration: { NoncurrentDays: 7 } });
    await writeUnder("", { Expiration: { ExpiredObjectDeleteMarker: true } });
    await store.get("a");
    expect(seen).toEqual([]);
    await expect(writeUnder("records/", current)).rejects.toThrow("a lifecycle rule would delete");
    await store.get("a");
    expect(seen).toEqual([expect.stringContaining("tidy")]);
  });

  test("is described when it refuses for good", async () => {
    faultOf = () => "none";
    const endpoint = `http://127.0.0.1:${proxyPort}`;
    const { signal } = stopped;
    const listed = async (address: string, environment: Record<string, string>) => {
      const place = s3PlaceOf(address, endpoint);
      if (place === null) throw new Error(address);
      const store = await S3Store.open(place, { environment, signal });
      return store.list("", null);
    };
    await expect(listed("s3://missing/a", ENVIRONMENT)).rejects.toMatchObject({
      message: "s3://missing/a: listing it: the bucket does not exist [NoSuchBucket 404]",
      isTemporary: false,
    });
    const wrongSecret = { ...ENVIRONMENT, AWS_SECRET_ACCESS_KEY: "wrong-secret" };
    await expect(listed("s3://backups", wrongSecret)).rejects.toThrow("the secret key is wrong");
    const wrongKey = { ...ENVIRONMENT, AWS_ACCESS_KEY_ID: "nobody" };
    await expect(listed("s3://backups", wrongKey)).rejects.toThrow("does not know the access key");
  });
});

test.skipIf(isExcused)("a new member loads the backup, and the leader sends the rest", async () => {
  const certs = path.join(folder, "certs");
  const ports = await findFreePorts(2);
  const [n1, n2] = ports.map((port) => `127.0.0.1:${port}`);
  const run = async (args: readonly string[], input?: string) => {
    const ended = await cairn(args, {
      env: ENVIRONMENT,
      ...(input === undefined ? {} : { input }),
    });
    expect(ended.code, ended.stderr).toBe(0);
    return ended.stdout;
  };
  await run(["certs", "init", "--dir", certs]);
  for (const name of ["n1", "n2"]) {
    await run(["certs", "node", name, "--host", "127.0.0.1", "--dir", certs]);
  }
  await run(["certs", "client", "root", "--dir", certs]);
  const agent = (name: string, peers: string, ...more: string[]) => {
    const place = ["--data-dir", path.join(folder, name), "--certs-dir", certs, "--peers", peers];
    return start(["agent", "--node-name", name, ...place, ...more], { env: ENVIRONMENT });
  };
  const client = ["--certs-dir", certs, "--addr", `${n1}`];
  const bucket = ["s3://backups/agents", "--s3-endpoint", `http://127.0.0.1:${serverPort}`];
  const lines = (first: number) => Array.from({ length: 500 }, (_, n) => `${first + n}\n`).join("");

  await agent("n1", `n1=${n1}`).says(/became-leader/);
  await run(["produce", ...client], lines(0));
  await run(["backup", "--to", ...bucket, ...client]);
  await run(["produce", ...client], lines(500));
  const joining = agent("n2", `n1=${n1},n2=${n2}`, "--backup-to", ...bucket);
  await joining.says(/"serving"/);
  await run(["admin", "add", "n2", `${n2}`, ...client]);
  await joining.says(/"endOffset":500,"msg":"backup-loaded"/);
  const read = [
    "consume",
    "--certs-dir",
    certs,
    "--addr",
    `${n2}`,
    "--from",
    "0",
    "--count",
    "1000",
  ];
  expect(await run(read)).toBe(lines(0) + lines(500));
});
