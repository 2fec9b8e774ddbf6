// Three real agents on loopback that are killed or stopped. It covers what a simulator
// cannot: sockets, TLS, a real disk and signals.

import "../../built.ts";
import { readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import {
  createAuthority,
  createClientCertificate,
} from "../../../src/cli/security/certificate-authority.ts";
import type { CairnClient } from "../../../src/client/client.ts";
import { cairn } from "../e2e/program.ts";
import { useThreeAgents } from "../e2e/three-agents.ts";

const { folder, certs, died, cluster, addresses, withClient } = await useThreeAgents();

/** The values from `from` to the end of the log, as one node has them: waits until it has them. */
function valuesAt(name: string, from: number, end: number): Promise<string[]> {
  return withClient(
    async (client) => {
      const values: string[] = [];
      for await (const { value } of client.read({ from, follow: true, limit: end - from })) {
        values.push(Buffer.from(value).toString());
      }
      return values;
    },
    [name],
  );
}

async function leaderOf(client: CairnClient): Promise<string> {
  // Once there is one.
  await client.checkTail();
  const servers = await client.servers();
  const leader = servers.find(({ isLeader }) => isLeader);
  if (leader === undefined) throw new Error(`nobody leads: ${JSON.stringify(servers)}`);
  return leader.id;
}

function logOf(name: string): Record<string, unknown>[] {
  const lines = readFileSync(path.join(folder, `${name}.log`), "utf8")
    .trim()
    .split("\n");
  return lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
}

describe("a cluster of three agents", () => {
  test("continues when its leader is killed, which returns with the same log", async () => {
    const values = Array.from({ length: 60 }, (_, at) => `value ${at}`);
    await withClient(async (client) => {
      const victim = await leaderOf(client);
      const offsets: number[] = [];
      const from = await client.checkTail();
      let killed: Promise<void> | null = null;
      for (const [at, value] of values.entries()) {
        const appended = client.append([{ value }]);
        if (at === 30) killed = cluster.end(victim, "SIGKILL");
        offsets.push((await appended).offset);
      }
      await killed;
      expect(offsets).toEqual(values.map((_, at) => from + at));
      expect(await leaderOf(client)).not.toBe(victim);
      await cluster.start(victim);
      for (const name of cluster.names) {
        expect(await valuesAt(name, from, from + values.length), name).toEqual(values);
      }
      expect(logOf(victim).findLast(({ msg }) => msg === "log-opened")).toMatchObject({
        cleanStop: false,
      });
    });
  });

  test("loses nothing when all three are killed and started again at once", async () => {
    const { offset, end } = await withClient(async (client) => {
      const appended = await client.append([{ value: "before the kill" }]);
      return { offset: appended.offset, end: appended.offset + 1 };
    });
    await Promise.all(cluster.names.map((name) => cluster.end(name, "SIGKILL")));
    await cluster.startAll();
    expect(await withClient((client) => client.checkTail())).toBe(end);
    for (const name of cluster.names) {
      expect(await valuesAt(name, offset, end), name).toEqual(["before the kill"]);
    }
  });

  test("stops cleanly on SIGTERM and reports it at the next start", async () => {
    const name = await withClient(leaderOf);
    await cluster.end(name, "SIGTERM");
    expect(logOf(name).at(-1)).toMatchObject({ msg: "stopped", level: "info" });
    expect(logOf(name).some(({ msg }) => msg === "handed-over")).toBe(true);
    await withClient((client) => client.append([{ value: "while one was away" }]));
    await cluster.start(name);
    const opened = logOf(name).findLast(({ msg }) => msg === "log-opened");
    expect(opened).toMatchObject({ cleanStop: true, tornBytes: 0 });
    expect(died).toEqual([]);
  });

  test("reports which index is in use", () => {
    for (const name of cluster.names) {
      const serving = logOf(name).findLast(({ msg }) => msg === "serving");
      expect(["mmap", "file"]).toContain(serving?.["index"]);
    }
  });
});

describe("access", () => {
  const asClient = (subject: string, directory = certs) => [
    ...["--certs-dir", directory, "--as", subject, "--addr", addresses().join(",")],
  ];

  test("the subject root may produce and consume, the subject nobody may not", async () => {
    const root = await cairn(["produce", ...asClient("root")], { input: "by root\n" });
    expect(root).toMatchObject({ code: 0 });
    const produced = await cairn(["produce", ...asClient("nobody")], { input: "x\n" });
    expect(produced.code).toBe(1);
    expect(produced.stderr).toContain("nobody not permitted to produce to * [permission-denied]");
    const consumed = await cairn(["consume", "--count", "1", ...asClient("nobody")]);
    expect(consumed).toMatchObject({ code: 1, stdout: "" });
    expect(consumed.stderr).toContain("nobody not permitted to consume to * [permission-denied]");
  });

  test("a root of another authority gets no connection", async () => {
    const strange = path.join(folder, "strange");
    const authority = await createAuthority(strange, "Somebody else's CA");
    await createClientCertificate(authority, strange, "root");
    const refused = await cairn(["members", ...asClient("root", strange)]);
    expect(refused).toMatchObject({ code: 1, stdout: "" });
    expect(refused.stderr).toContain("no member answers");
  });
});
