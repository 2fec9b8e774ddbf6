// Long timers of real programs, with their default values. A cluster of one has no elections, so a
// jump of the clock disturbs nothing else.

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import path from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../src/client/client.ts";
import { cairn, mainFile, Running, repository, useFolder, useProgram } from "../e2e/program.ts";
import { DAY, HOUR, MINUTE, SECOND, ShiftedClock } from "./rig/clock.ts";

const cwd = useFolder();
let clock: ShiftedClock;
beforeAll(async () => {
  clock = await ShiftedClock.create();
  const nodes = ["files", "first", "second"].map((name) => `${name}=127.0.0.1`);
  expect((await cairn(["certs", "cluster", ...nodes], { cwd })).code).toBe(0);
});
afterAll(() => clock.close());
useProgram();

/** It ends with the test. */
function node(...words: string[]): Running {
  const program = new Running(process.execPath, words, { cwd, env: clock.env });
  onTestFinished(async () => {
    program.child.kill("SIGKILL");
    await program.ended;
  });
  return program;
}

const run = (line: string) => node(mainFile, ...line.split(" "));

async function agent(name: string, flags = "--certs-dir certs") {
  const [port = 0, kafka = 0] = await findFreePorts(2);
  const ports = `--rpc-port ${port} --kafka-addr 127.0.0.1:${kafka}`;
  const program = run(`agent --node-name ${name} --data-dir ${name} --bootstrap ${ports} ${flags}`);
  await program.says(/became-leader/);
  return { program, address: `127.0.0.1:${port}`, kafka };
}

/** An agent with the topic `orders`, and a client that has the real time. */
async function withOrders(name: string) {
  const { address } = await agent(name, "--allow-everyone");
  const client = connect({ addresses: [address] });
  onTestFinished(() => client.close());
  await client.createTopic("orders");
  return { address, client };
}

/** A worker that gets one record. `more` is the source of its handler and its options. */
async function work(name: string, more: string) {
  const { address, client } = await withOrders(name);
  await client.topic("orders").append([{ value: "a" }]);
  const library = JSON.stringify(path.join(repository, "dist/bundle/library/client.js"));
  const source = `import { connect } from ${library};
    await connect({ addresses: ["${address}"] }).group("g").work("orders", ${more});`;
  const retriesSetAside = async () =>
    (await client.listTopics()).filter(
      (topic) => topic.name.includes(".retry-") && topic.partitions[0]?.endOffset !== 0,
    ).length;
  return { program: node("--input-type=module", "-e", source), retriesSetAside };
}

/** Checks that the program says it again after that time, and not much earlier. */
async function expectReminder(program: Running, text: string, everyMs: number): Promise<void> {
  const count = () => program.output.split(text).length - 1;
  await expect.poll(() => clock.jump(SECOND).then(count)).toBe(1);
  await clock.pass(everyMs / 2, everyMs / 10);
  expect(count()).toBe(1);
  await clock.pass(everyMs * 0.6, everyMs / 10);
  await expect.poll(() => clock.jump(SECOND).then(count)).toBe(2);
}

test.each([
  ["without calls", "idle", "", 15],
  ["beyond age-ms", "aged", " --limits age-ms=8m", 8],
])("connections %s are closed", async (_, name, limits, minutes) => {
  const { address, kafka } = await agent(name, `--allow-everyone${limits}`);
  const grpc = connectHttp2(`http://${address}`);
  const broker = connectTcp(kafka, "127.0.0.1").resume();
  // ApiVersions, version 0.
  broker.write(Buffer.from("0000000a0012000000000001ffff", "hex"));
  await Promise.all([once(grpc, "remoteSettings"), once(broker, "data")]);
  const ping = () => new Promise((resolve) => grpc.ping(resolve));
  for (let passedMs = 0; passedMs < (minutes - 3) * MINUTE; passedMs += 30 * SECOND) {
    await clock.jump(30 * SECOND);
    // The server's own ping gets its answer before the next jump.
    expect(await ping()).toBeNull();
  }
  expect([grpc.closed, broker.closed]).toEqual([false, false]);
  const ends = Promise.all([once(grpc, "goaway"), once(broker, "close")]);
  await clock.pass(4 * MINUTE, 30 * SECOND);
  await ends;
});

test("a transaction may stay open for 15 minutes, and is then aborted", async () => {
  const { client } = await withOrders("transactions");
  const openFor = (minutes: number) =>
    client.transaction(
      async (tx) => {
        await tx.topic("orders").append([{ value: "a" }]);
        await clock.pass(minutes * MINUTE, 30 * SECOND);
        if (minutes > 15) await expect.poll(() => client.listTransactions()).toEqual([]);
      },
      { timeoutMs: 15 * MINUTE },
    );
  await openFor(13);
  await expect(openFor(16)).rejects.toMatchObject({
    code: expect.stringMatching(/producer-fenced|transaction-state/),
  });
});

test("a worker runs retries after an hour and after 30 days, which is beyond a timer of Node.js", async () => {
  const worker = await work(
    "retries",
    `(_, { attempt }) => { console.log("attempt", attempt); throw new Error("later"); },
     { retries: 0, retryDelaysMs: [${HOUR}, ${30 * DAY}], deadLetter: "dead" }`,
  );
  for (const [attempt, delayMs] of [
    [1, HOUR],
    [2, 30 * DAY],
  ] as const) {
    // The delay begins when the record has reached its retry topic.
    await expect.poll(worker.retriesSetAside).toBe(attempt);
    await clock.pass(0.9 * delayMs, delayMs / 10);
    expect(worker.program.output).not.toContain(`attempt ${attempt + 1}`);
    await clock.pass(0.2 * delayMs, delayMs / 10);
    await worker.program.says(new RegExp(`attempt ${attempt + 1}`));
  }
});

test("a worker gives up a handler that hangs for five minutes", async () => {
  const { program } = await work(
    "hangs",
    `(_, { lost }) => new Promise((resolve) => {
       console.log("began");
       lost.onabort = () => resolve(console.log("lost"));
     })`,
  );
  await program.says(/began/);
  // Its heartbeats must keep up.
  await clock.pass(4 * MINUTE, 2 * SECOND);
  expect(program.output).not.toContain("lost");
  await clock.pass(MINUTE, 2 * SECOND);
  await program.says(/^lost/m);
});

test("an agent says every ten minutes that a changed file is unusable", async () => {
  writeFileSync(path.join(cwd, "policy.csv"), "p, root, *, admin\n");
  const { program } = await agent("files", "--certs-dir certs --acl-policy-file policy.csv");
  writeFileSync(path.join(cwd, "policy.csv"), "nonsense\n");
  await expectReminder(program, "-not-reloaded", 10 * MINUTE);
});

test("a node that the cluster has not added says so every five minutes", async () => {
  const { address } = await agent("first");
  const [port] = await findFreePorts(1);
  const peers = `first=${address},second=127.0.0.1:${port}`;
  const second = run(
    `agent --node-name second --data-dir second --peers ${peers} --certs-dir certs`,
  );
  await expectReminder(second, "not-a-member", 5 * MINUTE);
});

test("the index of record times is saved every five minutes", async () => {
  const { client } = await withOrders("times");
  const saved = async () => {
    await clock.jump(20 * SECOND);
    try {
      return readFileSync(path.join(cwd, "times", "time-index"), "hex");
    } catch {
      return "";
    }
  };
  const fill = () => client.topic("orders").append(Array(100).fill({ value: "a".repeat(20_000) }));
  await fill();
  await expect.poll(saved).not.toBe("");
  const [first, firstMs] = [await saved(), clock.nowMs()];
  await fill();
  await expect.poll(saved).not.toBe(first);
  expect(clock.nowMs() - firstMs).toBeGreaterThan(3 * MINUTE);
});

// These two come last, because the certificates of the other tests end meanwhile.
test("a certificate is valid an hour early, and an agent warns daily of its end", async () => {
  await run("certs init --dir ending-certs").ended;
  await run("certs node ending --host 127.0.0.1 --days 365 --dir ending-certs").ended;
  const { validFrom, validTo } = new X509Certificate(
    readFileSync(`${cwd}/ending-certs/ending.pem`),
  );
  expect(clock.nowMs() - Date.parse(validFrom)).toBeGreaterThanOrEqual(HOUR);
  await clock.jump(Date.parse(validTo) - clock.nowMs() - 20 * DAY);
  const { program } = await agent("ending", "--certs-dir ending-certs");
  await expectReminder(program, "certificate-expires-soon", DAY);
});

test("an agent warns of the authority's end after ten years, although its own certificate is new", async () => {
  const { validTo } = new X509Certificate(readFileSync(`${cwd}/certs/ca.pem`));
  await clock.jump(Date.parse(validTo) - clock.nowMs() - 20 * DAY);
  const renewed = await run("certs node old --host 127.0.0.1").ended;
  expect(renewed.code, renewed.stderr).toBe(0);
  const { program } = await agent("old");
  expect(program.output).toMatch(/ca\.pem.*certificate-expires-soon/);
});
