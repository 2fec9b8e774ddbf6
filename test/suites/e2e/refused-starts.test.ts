// Agents that must not start, beside a running cluster.

import path from "node:path";
import { describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { clusterIdOf } from "../../../src/agent/config/member-names.ts";
import { connect } from "../../../src/client/client.ts";
import { naming } from "../../naming.ts";
import { cairn, start } from "./program.ts";

import { useThreeAgents } from "./three-agents.ts";

const { folder, certs, cluster, withClient } = await useThreeAgents();

function flagsOf(name: string, port: number): string[] {
  return [
    ...["--node-name", name, "--certs-dir", certs, "--data-dir", path.join(folder, name)],
    ...["--peers", `${name}=127.0.0.1:${port}`],
  ];
}

describe("a data directory", () => {
  test("in use is refused to a second agent, and the first continues", async () => {
    const [port = 0] = await findFreePorts(1);
    const pid = cluster.pidOf("n1");
    const second = await cairn(["agent", ...flagsOf("n1", port), "--stop-timeout-ms", "100"]);
    expect(second.code).toBe(1);
    expect(second.stderr).toEqual(naming("data-dir:", "n1", `pid ${pid}`));
    expect(cluster.pidOf("n1")).toBe(pid);
    await withClient((client) => client.append([{ value: "still here" }]));
  });

  test("of another cluster, or of another node, is refused with both names", async () => {
    await cluster.end("n3", "SIGTERM");
    const [port = 0] = await findFreePorts(1);
    const own = clusterIdOf("e2e");
    const other = clusterIdOf("name elsewhere");
    const foreign = await cairn(["agent", ...flagsOf("n3", port), "--cluster-id", "elsewhere"]);
    expect(foreign.code).toBe(1);
    expect(foreign.stderr).toEqual(naming("n3", own, "n3", other));
    const flags = [...flagsOf("n2", port), "--data-dir", path.join(folder, "n3")];
    const misplaced = await cairn(["agent", ...flags, "--cluster-id", own]);
    expect(misplaced.code).toBe(1);
    expect(misplaced.stderr).toEqual(naming("n3", own, "n2", own));
    await cluster.start("n3");
  });

  test("with an empty directory founds a cluster only if its settings say so", async () => {
    const [port = 0] = await findFreePorts(1);
    const empty = path.join(folder, "empty");
    const flags = ["--data-dir", empty, "--node-name", "n1", "--rpc-port", String(port)];
    flags.push("--election-timeout-ms", "100");
    const refused = await cairn(["agent", ...flags]);
    expect(refused.code).toBe(64);
    expect(refused.stderr).toContain(`data-dir: ${empty}`);
    const first = start(["agent", ...flags, "--bootstrap"], { env: { CAIRN_INDEX: "file" } });
    await first.says(/"index":"file"[^\n]*"msg":"serving"/);
    await first.says(/"msg":"no-transport-security"/);
    await first.says(/"msg":"became-leader"/);
    // Without certificates nobody can say who they are, and so nobody may do anything.
    const stranger = connect({ addresses: [`127.0.0.1:${port}`] });
    await expect(stranger.append([{ value: "x" }])).rejects.toMatchObject({
      code: "unauthenticated",
    });
    stranger.close();
    first.child.kill("SIGTERM");
    expect(await first.ended).toMatchObject({ code: 0 });
    const again = start(["agent", ...flags]);
    await again.says(/"msg":"became-leader"/);
    again.child.kill("SIGTERM");
    expect(await again.ended).toMatchObject({ code: 0 });
  });
});

describe("an agent", () => {
  test("whose port is in use reports it in one line", async () => {
    const port = Number(cluster.addressOf("n1").split(":")[1]);
    const flags = ["--data-dir", path.join(folder, "late"), "--node-name", "n1"];
    flags.push("--bootstrap", "--rpc-port", String(port), "--stop-timeout-ms", "100");
    const late = await cairn(["agent", ...flags]);
    expect(late.code).toBe(1);
    expect(late.stderr).toMatch(
      /^cairn: rpc-port: cannot listen on 127\.0\.0\.1:\d+: .*EADDRINUSE/,
    );
    expect(late.stderr.trim().split("\n")).toHaveLength(1);
  });

  test("with an invalid policy, certificate or setting names it and does not start", async () => {
    const flags = ["--data-dir", path.join(folder, "wrong"), "--node-name", "n1", "--bootstrap"];
    const policy = await cairn(["agent", ...flags, "--acl-policy-file", "/nowhere/policy.csv"]);
    expect(policy).toMatchObject({
      code: 64,
      stderr: naming("acl-policy-file", "/nowhere/policy.csv", "ENOENT"),
    });
    const noCertificate = await cairn(["agent", ...flags, "--certs-dir", "/nowhere"]);
    expect(noCertificate).toMatchObject({
      code: 64,
      stderr: naming("server-tls-cert-file", "/nowhere/n1.pem", "ENOENT"),
    });
    const key = await cairn(["agent", ...flags], { env: { CAIRN_RPC_PORT: "x" } });
    expect(key).toMatchObject({
      code: 64,
      stderr: naming("rpc-port", "CAIRN_RPC_PORT"),
    });
  });
});
