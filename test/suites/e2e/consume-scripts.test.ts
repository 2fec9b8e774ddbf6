// `cairn consume` in scripts, against a node without TLS: where it stops, and how it finds the node.

import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Readable } from "node:stream";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../src/exports/testing.ts";
import { cairn, mainFile, repository, shell, start, useFolder, useProgram } from "./program.ts";

const HOUR_MS = 3_600_000;

useProgram();
const cwd = useFolder(true);
let cluster: Awaited<ReturnType<typeof startCluster>>;
let client: typeof cluster.client;
let env: Record<string, string>;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
  client = cluster.client;
  env = { CAIRN_PROFILE: `plaintext://${cluster.addresses.join()}` };
});
afterAll(() => cluster.stop());

const run = (line: string) => cairn(line.split(" "), { cwd, env });

/** The values that the command prints, sorted. */
async function consume(flags: string): Promise<string> {
  const { code, stdout, stderr } = await run(`consume ${flags}`);
  expect(code, stderr).toBe(0);
  return stdout.split("\n").sort().join("");
}

/** Each value has its age in hours. */
async function appendAged(topic: string, ages: Record<string, number>): Promise<void> {
  await client.createTopic(topic, { ifMissing: true });
  for (const [value, hours] of Object.entries(ages))
    await client.topic(topic).append([{ value, createdMs: Date.now() - hours * HOUR_MS }]);
}

test("times are those of the records, in whatever order they were appended", async () => {
  await appendAged("visits", { a: 120, b: 24, c: 96, d: 48, e: -0.5, f: 72 });
  expect(await consume("-t visits --from 60h")).toBe("bde");
  expect(await consume("-t visits --from 60h --count 2")).toBe("bd");
  expect(await consume("-t visits --from 100h --until 30h")).toBe("cdf");
  const soon = new Date(Date.now() + HOUR_MS / 4).toISOString();
  expect(await consume(`-t visits --from ${soon}`)).toBe("e");
});

test("it stops before an offset, and never waits with --until", async () => {
  await client.append([..."abcde"].map((value) => ({ value })));
  expect(await consume("--from 1 --until 3")).toBe("bc");
  expect(await consume("--from 3 --until 99")).toBe("de");
  expect(await consume("--until end --count 99")).toBe("abcde");
  expect(await consume("--group numbers --until 2")).toBe("ab");
  expect(await consume("--group numbers --until end --count 2")).toBe("cd");
  expect(await consume("--group numbers --until end")).toBe("e");
});

test("a group with a count goes on exactly after it, also within a batch", async () => {
  await client.createTopic("letters");
  await client.topic("letters").append([..."abcde"].map((value) => ({ value })));
  expect(await consume("-t letters --group some --count 2")).toBe("ab");
  expect(await consume("-t letters --group some --count 3")).toBe("cde");
  expect(await client.group("some").committed("letters")).toEqual([5]);
});

test("a preloaded tracing SDK gets the spans of the command", async () => {
  const sdk = `const { TracerProvider } = require("@opentelemetry/sdk-trace");
    const spanProcessors = [{ onStart: (span) => console.error(span.name), onEnd() {} }];
    require("@opentelemetry/api").trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));`;
  writeFileSync(path.join(cwd, "sdk.cjs"), sdk);
  const preloading = {
    NODE_OPTIONS: "--require ./sdk.cjs",
    NODE_PATH: path.join(repository, "node_modules"),
  };
  const { stderr } = await cairn(["topics", "list"], { cwd, env: { ...env, ...preloading } });
  expect(stderr).toContain("ListTopics");
});

test.each([
  ["--until 3 --follow", /cannot be used with/],
  ["-t wide --group g --from 1h", /cairn groups reset g .*--topic wide --to 1h/],
  ["--from 5 --until 3", /--until: 3 is before/],
  ["--until soon", /--until: expected an offset/],
  ["-t wide --until 3", /--until: wide has 2 partitions.*--partition/],
  ["-t wide --until 3 --group g", /--until: wide has 2 partitions.*a time or `end`/],
])("%s is refused", async (flags, message) => {
  await client.createTopic("wide", { partitions: 2, ifMissing: true });
  expect(await run(`consume ${flags}`)).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(message),
  });
});

test("a group exports what is new, and shows no lag after markers and aborted records", async () => {
  await client.createTopic("orders", { partitions: 3 });
  const exportNew = () => consume("-t orders --group export --until end");
  const keyed = (values: string) => [...values].map((value) => ({ key: value, value }));
  expect(await exportNew()).toBe("");
  await client.topic("orders").append(keyed("abcdef"));
  expect([await exportNew(), await exportNew()]).toEqual(["abcdef", ""]);
  await client.transaction((tx) => tx.topic("orders").append(keyed("gh")));
  const aborted = client.transaction(async (tx) => {
    await tx.topic("orders").append(keyed("xyz"));
    throw new Error("no");
  });
  await expect(aborted).rejects.toThrow("no");
  expect(await exportNew()).toBe("gh");
  const { positions } = await client.group("export").describe();
  expect(positions.map(({ offset }) => offset)).toEqual(
    positions.map(({ endOffset }) => endOffset),
  );
});

test("a group that stops at a time skips no record", async () => {
  await appendAged("late", { a: 5, b: 1, c: 4 });
  expect(await consume("-t late --group hourly --until 2h")).toBe("a");
  expect(await consume("-t late --group hourly --until end")).toBe("bc");
});

test("a record from the future counts by the time of its append", async () => {
  const beforeAppend = new Date(Date.now() - 1000).toISOString();
  await appendAged("tills", { a: 5, b: -9000, c: 4 });
  expect(await consume(`-t tills --group settled --until ${beforeAppend}`)).toBe("a");
  const afterAppend = new Date(Date.now() + 1).toISOString();
  expect(await consume(`-t tills --group settled --until ${afterAppend}`)).toBe("bc");
});

test("an export stops before an open transaction, says so, and the next one continues there", async () => {
  await appendAged("held", { a: 1 });
  await client.transaction(async (tx) => {
    await tx.topic("held").append([{ value: "b" }]);
    await appendAged("held", { c: 1 });
    expect(await run("consume -t held --group waits --until end")).toMatchObject({
      code: 0,
      stdout: "a\n",
      stderr: expect.stringContaining("holds back held/0 at offset 1"),
    });
  });
  expect(await consume("-t held --group waits --until end")).toBe("bc");
});

test("an export fails if another one has moved the group meanwhile", async () => {
  await client.createTopic("nightly");
  const append = (count: number) =>
    client.topic("nightly").append(Array(count).fill({ value: "x".repeat(9000) }));
  const line = "consume -t nightly --group cron --until end";
  await append(100);
  const slow = start(line.split(" "), { cwd, env });
  await once(slow.child.stdout as Readable, "data");
  slow.child.stdout?.pause();
  await append(1);
  expect((await run(line)).code).toBe(0);
  slow.child.stdout?.resume();
  const stderr = expect.stringContaining("has moved the group cron");
  expect(await slow.ended).toMatchObject({ code: 1, stderr });
  expect(await client.group("cron").committed("nightly")).toEqual([101]);
});

test("a group's records are not taken from a program unasked, also if it joins later", async () => {
  await client.createTopic("bills", { partitions: 2 });
  const group = client.group("billing");
  const line = "consume -t bills --group billing";
  const countMembers = async () => (await group.describe().catch(() => null))?.members.length;
  const early = [0, 1].map(() => start(line.split(" "), { cwd, env }));
  onTestFinished(() => early.forEach(({ child }) => void child.kill()));
  await expect.poll(countMembers).toBe(2);
  early[1]?.child.kill();
  expect((await early[1]?.ended)?.code).toBe(0);

  const [billed, stop] = [[] as string[], new AbortController()];
  const working = group.work("bills", (record) => void billed.push(record.text()), {
    signal: stop.signal,
  });
  await expect.poll(countMembers).toBe(2);
  const refused = { code: 64, stdout: "", stderr: expect.stringContaining("a program runs as") };
  expect(await run(line)).toMatchObject(refused);
  for (const partition of [0, 1])
    await client.topic("bills").append([{ value: `${partition}` }], { partition });
  expect(await early[0]?.ended).toMatchObject(refused);
  await expect.poll(() => billed.toSorted()).toEqual(["0", "1"]);

  const asked = start(`${line} --yes --count 1`.split(" "), { cwd, env });
  await expect.poll(countMembers).toBe(2);
  for (const partition of [0, 1])
    await client.topic("bills").append([{ value: "x" }], { partition });
  expect(await asked.ended).toMatchObject({ code: 0, stdout: "x\n" });
  stop.abort();
  await working;
});

test("a resumed import still finds an old value of a key from the lines that it skips", async () => {
  await client.createTopic("prices", { settings: { cleanup: "compact" } });
  const input = [2, 1]
    .map((nth) => `{"partition":${nth},"createdMs":${nth},"key":"ann","value":"${nth}"}\n`)
    .join("");
  const words = "produce -t prices --from-json --from-line 2".split(" ");
  const stderr = expect.stringContaining("line 2 would replace a newer value");
  expect(await cairn(words, { cwd, env, input })).toMatchObject({ code: 1, stderr });
});

test("an export commits nothing if its reader leaves or its output fails", async () => {
  await appendAged("piped", { a: 1, b: 1, c: 1 });
  const flags = "-t piped --group pipe --until end";
  const command = `"${process.execPath}" "${mainFile}" consume ${flags}`;
  expect((await shell(`${command} | head -1`, { cwd, env })).stdout).toBe("a\n");
  expect((await shell(`${command} > /dev/full`, { cwd, env })).code).toBe(1);
  expect(await consume(flags)).toBe("abc");
});

test("an export refuses a group with members before it prints", async () => {
  await appendAged("shared", { a: 1 });
  for await (const _ of client.group("busy").consume(["shared"])) {
    const stderr = expect.stringContaining("the group busy has members");
    expect(await run("consume -t shared --group busy --until end")).toMatchObject({
      code: 1,
      stdout: "",
      stderr,
    });
    break;
  }
});

test("a broken profile stops only the commands that need it", async () => {
  const folder = path.join(cwd, "project");
  mkdirSync(path.join(folder, ".cairn"), { recursive: true });
  const write = (text: string) => writeFileSync(path.join(folder, ".cairn/profile.yaml"), text);
  const list = (...flags: string[]) => cairn(["topics", "list", ...flags], { cwd: folder });
  const [address = ""] = cluster.addresses;
  write("addresses: [");
  expect(await list()).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("not valid YAML"),
  });
  expect(await list("--addr", address, "--plaintext")).toMatchObject({ code: 0 });
  write(`addresses: { n1: "${address}" }\nplaintext: true`);
  expect(await list()).toMatchObject({ code: 0 });
  expect(await list("--as", "ann")).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("no certificates"),
  });
});
