// Real agents that find each other by gossip, without a list of members. The tests use one cluster,
// one after another.

import { rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, test } from "vitest";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { naming } from "../../naming.ts";
import { cairn, jsonLines, type Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
const certs = path.join(folder, "certs");
const names = ["n1", "n2", "n3", "n4"];
const agents = new Map<string, Running>();
let ports: number[] = [];

beforeAll(async () => {
  ports = await findFreePorts(2 * names.length);
  expect(await cairn(["certs", "init", "--dir", certs])).toMatchObject({ code: 0 });
  for (const args of [
    ...names.map((name) => ["node", name, "--host", "127.0.0.1"]),
    ["client", "root"],
  ]) {
    expect(await cairn(["certs", ...args, "--dir", certs])).toMatchObject({ code: 0 });
  }
});

const rpcOf = (name: string) => ports[2 * names.indexOf(name)];
const gossipOf = (name: string) => `127.0.0.1:${ports[2 * names.indexOf(name) + 1]}`;
const dataOf = (name: string) => path.join(folder, name);

/** At other ports from now on. */
async function move(name: string, { gossip }: { gossip: boolean }): Promise<void> {
  const fresh = await findFreePorts(2);
  const place = 2 * names.indexOf(name);
  ports[place] = fresh[0] ?? 0;
  if (gossip) ports[place + 1] = fresh[1] ?? 0;
}

function run(name: string, ...more: string[]): Running {
  const contacts = names.map(gossipOf).join(",");
  const agent = start([
    "agent",
    ...["--node-name", name, "--data-dir", dataOf(name), "--certs-dir", certs],
    ...["--bind-addr", gossipOf(name), "--rpc-port", String(rpcOf(name))],
    ...["--start-join-addrs", contacts, "--election-timeout-ms", "300", ...more],
  ]);
  agents.set(name, agent);
  return agent;
}

/** Returns when it is gone; it is nobody's to ask any more. */
async function end(name: string, signal: NodeJS.Signals): Promise<void> {
  const agent = agents.get(name);
  agents.delete(name);
  agent?.child.kill(signal);
  await agent?.ended;
}

const as = (name: string) => {
  return ["--certs-dir", certs, "--as", "root", "--addr", `127.0.0.1:${rpcOf(name)}`];
};

interface Row {
  readonly id: string;
  readonly address: string;
  readonly role: string;
  readonly standing: string;
  readonly gossip: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly lag: number | null;
}

async function membersSeenBy(name: string): Promise<Row[]> {
  return rowsOf(await cairn(["members", "--json", ...as(name)]));
}

const rowsOf = ({ stdout }: { stdout: string }) => jsonLines(stdout);

/** Asks again and again until what `name` sees of the members is so. */
async function untilMembers(name: string, isSo: (rows: readonly Row[]) => boolean): Promise<Row[]> {
  const deadline = performance.now() + 60_000;
  for (;;) {
    const rows = await membersSeenBy(name);
    if (isSo(rows)) return rows;
    if (performance.now() > deadline) {
      throw new Error(`still ${JSON.stringify(rows)}: ${agents.get(name)?.output.slice(-3000)}`);
    }
    // Each question starts a process, which takes the time of the agents that it waits for.
    await new Promise((soon) => setTimeout(soon, 300));
  }
}

const isVoter = ({ standing }: Row) => standing === "voter";
const votersSeenBy = async (name: string) => (await membersSeenBy(name)).filter(isVoter);

const isVoterAt = (name: string) => (rows: readonly Row[]) => {
  const row = rows.find(({ id }) => id === name);
  return row?.standing === "voter" && row.address === `127.0.0.1:${rpcOf(name)}` && row.lag === 0;
};

/** Of its data directory, as the log has it. */
async function instanceOf(name: string, asked: string): Promise<string> {
  const [status] = rowsOf(await cairn(["status", "--json", ...as(asked)]));
  const members = (status?.members ?? []) as { name: string; instance: string }[];
  return members.find((member) => member.name === name)?.instance ?? "";
}

async function leaderSeenBy(name: string): Promise<string> {
  const rows = await untilMembers(name, (rows) => rows.some(({ role }) => role === "leader"));
  return rows.find(({ role }) => role === "leader")?.id ?? "";
}

/** Some agent says so: whichever leads. */
const anybodySays = (pattern: RegExp) => {
  return Promise.any([...agents.values()].map((agent) => agent.says(pattern)));
};

test("three agents found a cluster, a fourth joins it as a voter", async () => {
  for (const name of ["n1", "n2", "n3"]) run(name, "--bootstrap-expect", "3");
  await anybodySays(/"became-leader"/);
  const produced = await cairn(["produce", ...as("n2")], { input: "one\ntwo\n" });
  expect(produced).toMatchObject({ code: 0 });
  expect((await membersSeenBy("n3")).map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);

  run("n4", "--tags", "zone=z1");
  await anybodySays(/"kind":"add","member":"n4","msg":"discovery-change"/);
  const isSettled = (row: Row) =>
    isVoter(row) && row.lag !== null && row.gossip === "alive" && row.tags["stage"] === "member";
  const rows = await untilMembers("n4", (rows) => rows.filter(isSettled).length === 4);
  expect(rows.find(({ id }) => id === "n4")?.tags).toMatchObject({ zone: "z1", stage: "member" });
  const consumed = await cairn(["consume", "--count", "2", ...as("n4")]);
  expect(consumed.stdout).toBe("one\ntwo\n");
});

test("`rtt` prints the round-trip time, or that there is no such member", async () => {
  const rtt = (...args: string[]) => cairn(["rtt", ...args, ...as("n1")]);
  // Known once n1 has pinged them.
  while ((await rtt("n2", "n4")).code !== 0) await new Promise((soon) => setTimeout(soon, 200));
  const { from, to, ms } = JSON.parse((await rtt("n2", "n4", "--json")).stdout);
  expect([from, to]).toEqual(["n2", "n4"]);
  expect(ms).toBeGreaterThan(0);
  const reported = await rtt("n2");
  expect(reported.stdout).toMatch(/^n1 <-> n2: [\d.]+ ms, estimated\n$/);
  const stranger = await rtt("n9");
  expect(stranger).toMatchObject({ code: 1, stdout: "" });
  expect(stranger.stderr).toContain("n9");
});

/** Gossip picks its receivers at random, so a single event or query may miss a member. */
const LOSSY = { retry: 3, timeout: 30_000 };

test("an event and a query reach all members, and `event --watch` shows them", LOSSY, async () => {
  const watching = start(["event", "--watch", "--json", ...as("n4")]);
  await watching.says(/that n4 receives/);
  const reported = await cairn(["event", "deploy", "v1", "--no-coalesce", ...as("n1")]);
  expect(reported).toMatchObject({ code: 0 });
  await watching.says(/"kind":"event","name":"deploy","payload":"v1","time":\d+,"coalesced":false/);
  await anybodySays(/"event":"deploy","bytes":2,"eventTime":\d+,"msg":"gossip-event"/);

  const asked = await cairn(["query", "cairn:status", "--json", ...as("n2")]);
  expect(asked.code).toBe(0);
  const messages = rowsOf(asked);
  const answers = messages.filter(({ kind }) => kind === "answer");
  expect(answers.map(({ from }) => from).sort()).toEqual(names);
  expect(JSON.parse(answers[0].payload)).toMatchObject({ state: "serving" });
  expect(messages.at(-1)).toMatchObject({ kind: "ended", acks: 4, answers: 4 });
  await watching.says(/"kind":"query","name":"cairn:status","payload":"","from":"n2"/);
  watching.child.kill("SIGINT");
  expect(await watching.ended).toMatchObject({ code: 0 });
});

test("an operator queries some members, and checks that all can be reached", LOSSY, async () => {
  const some = ["--tag", "zone=^z1$", "--timeout", "1", "--relay-factor", "2"];
  const [version, reached, nobody] = await Promise.all([
    cairn(["query", "cairn:version", ...some, ...as("n2")]),
    cairn(["reachability", ...as("n3")]),
    cairn(["query", "x", "--node", "n9", "--timeout", "0.5", ...as("n2")]),
  ]);
  expect(version.stdout).toMatch(/n4: [\d.]+\n.*1 ack, 1 response/s);
  const said = naming("4 acks");
  expect(reached).toMatchObject({ code: 0, stdout: said });
  expect(nobody).toMatchObject({ code: 1 });
  expect(nobody.stdout).toContain("0 acks, 0 responses");
});

test("an invalid query is refused with a reason", async () => {
  const [wrong, large] = await Promise.all([
    cairn(["query", "x", "--tag", "zone=(", ...as("n2")]),
    cairn(["event", "big", "x".repeat(600), ...as("n1")]),
  ]);
  expect(wrong.stderr).toContain("RE2");
  expect(large.stderr).toContain("too long");
});

test("a member that leaves is removed and stops, and joins again when it is started again", async () => {
  const left = await cairn(["leave", "n4", ...as("n2")]);
  expect(left).toMatchObject({ code: 0, stdout: naming("n4") });
  expect(await agents.get("n4")?.ended).toMatchObject({ code: 0 });
  await untilMembers("n1", (rows) => rows.filter(isVoter).length === 3);
  await untilMembers("n1", (rows) => rows.find(({ id }) => id === "n4")?.gossip === "left");

  agents.delete("n4");
  const alive = await cairn(["force-leave", "nobody", ...as("n1")]);
  expect(alive.code).toBe(1);
  expect(alive.stderr).toContain("no member");
  run("n4");
  await untilMembers("n1", isVoterAt("n4"));
});

test("a member that an operator removed stays out while the others restart, until it does", async () => {
  expect(await cairn(["admin", "remove", "n4", ...as("n1")])).toMatchObject({ code: 0 });
  for (const name of ["n1", "n2", "n3"]) {
    await end(name, "SIGTERM");
    await run(name).says(/"serving"/);
    await untilMembers(
      name,
      (rows) => rows.filter(({ gossip }) => gossip === "alive").length === 4,
    );
  }
  await leaderSeenBy("n1");
  // Longer than a new leader takes to add a member.
  const until = performance.now() + 2_000;
  while (performance.now() < until) expect(await votersSeenBy("n1")).toHaveLength(3);
  await end("n4", "SIGTERM");
  run("n4");
  await untilMembers("n1", isVoterAt("n4"));
});

test("a member that is killed and returns at another address is found there", async () => {
  await end("n4", "SIGKILL");
  await move("n4", { gossip: false });
  run("n4");
  await anybodySays(/"kind":"add","member":"n4","msg":"discovery-change"/);
  await untilMembers("n1", isVoterAt("n4"));
  const consumed = await cairn(["consume", "--count", "2", ...as("n4")]);
  expect(consumed.stdout).toBe("one\ntwo\n");
});

test("a member whose directory is gone returns as a new instance, under its old name", async () => {
  const before = await instanceOf("n4", "n1");
  await end("n4", "SIGKILL");
  rmSync(dataOf("n4"), { recursive: true });
  run("n4");
  await agents.get("n4")?.says(/"serving"/);
  const deadline = performance.now() + 30_000;
  while ([before, ""].includes(await instanceOf("n4", "n1"))) {
    if (performance.now() > deadline) throw new Error(`never swapped: ${before}`);
  }
  await untilMembers("n1", isVoterAt("n4"));
  const consumed = await cairn(["consume", "--count", "2", ...as("n4")]);
  expect(consumed.stdout).toBe("one\ntwo\n");
});

const CLEANUP = ["--dead-server-cleanup", "2", "--gossip-encryption", "off", "--bind-addr"];
/** Listens everywhere, and says where others reach it. */
const runEverywhere = (name: string) => {
  const port = gossipOf(name).split(":")[1];
  return run(name, ...CLEANUP, `0.0.0.0:${port}`, "--advertise-addr", "127.0.0.1");
};

test("members that all return at other addresses find each other again", async () => {
  for (const name of names) await end(name, "SIGTERM");
  for (const name of names) await move(name, { gossip: true });
  for (const name of names) runEverywhere(name);
  await anybodySays(/"became-leader"/);
  const produced = await cairn(["produce", ...as("n2")], { input: "three\n" });
  expect(produced).toMatchObject({ code: 0 });
  await untilMembers("n3", (rows) => names.every((name) => isVoterAt(name)(rows)));
});

test("a member that has failed for longer than the configured time is removed", async () => {
  await end("n4", "SIGKILL");
  await anybodySays(/"kind":"remove","member":"n4","msg":"discovery-change"/);
  await untilMembers("n1", (rows) => rows.filter(isVoter).length === 3);
});

test("a member that joins while there is no leader is admitted by the next leader", async () => {
  const leader = await leaderSeenBy("n1");
  await end(leader, "SIGKILL");
  runEverywhere("n4");
  const other = names.find((name) => name !== leader) ?? "";
  await untilMembers(other, isVoterAt("n4"));
  runEverywhere(leader);
  await untilMembers(other, (rows) => names.every((name) => isVoterAt(name)(rows)));
});

test("three voters are kept, however long one of them has failed", async () => {
  const closed = names.find((name) => name !== "n1") ?? "";
  await end(closed, "SIGKILL");
  await untilMembers("n1", (rows) => rows.filter(isVoter).length === 3);
  const next = names.find((name) => name !== "n1" && agents.has(name)) ?? "";
  await end(next, "SIGKILL");
  const failed = (rows: readonly Row[]) => rows.find(({ id }) => id === next)?.gossip === "failed";
  await untilMembers("n1", failed);
  // Longer than the grace that the operator gave.
  const until = performance.now() + 3_000;
  while (performance.now() < until) expect(await votersSeenBy("n1")).toHaveLength(3);
  const refused = await cairn(["force-leave", "n1", ...as("n1")]);
  expect(refused.stderr).toContain("cairn leave n1");
  const forced = await cairn(["force-leave", next, "--prune", ...as("n1")]);
  expect(forced).toMatchObject({ code: 0 });
  expect(await votersSeenBy("n1")).toHaveLength(2);
});

test("encrypted gossip gets a new key while all members run", async () => {
  for (const name of [...agents.keys()]) await end(name, "SIGTERM");
  const [first = "", second = ""] = [
    (await cairn(["keys", "generate"])).stdout.trim(),
    (await cairn(["keys", "generate"])).stdout.trim(),
  ];
  const voters = ["n1", "n4"];
  for (const name of voters) {
    const file = path.join(folder, `${name}-keys.json`);
    writeFileSync(file, JSON.stringify([first]));
    run(name, "--gossip-keyring-file", file);
  }
  await untilMembers("n1", (rows) => rows.filter(({ gossip }) => gossip === "alive").length === 2);
  const keys = (...args: string[]) => cairn(["keys", ...args, ...as("n1")]);
  const piped = (change: string, key: string) =>
    cairn(["keys", change, ...as("n1")], { input: `${key}\n` });
  expect(await piped("remove", first)).toMatchObject({ code: 1 });
  const refused = await keys("install", second);
  expect(refused).toMatchObject({ code: 64, stderr: expect.stringContaining("standard input") });
  expect(refused.stderr + (await keys("list")).stdout).not.toContain(second);
  const untouched = { code: 1, stderr: expect.stringContaining("nothing was changed") };
  expect(await piped("use", second)).toMatchObject(untouched);
  for (const change of ["install", "use"])
    expect(await piped(change, second)).toMatchObject({ code: 0, stderr: "" });
  expect(await piped("remove", first)).toMatchObject({ code: 0 });
  const listed = await keys("list");
  expect(listed.stdout.split("\n")[1]).toBe(`${second}  2/2        2/2`);
  const rows = await membersSeenBy("n4");
  expect(rows.filter(({ gossip }) => gossip === "alive").map(({ id }) => id)).toEqual(voters);

  expect(await piped("install", first)).toMatchObject({ code: 0 });
  await end("n4", "SIGKILL");
  expect(await piped("use", first)).toMatchObject(untouched);
  expect((await keys("list")).stdout).toContain(`${second}  1/2        1/2`);
});
