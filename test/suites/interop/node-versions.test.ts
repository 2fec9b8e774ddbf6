// Each version of Node.js that README.md names runs real agents and the client library, in turns on
// the same directories. scripts/ci-tools installs the versions.

import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import type { ServiceError } from "@grpc/grpc-js";
import { afterAll, describe, expect, test } from "vitest";
import { STATUS_DETAILS_TRAILER } from "../../../src/api/proto/rpc-status.ts";
import { LocalCluster } from "../../../src/cli/dev/local-cluster.ts";
import { writeProfile } from "../../../src/cli/profile.ts";
import { StockClient, until } from "../../api/service/stock-client.ts";
import { mainFile, repository, useFolder, useProgram } from "../e2e/program.ts";
import { readClientPems } from "./client-pems.ts";
import { NODE_MAJORS, nodeProgramOf } from "./node-programs.ts";

useProgram();
const folder = useFolder();
const clusters: LocalCluster[] = [];
const values: string[] = [];
const IN_FLIGHT = "in flight";

async function startedWith(nodeProgram: string): Promise<LocalCluster> {
  const cluster = await LocalCluster.create({
    folder: path.join(folder, ".cairn"),
    mainFile,
    nodeProgram,
    clusterId: "0123456789abcdef0123456789abcdef",
    electionTimeoutMs: 500,
    died: (_name, line) => process.stderr.write(`${line}\n`),
  });
  clusters.push(cluster);
  await cluster.startAll();
  await writeProfile(path.join(folder, ".cairn", "profile.yaml"), cluster.profile());
  return cluster;
}

/** Runs a command in the cluster's folder; returns what it printed. */
function cairn(node: string, words: string, input = ""): string {
  const options = { cwd: folder, encoding: "utf8", input } as const;
  const { status, stdout, stderr } = spawnSync(node, [mainFile, ...words.split(" ")], options);
  if (status !== 0) throw new Error(`cairn ${words}: ${stderr}`);
  return stdout;
}

interface Status {
  readonly name: string;
  readonly address: string;
  readonly role: string;
  readonly disk: { readonly index: string };
}

function statusesBy(node: string): Status[] {
  const lines = cairn(node, "status --json").trim().split("\n");
  return lines.map((line) => JSON.parse(line) as Status);
}

afterAll(() => {
  for (const cluster of clusters) cluster.killAll();
});

describe("a cluster on Node.js", () => {
  test.each(NODE_MAJORS)("%s keeps its log and lets calls finish", async (major) => {
    const node = nodeProgramOf(major);
    if (node === null) return;
    execFileSync(node, [`${repository}scripts/build.mjs`], { stdio: "inherit" });
    const cluster = await startedWith(node);
    values.push(`from ${major}`);
    cairn(node, "produce", `${values.at(-1)}\n`);
    const read = cairn(node, "consume").trim().split("\n");
    expect(read.filter((value) => value !== IN_FLIGHT)).toEqual(values);

    const before = statusesBy(node);
    const other = before.find(({ role }) => role === "follower");
    cairn(node, `admin transfer ${other?.name}`);
    const leader = statusesBy(node).find(({ role }) => role === "leader");
    expect(leader?.name).toBe(other?.name);
    expect(leader?.disk.index).toBe("mmap");

    expect(await isAnsweredWhileStopping(cluster, leader as Status)).toBe(true);
    await cluster.stopAll();
  });
});

/** Asks a leader to stop while an append waits for a majority. */
async function isAnsweredWhileStopping(cluster: LocalCluster, leader: Status): Promise<boolean> {
  const signalFollowers = (how: NodeJS.Signals) => {
    for (const name of cluster.names) {
      if (name !== leader.name) process.kill(cluster.pidOf(name) ?? 0, how);
    }
  };
  const pems = readClientPems(cluster.profile(), "root");
  const client = new StockClient(leader.address, pems, leader.name);
  const isStopping = new RegExp(`"pid":${cluster.pidOf(leader.name)},.*"msg":"stopping"`);
  const leaderLog = path.join(folder, ".cairn", `${leader.name}.log`);
  const status = () => client.call("/cairn.v1.Admin/Status", {});
  const { lastIndex } = await status();
  signalFollowers("SIGSTOP");
  const record = { value: Buffer.from(IN_FLIGHT).toString("base64") };
  const append = client.call("/log.v1.Log/Produce", { record });
  // A refusal that the server explains is an answer, too: it may have lost its leadership.
  const isAnswered = append.then(
    () => true,
    (error: ServiceError) => error.metadata.get(STATUS_DETAILS_TRAILER).length > 0,
  );
  while ((await status())["lastIndex"] === lastIndex);
  const stopped = cluster.end(leader.name, "SIGTERM");
  await until(() => isStopping.test(readFileSync(leaderLog, "utf8")));
  signalFollowers("SIGCONT");
  await stopped;
  client.client.close();
  return isAnswered;
}
