// The life of agents with backup-to: a store that is down at first, rotated secrets, a new member,
// the loss of all disks, and a restore into the directory of a node that has waited.

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { findTarget, withClient } from "../../../../src/cli/connect.ts";
import { BUCKET, serveS3 } from "../../../backup/s3-server.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const write = (name: string, text: string) => writeFileSync(path.join(cwd, name), text);
const [OLD_KEY, NEW_KEY] = ["1".repeat(64), "2".repeat(64)];

async function run(line: string, input = ""): Promise<string> {
  const { code, stdout, stderr } = await cairn(line.split(" "), { cwd, input });
  expect(code, stderr).toBe(0);
  return stdout;
}

async function stop(agent: Running): Promise<void> {
  agent.child.kill();
  expect((await agent.ended).code).toBe(0);
}

test("a cluster with many topics comes back from its scheduled backups", async () => {
  const s3 = await serveS3();
  const [a1, a2, a3] = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  await run("certs cluster n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1");
  const agent = (name: string, peers = `n1=${a1},n2=${a2}`) => {
    const node = `--node-name ${name} --data-dir ${name} --certs-dir certs --peers ${peers}`;
    const backups = `--backup-to ${BUCKET} --backup-every 10s --backup-key-file keys`;
    return start(`agent ${node} ${backups} --s3-credentials-dir .`.split(" "), { cwd });
  };
  const at = `--certs-dir certs --addr ${a1}`;
  const target = findTarget({ addr: `${a1}`, certsDir: path.join(cwd, "certs") });
  const backups = () => s3.store.puts.filter((key) => key.startsWith("backups/")).length;

  // They bootstrap only once they can read the bucket.
  write("keys", OLD_KEY);
  write("AWS_SECRET_ACCESS_KEY", "secret");
  write("AWS_ACCESS_KEY_ID", "revoked");
  const [n1, n2] = [agent("n1"), agent("n2")];
  await Promise.all([n1, n2].map((node) => node.says(/backups-unknown.*peer-link-up/s)));
  expect(n1.output).not.toContain("cluster-founded");
  write("AWS_ACCESS_KEY_ID", s3.accessKey);
  await expect.poll(backups, { timeout: 90_000 }).toBeGreaterThan(0);

  // Most partitions stay empty, and one topic is created twice.
  await withClient(target, {}, async (client) => {
    const names = Array.from({ length: 200 }, (_, n) => `t${n}`);
    await Promise.all(names.map((name) => client.createTopic(name, { partitions: 3 })));
    await run(`produce --topic t7 ${at}`, "deleted\n");
    await client.deleteTopic("t7");
    await client.createTopic("t7");
  });
  await run(`produce --topic t7 ${at}`, "one\ntwo\n");
  await run(`groups reset billing --topic t7 --to 1 --create --yes ${at}`);
  // The topic `default` is as old as its cluster, so it differs.
  const described = () =>
    withClient(target, {}, async (client) => [
      (await client.listTopics()).slice(1),
      await client.listGroups(),
    ]);
  const before = await described();
  write("keys", `${NEW_KEY}\n${OLD_KEY}`);
  // One may be under way with the old key.
  const begun = backups() + 1;
  await expect.poll(backups, { timeout: 90_000 }).toBeGreaterThan(begun);
  write("keys", NEW_KEY);

  // Joining needs no bucket.
  write("AWS_ACCESS_KEY_ID", "revoked");
  const n3 = agent("n3", `n1=${a1},n2=${a2},n3=${a3}`);
  await n3.says(/backups-unknown/);
  await run(`admin add n3 ${a3} ${at}`);
  await Promise.all([n1, n2, n3].map(stop));
  write("AWS_ACCESS_KEY_ID", s3.accessKey);

  rmSync(path.join(cwd, "n1"), { recursive: true });
  mkdirSync(path.join(cwd, "n1", "lost+found"), { recursive: true });
  const waiting = agent("n1", `n1=${a1}`);
  await waiting.says(/"serving"/);
  await stop(waiting);
  const listed = (await run(`backup list ${BUCKET} --key-file keys --json`)).trim().split("\n");
  const [first, last] = [0, -1].map((nth) => JSON.parse(listed.at(nth) ?? ""));
  expect([first.missingKeyIds.length, last.missingKeyIds.length]).toEqual([1, 0]);
  const restore = async (name: string) => {
    const flags = `--if-empty --if-node n1 --node-name ${name} --address ${a1} --key-file keys --offset-gap 0`;
    return JSON.parse(await run(`restore ${last.address} n1 ${flags} --json`));
  };
  expect(await restore("n2")).toHaveProperty("skipped");
  expect(await restore("n1")).toHaveProperty("directory");
  expect(await restore("n1")).toHaveProperty("skipped");

  await agent("n1", `n1=${a1}`).says(/became-leader/);
  expect(await described()).toEqual(before);
  expect(await run(`consume --topic t7 ${at}`)).toBe("one\ntwo\n");
}, 300_000);

test("the doctor finds no fault only while the newest backup can be restored", async () => {
  const s3 = await serveS3();
  const { store } = s3;
  const [port] = await findFreePorts(1);
  const at = `--plaintext --addr 127.0.0.1:${port}`;
  write("own.key", OLD_KEY);
  const node = `--bootstrap --allow-everyone --data-dir alone --rpc-port ${port} --retention-ms 7d`;
  const agent = start(
    `agent ${node} --backup-to ${BUCKET} --backup-every 7d --backup-keep 3d --backup-key-file own.key`.split(
      " ",
    ),
    { cwd },
  );
  await agent.says(/became-leader/);
  const doctorSays = (text: RegExp) =>
    expect
      .poll(async () => (await cairn(`doctor ${at}`.split(" "), { cwd })).stdout, {
        timeout: 120_000,
      })
      .toMatch(text);
  const backUp = () => run(`backup --to ${BUCKET} --key-file own.key ${at}`);
  const newest = (prefix: string) => store.puts.findLast((key) => key.startsWith(prefix)) ?? "";
  await backUp();
  await doctorSays(/3d \[backup-keep-short].*\[retention-only-default].*no faults/s);

  write("own.key", NEW_KEY);
  await doctorSays(/^fault: .*\[backup-key-missing]/);
  write("own.key", `${NEW_KEY}\n${OLD_KEY}`);
  await doctorSays(/no faults/);

  s3.rule = {};
  await doctorSays(/^fault: a lifecycle rule .*tidy.*\[backups-expire]/);
  const warned = await cairn(`backup --to ${BUCKET} --key-file own.key ${at}`.split(" "), { cwd });
  expect([warned.code, warned.stderr]).toEqual([0, expect.stringContaining("a lifecycle rule")]);
  s3.rule = undefined;
  await doctorSays(/no faults/);

  await store.remove(newest("files/"));
  await doctorSays(/^fault: .* files\/.*\[backup-damaged]/);
  await run(`produce ${at}`, "later\n");
  await backUp();
  await doctorSays(/no faults/);

  await store.put(newest("backups/"), Buffer.from("{"));
  await doctorSays(/^fault: .*cannot be read \[backup-damaged]/);
  await stop(agent);
}, 300_000);

test("just after a restart, the doctor waits for a slow bucket, and knows of the backup", async () => {
  const { store } = await serveS3();
  const [port] = await findFreePorts(1);
  const at = `--plaintext --addr 127.0.0.1:${port}`;
  const line = `agent --bootstrap --allow-everyone --data-dir slow --rpc-port ${port} --backup-to ${BUCKET}`;
  const first = start(line.split(" "), { cwd });
  await first.says(/became-leader/);
  await run(`backup --to ${BUCKET} ${at}`);
  await stop(first);
  for (const key of store.puts) if (key.startsWith("files/")) await store.remove(key);
  store.before = () => sleep(700);
  const second = start(line.split(" "), { cwd });
  await second.says(/became-leader/);
  const { stdout } = await cairn(`doctor ${at}`.split(" "), { cwd });
  expect(stdout).toContain("[backup-damaged]");
  expect(stdout).not.toMatch(/no-backup|backup-unchecked/);
  await stop(second);
}, 300_000);

test("the doctor finds that an offloaded object of the newest backup is gone", async () => {
  const { store } = await serveS3();
  const [port] = await findFreePorts(1);
  const at = `--plaintext --addr 127.0.0.1:${port}`;
  const node = `--bootstrap --allow-everyone --data-dir offloads --rpc-port ${port} --segment-bytes 64K`;
  const agent = start(`agent ${node} --backup-to ${BUCKET}/b --offload-to ${BUCKET}/o`.split(" "), {
    cwd,
  });
  await agent.says(/became-leader/);
  await run(`topics create t --local-retention-bytes 64K ${at}`);
  await run(`produce --topic t ${at}`, `${"x".repeat(100_000)}\n`.repeat(100));
  await expect
    .poll(() => run(`topics describe t ${at}`), { interval: 1000 })
    .toMatch(/in [1-9]\d* object/);
  await run(`backup --to ${BUCKET}/b ${at}`);
  await run(`doctor ${at}`);
  await store.remove(
    store.puts.find((key) => key.startsWith("o/") && !key.includes("/claims/")) ?? "",
  );
  const doctor = async () => (await cairn(`doctor ${at}`.split(" "), { cwd })).stdout;
  await expect.poll(doctor).toContain(": 1 [offloaded-objects-missing]");
  await stop(agent);
}, 300_000);

test("a node with little memory writes small files, and does not send them again", async () => {
  const s3 = await serveS3();
  const [port] = await findFreePorts(1);
  write("small.key", OLD_KEY);
  const node = `agent --node-name n1 --data-dir small --rpc-port ${port} --bootstrap --allow-everyone`;
  const backups = `--backup-to ${BUCKET} --backup-every 10s --backup-key-file small.key`;
  const agent = start(`${node} ${backups} --memory-bytes 256M`.split(" "), { cwd });
  await agent.says(/became-leader/);
  // A file ends after a whole batch, so the size of the batches must not depend on timing.
  for (let batch = 0; batch < 8; batch++)
    await run(
      `produce --addr 127.0.0.1:${port} --plaintext`,
      `${"x".repeat(100_000)}\n`.repeat(10),
    );
  await agent.says(/"endOffset":80,.*"endOffset":80,"files":0,/s);
  await stop(agent);
  const sizes = await Promise.all(
    s3.store.puts.map(async (key) => (await s3.store.get(key))?.length ?? 0),
  );
  expect(Math.max(...sizes) / 2 ** 20).toSatisfy((mib: number) => mib >= 2 && mib < 3.1);
  expect(await run(`backup verify ${BUCKET} --key-file small.key`)).toMatch(
    /offsets 0 to 80, .* [34] files, .*: whole/,
  );
}, 120_000);
