// Users and rules in the log of three real agents, from `cairn access enable` to a restore. The tests
// are the steps of one story.

import { pbkdf2Sync } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { get, request } from "node:https";
import path from "node:path";
import { Kafka, logLevel } from "kafkajs";
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { CreateAcls } from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import { AlterUserScramCredentials } from "../../../../src/api/kafka/protocol/operator-apis.ts";
import { connect } from "../../../../src/client/client.ts";
import { serveConsole } from "../../../../src/console/server.ts";
import { errorsIn, RawClient } from "../../../api/kafka/raw-client.ts";
import { rule } from "../../../api/service/rules.ts";
import { until } from "../../../until.ts";
import { cairn, type Running, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const all = (await findFreePorts(9)).map((port) => `127.0.0.1:${port}`);
const [addresses, rests, brokers] = [all.slice(0, 3), all.slice(3, 6), all.slice(6)];
const password = "open-sesame";
const salt = Buffer.from("salt");
const saltedPassword = pbkdf2Sync(password, salt, 4096, 64, "sha512");
const agents: Running[] = [];
const run = (line: string) => cairn(line.split(" "), { cwd, input: password });
const ask = (line: string) => run(`${line} --certs-dir certs --addr ${addresses.join()}`);
await run("certs cluster n0=127.0.0.1 n1=127.0.0.1 n2=127.0.0.1");
const pem = (name: string) => readFileSync(path.join(cwd, "certs", `${name}.pem`));
const ca = pem("ca");
const root = { ca, cert: pem("root-client"), key: pem("root-client-key") };
const clientOf = (user?: string) =>
  connect({ addresses, timeoutMs: 60_000, credentials: user ? { ca, user, password } : root });

function startAgent(nth: number, directory = `n${nth}`, members = addresses): void {
  const line = `agent --node-name n${nth} --data-dir ${directory} --certs-dir certs --password-login --segment-bytes 65536
    --peers ${members.map((address, at) => `n${at}=${address}`)} --rest-addr ${rests[nth]} --kafka-addr ${brokers[nth]}
    --kafka-users-file users.txt${agents.length < 3 ? ` --record recording${nth}` : ""}`;
  agents[nth] = start(line.split(/\s+/), { cwd });
}

async function kill(nth: number): Promise<void> {
  agents[nth]?.child.kill("SIGKILL");
  await agents[nth]?.ended;
}

async function access(line: string): Promise<string> {
  const { code, stdout, stderr } = await ask(`access ${line}`);
  expect(code, stderr).toBe(0);
  return stdout;
}

/** The status of a read over REST at one member; 0 if it does not listen. */
function readAt(nth: number, user?: string): Promise<number> {
  const login = user ? { ca, auth: `${user}:${password}` } : root;
  const sent = get(`https://${rests[nth]}/topics/orders/records/0?partition=0`, {
    ...login,
    agent: false,
  });
  return once(sent, "response").then(
    ([response]) => response.resume().statusCode,
    () => 0,
  );
}

/** The first answer that a client takes as final. */
async function finalAt(nth: number, user?: string): Promise<number> {
  let status = 0;
  await until(async () => {
    status = await readAt(nth, user);
    return status !== 0 && status < 500;
  }, 60_000);
  return status;
}

function kafkaAt(nth: number): RawClient {
  const client = new RawClient(brokers[nth] as string, root);
  onTestFinished(() => client.close());
  return client;
}

describe("users and rules in the log", { timeout: 180_000 }, () => {
  beforeAll(async () => {
    await run("users add filed");
    expect((await cairn(["users", "add", "filed"], { cwd, input: "other" })).stderr).toContain(
      "--replace",
    );
    await run("users add filed --replace");
    for (const nth of addresses.keys()) startAgent(nth);
    for (const agent of agents) await agent.says(/"feature-level-raised"/);
  }, 120_000);

  test("nothing changes until they are enabled", async () => {
    expect(errorsIn(await kafkaAt(0).send(CreateAcls, { creations: [{}] }))).toEqual([54]);
    expect((await ask("access add-user shop")).stderr).toContain("cairn access enable");
    await access("enable");
  });

  test("one command gives a producer or a worker all that it needs", async () => {
    for (const name of ["shop", "billing"]) await access(`add-user ${name}`);
    await access("allow shop --producer --topic orders");
    await access(
      "allow billing --worker --topic orders --group Bills --dead-letter dead --retries",
    );
    await using shop = clientOf("shop");
    await shop.createTopic("orders", { ifMissing: true });
    await shop.topic("orders").append([{ value: "one" }]);
    await using billing = clientOf("billing");
    const stop = new AbortController();
    const options = { retries: 0, retryDelaysMs: [100], deadLetter: "dead", signal: stop.signal };
    const working = billing
      .group("Bills")
      .work("orders", () => Promise.reject(new Error("no")), options);
    const hasLetter = async () =>
      (await billing
        .topic("dead")
        .checkTail({ partition: 0 })
        .catch(() => 0)) > 0;
    const awaitsReplay = async () =>
      (await billing.group("Bills").describe()).positions.some(
        ({ topic, offset }) => topic.endsWith(".retry-0s.orders") && offset !== null,
      );
    await Promise.race([working, until(hasLetter, 60_000).then(() => until(awaitsReplay, 60_000))]);
    stop.abort();
    await working;
    expect(agents.flatMap(({ output }) => output.match(/.*"denied"/g) ?? [])).toEqual([]);
    expect([await finalAt(1, "billing"), await finalAt(1, "shop")]).toEqual([200, 403]);
    expect(await access("explain shop write topic/orders")).toBe(
      "allowed: the log has the rule: allow shop write topic/orders\n",
    );
    expect(await access("explain root read topic/orders")).toMatch(
      /built-in policy:\d+: p, root, \*, consume/,
    );
  });

  test("a replay writes only to topics that its caller has named", async () => {
    await using admin = clientOf();
    await using billing = clientOf("billing");
    await admin.createTopic("payouts");
    const headers = { "cairn-dead-topic": "payouts", "cairn-dead-partition": "0" };
    const forged = [{ value: "forged", headers }];
    await billing.topic("dead").append(forged);
    expect((await ask("topics replay dead --skip-refused")).stderr).toContain(
      "--allow-topic orders",
    );
    expect((await ask("topics replay dead --allow-topic orders")).stderr).toContain(
      "names the topic payouts",
    );
    await expect(admin.retryDeadLetter("dead", { offset: 1 })).rejects.toMatchObject({
      code: "change-refused",
    });
    expect(
      (await admin.replayDeadLetters("dead", { allGroups: true, dryRun: true })).replayed,
    ).toEqual({
      payouts: 1,
    });
    expect(await admin.topic("payouts").checkTail()).toBe(0);
    await admin.createTopic("payouts-dead");
    await admin.topic("payouts-dead").append(forged);
    const { replayed } = await admin.replayDeadLetters("payouts-dead", { allGroups: true });
    expect(replayed).toEqual({ payouts: 1 });
  });

  test("a replay asks for the group's name if its workers may lack the right to read it", async () => {
    await using admin = clientOf();
    await admin.group("old").reset("payouts", "earliest", { create: true });
    const facts = Object.entries({ topic: "payouts", partition: 0, offset: 0, group: "old" });
    const headers = facts.map(([name, value]) => ({
      name: `cairn-dead-${name}`,
      value: `${value}`,
    }));
    await admin.topic("payouts-dead").append([{ value: "late", headers }]);
    await expect(admin.replayDeadLetters("payouts-dead")).rejects.toThrow("may lack the right");
    const { replayed } = await admin.replayDeadLetters("payouts-dead", { group: "old" });
    expect(replayed).toEqual({ "old.retry-0s.payouts": 1 });
  });

  test("the console lists and searches them", async () => {
    const server = await serveConsole({ addresses, credentials: root }, 0);
    onTestFinished(() => server.close());
    const headers = { authorization: `Bearer ${server.url.split("=")[1]}` };
    const response = await fetch(new URL("/api/access", server.url), {
      method: "POST",
      headers,
      body: '{"search":"shop"}',
    });
    expect(await response.json()).toMatchObject({
      users: { rows: [{ name: "shop", place: "log" }] },
      rules: { rows: [{ operation: "create" }, { operation: "write", object: "topic/orders" }] },
    });
  });

  test("every broker takes Kafka's changes", async () => {
    for (const nth of brokers.keys()) {
      const [kafka, name] = [kafkaAt(nth), `k${nth}`];
      const upsertions = [{ name, mechanism: 2, iterations: 4096, salt, saltedPassword }];
      const binding = {
        resourceType: 2,
        principal: `User:${name}`,
        host: "127.0.0.1",
        operation: 3,
        permissionType: 3,
      };
      const names = ["orders", ...Array.from({ length: 120 }, (_, at) => `${at}`.padEnd(249, "x"))];
      expect(errorsIn(await kafka.send(AlterUserScramCredentials, { upsertions }))).toEqual([]);
      expect(
        errorsIn(
          await kafka.send(CreateAcls, {
            creations: names.map((resourceName) => ({ ...binding, resourceName })),
          }),
        ),
      ).toEqual([]);
      expect(await finalAt(nth, name)).toBe(200);
      await agents[nth]?.says(new RegExp(`"subject":"root".*set password: ${name} `));
      for (const topic of names)
        await agents[nth]?.says(new RegExp(`add rule: allow ${name} read topic/${topic}`));
    }
    const sasl = { mechanism: "scram-sha-512", username: "shop", password } as const;
    const admin = new Kafka({ brokers, ssl: { ca }, sasl, logLevel: logLevel.NOTHING }).admin();
    onTestFinished(() => admin.disconnect());
    await admin.connect();
    expect(await admin.listTopics()).toEqual(["orders"]);
  });

  test("REST's probe needs no password, and no record keeps the caller's", async () => {
    const statusAt = async (path: string, options: object) => {
      const sent = request(`https://${rests[0]}${path}`, { ca, agent: false, ...options });
      const [response] = await once(sent.end("method" in options ? "x" : undefined), "response");
      return response.resume().statusCode;
    };
    await expect.poll(() => statusAt("/readyz", {})).toBe(200);
    expect(await statusAt("/topics", {})).toBe(401);
    const posted = { method: "POST", auth: `shop:${password}` };
    expect(await statusAt("/topics/orders/values?keepHeaders=Authorization", posted)).toBe(400);
  });

  test.each([
    ["k0", "deny k0 --operation read --topic ord*", "permission-denied", 403],
    ["k1", "remove-user k1", "unauthenticated", 401],
  ])("an open stream of %s ends after: %s", async (user, line, code, status) => {
    await using reader = clientOf(user);
    await using shop = clientOf("shop");
    const records = reader.topic("orders").read({ follow: true });
    await records.next();
    await access(line);
    await shop.topic("orders").append([{ value: `after ${user}` }]);
    const readOn = async () => {
      for await (const record of records) expect(record.text()).not.toBe(`after ${user}`);
    };
    await expect(readOn()).rejects.toMatchObject({ code });
    for (const nth of rests.keys()) expect(await finalAt(nth, user)).toBe(status);
  });

  test("a worker outlives its user's move into the log, a repeated add-user and the end of another worker", async () => {
    await access("allow filed --worker --topic orders --group kept --group retired");
    await using filed = clientOf("filed");
    await using shop = clientOf("shop");
    const [seen, stop] = [new Set<string | null>(), new AbortController()];
    const working = filed
      .group("kept")
      .work("orders", (record) => void seen.add(record.text()), { signal: stop.signal });
    const handles = async (value: string) => {
      await shop.topic("orders").append([{ value }]);
      await Promise.race([working, until(() => seen.has(value), 60_000)]);
    };
    await handles("in the file");
    expect(await ask("access add-user filed")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("cairn users remove filed"),
    });
    await run("users remove filed");
    await using admin = clientOf();
    await until(async () => (await admin.listAccess()).fileUsers.length === 0, 60_000);
    await handles("in the log");
    expect(await ask("access add-user filed --generate")).toMatchObject({
      code: 1,
      stdout: "",
      stderr: expect.stringContaining("exists, and keeps its password"),
    });
    await handles("after the refusal");
    await access("add-user filed --replace");
    const { code, stderr } = await ask(
      "access revoke filed --worker --topic orders --group retired",
    );
    expect(code).toBe(1);
    await access(/revoke filed .*--group retired/.exec(stderr)?.[0] ?? stderr);
    await handles("at the end");
    stop.abort();
    await working;
  });

  test("revoke fails while a wider rule still allows the request", async () => {
    await access("allow wide --operation all --topic a --topic b-* --topic b-1* --whole-cluster");
    expect(await ask("access revoke wide --operation all --topic b-1*")).toMatchObject({
      code: 1,
      stdout: "removed: allow wide all topic/b-1*\n",
      stderr: expect.stringMatching(/read on topic\/b-1\* is still allowed: .*topic\/b-\*/),
    });
    await access("revoke wide --operation all --topic a --topic b-* --whole-cluster");
  });

  test("--like copies grants and denials, may be repeated, and mixes no rights", async () => {
    await access("deny filed --operation read --operation write --topic wages");
    await access("add-user next --like filed");
    expect(
      (await access("add-user next --like filed --replace")).trim().split("\n").slice(1).sort(),
    ).toEqual([
      "allow next read group/kept",
      "allow next read topic/orders",
      "deny next read topic/wages",
      "deny next write topic/wages",
    ]);
    expect((await ask("access add-user shop --like filed --replace")).stderr).toContain(
      "rules that filed lacks",
    );
    expect(await finalAt(0, "next")).toBe(200);
  });

  test("a password that Kafka's API replaces or deletes for one mechanism opens nothing", async () => {
    const change = {
      upsertions: [
        { name: "next", mechanism: 2, iterations: 4096, salt, saltedPassword: Buffer.alloc(64) },
      ],
      deletions: [{ name: "filed", mechanism: 2 }],
    };
    expect(errorsIn(await kafkaAt(0).send(AlterUserScramCredentials, change))).toEqual([]);
    expect([await finalAt(0, "next"), await finalAt(0, "filed")]).toEqual([401, 401]);
    await using admin = clientOf();
    await admin.changeAccess({ removeUsers: ["next", "filed"] });
  });

  test("a wiped member refuses no user while it catches up", async () => {
    await kill(2);
    rmSync(path.join(cwd, "n2"), { recursive: true });
    startAgent(2);
    expect(await finalAt(2, "billing")).toBe(200);
    await until(async () => (await ask("admin transfer n2")).code === 0, 60_000);
  });

  test("no file has a password, and no dump a key", async () => {
    expect(await ask("backup --to saved")).toMatchObject({ code: 0 });
    await kill(0);
    const secrets = [
      password,
      saltedPassword,
      saltedPassword.toString("hex"),
      saltedPassword.toString("base64"),
    ];
    const files = readdirSync(cwd, { recursive: true, encoding: "utf8" })
      .filter((name) => /^(n0|saved|recording)/.test(name))
      .map((name) => path.join(cwd, name));
    const contents = files
      .filter((file) => statSync(file).isFile())
      .map((file) => readFileSync(file));
    for (const bytes of [...contents, ...agents.map(({ output }) => Buffer.from(output))])
      expect(secrets.filter((secret) => bytes.includes(secret))).toEqual([]);
    const { stdout } = await run("log dump n0 --json --values");
    expect(stdout).toContain('"by":"root","changes":["set password: k0 SCRAM-SHA-512"]');
    expect(stdout).not.toMatch(/[\da-f]{64}/);
  });

  test("a recording replays the changes", async () => {
    expect(await run("sim --replay recording0")).toMatchObject({ code: 0 });
  });

  test("a member that missed a revocation, and starts alone, does not serve the user", async () => {
    expect(await access("revoke billing --operation read --topic orders")).toBe(
      "removed: allow billing read topic/orders\n",
    );
    await kill(1);
    await kill(2);
    startAgent(0);
    await until(async () => (await readAt(0, "billing")) !== 0, 60_000);
    await using client = connect({ addresses: addresses.slice(0, 1), credentials: root });
    await until(async () => (await client.status()).state === "serving", 60_000);
    expect(await readAt(0, "billing")).toBe(503);
    await kill(0);
  });

  test("a restore revives nobody until it is resumed", async () => {
    const { stderr } = await run(`restore saved restored --node-name n0 --address ${addresses[0]}`);
    expect(stderr).toContain("(billing, k0, k2, shop)");
    startAgent(0, "restored", addresses.slice(0, 1));
    expect(await finalAt(0)).toBe(200);
    expect(await access("enable")).toContain("suspended");
    expect([await readAt(0, "billing"), await readAt(0, "k2")]).toEqual([503, 503]);
    expect((await ask("access explain billing read topic/orders")).stdout).toContain(
      "allowed after `cairn access resume`",
    );
    await using client = clientOf();
    await client.changeAccess({ removeRules: [rule("allow billing read topic/orders")] });
    await access("resume");
    expect([await finalAt(0, "billing"), await finalAt(0, "k2")]).toEqual([403, 200]);
    expect(await access("list shop")).toBe(
      "user shop\nallow shop create topic/orders\nallow shop write topic/orders\n",
    );
  });
});
