// The setting `topics` with real agents, and `cairn topics create --if-missing`.

import { rmSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { cairn, jsonLines, type Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();
const ports = await findFreePorts(6);
const ask = (line: string) =>
  cairn(`${line} --certs-dir certs --addr 127.0.0.1:${ports[0]}`.split(" "), { cwd });
beforeAll(async () => {
  await cairn("certs cluster n0=127.0.0.1 n1=127.0.0.1 n2=127.0.0.1".split(" "), { cwd });
});

async function ready(n: number, flags: string, topics: string): Promise<Running> {
  const probes = `127.0.0.1:${ports[3 + n]}`;
  const line = `agent --node-name n${n} --certs-dir certs --rpc-port ${ports[n]} --metrics-addr ${probes} ${flags}`;
  const agent = start(line.split(" "), { cwd, env: { CAIRN_TOPICS: topics } });
  await expect.poll(async () => (await fetch(`http://${probes}/readyz`)).status).toBe(200);
  return agent;
}

async function stop(...agents: Running[]): Promise<void> {
  for (const { child } of agents) child.kill("SIGKILL");
  for (const { ended } of agents) await ended;
}

async function listed(): Promise<string[]> {
  return jsonLines((await ask("topics list --json")).stdout)
    .filter(({ name }) => name !== "default")
    .map(({ name, partitions, settings }) => `${name} ${partitions.length} ${settings.cleanup}`);
}

test("a lone voter creates the missing ones at each start, and makes none delete more", async () => {
  const flags = "--bootstrap --data-dir alone --topic-partitions 2";
  const first = await ready(0, flags, "a:3,b:cleanup=compact,c,e");
  expect(await listed()).toEqual(["a 3 delete", "b 2 compact", "c 2 delete", "e 2 delete"]);
  await ask("topics delete c --yes");
  expect(await ask("topics create a --partitions 9 --if-missing")).toMatchObject({
    code: 0,
    stdout: "the topic a exists with 3 partitions\n",
    stderr: expect.stringContaining("partitions is 3, not 9"),
  });
  expect(await ask("topics create a --cleanup compact --if-missing")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("cleanup policy delete, not compact"),
  });
  expect(await ask("topics create a")).toMatchObject({ code: 1 });
  await ask("topics create d --if-missing");
  expect(await listed()).toEqual(["a 3 delete", "b 2 compact", "d 2 delete", "e 2 delete"]);
  await stop(first);
  const second = await ready(0, flags, "a:5:cleanup=compact,c:1,E");
  expect(await listed()).toEqual([
    "a 3 delete",
    "b 2 compact",
    "c 1 delete",
    "d 2 delete",
    "e 2 delete",
  ]);
  await second.says(/"E".*declared-topic-refused.*"c".*declared-topic-created/s);
  await second.says(/"error".*"a".*policy delete, not compact.*declared-topic-differs/);
  await second.says(/"warn".*"a".*partitions is 3, not 5.*declared-topic-differs/);
  const doctor = await ask("doctor --json");
  expect([doctor.code, doctor.stdout]).toEqual([
    1,
    expect.stringContaining("topic-policy-differs"),
  ]);
  await ask("topics configure a --cleanup compact --yes");
  expect((await ask("doctor --json")).stdout).not.toContain("topic-policy-differs");
  await stop(second);
});

test("the cluster's cleanup policy holds for every new topic that names none", async () => {
  const flags = "--bootstrap --data-dir policy --topic-cleanup compact";
  const agent = await ready(0, flags, "a,b:cleanup=delete");
  await ask("topics create c");
  await ask("topics create d --cleanup delete");
  expect(await listed()).toEqual(["a 1 compact", "b 1 delete", "c 1 compact", "d 1 delete"]);
  await stop(agent);
});

test("members with different lists all become ready, and the doctor warns", async () => {
  const peers = [0, 1, 2].map((n) => `n${n}=127.0.0.1:${ports[n]}`);
  const agents = await Promise.all(
    [0, 1, 2].map((n) => ready(n, `--data-dir differs${n} --peers ${peers}`, `a,only${n}`)),
  );
  expect((await ask("doctor")).stdout).toContain("n0 versus n1 versus n2 [topics-differ]");
  await stop(...agents);
});

test("three voters create them once, and no restart or lost disk brings a deleted one back", async () => {
  const peers = [0, 1, 2].map((n) => `n${n}=127.0.0.1:${ports[n]}`);
  const all = (...nodes: number[]) =>
    Promise.all(nodes.map((n) => ready(n, `--data-dir n${n} --peers ${peers}`, "a:3,b")));
  const first = await all(0, 1, 2);
  expect(await listed()).toEqual(["a 3 delete", "b 1 delete"]);
  await ask("topics delete b --yes");
  await stop(...first);

  // n0 bootstraps a second cluster by mistake. Its declared topics must not keep it there.
  rmSync(path.join(cwd, "n0"), { recursive: true });
  const wiped = await ready(0, "--data-dir n0 --bootstrap", "a:3,b");
  const others = await all(1, 2);
  await wiped.says(/second-founding-kept-aside/);
  await expect
    .poll(async () => (await ask("doctor")).stdout, { interval: 1000 })
    .toMatch(/: b \[topics-missing].*no faults/s);
  expect(await listed()).toEqual(["a 3 delete"]);
  await stop(wiped, ...others);
});
