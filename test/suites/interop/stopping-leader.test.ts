// A leader that is asked to stop still answers the calls that a stock gRPC client has in flight.

import { readFileSync } from "node:fs";
import path from "node:path";
import type { ServiceError } from "@grpc/grpc-js";
import { expect, onTestFinished, test } from "vitest";
import { STATUS_DETAILS_TRAILER } from "../../../src/api/proto/rpc-status.ts";
import { LocalCluster } from "../../../src/cli/dev/local-cluster.ts";
import { connect } from "../../../src/client/client.ts";
import { StockClient, until } from "../../api/service/stock-client.ts";
import { mainFile, useFolder, useProgram } from "../e2e/program.ts";
import { readClientPems } from "./client-pems.ts";

useProgram();
const folder = useFolder();

test("an append that waits for a majority is answered while its leader stops", async () => {
  const cluster = await LocalCluster.create({
    folder: path.join(folder, ".cairn"),
    mainFile,
    clusterId: "0123456789abcdef0123456789abcdef",
    electionTimeoutMs: 2000,
    died: (_name, line) => process.stderr.write(`${line}\n`),
  });
  onTestFinished(() => cluster.killAll());
  await cluster.startAll();
  expect(await isAnsweredWhileStopping(cluster, await findLeader(cluster))).toBe(true);
});

async function findLeader(cluster: LocalCluster): Promise<string> {
  const client = connect({
    addresses: cluster.names.map((name) => cluster.addressOf(name)),
    credentials: readClientPems(cluster.profile(), "root"),
  });
  // After this append, the leader's own first entries are in its log.
  await client.append([{ value: "first" }]);
  const servers = await client.servers();
  client.close();
  const address = servers.find(({ isLeader }) => isLeader)?.address;
  return cluster.names.find((name) => cluster.addressOf(name) === address) ?? "";
}

async function isAnsweredWhileStopping(cluster: LocalCluster, leader: string): Promise<boolean> {
  const signalFollowers = (how: NodeJS.Signals) => {
    for (const name of cluster.names) {
      if (name !== leader) process.kill(cluster.pidOf(name) ?? 0, how);
    }
  };
  const pems = readClientPems(cluster.profile(), "root");
  const client = new StockClient(cluster.addressOf(leader), pems, leader);
  const isStopping = new RegExp(`"pid":${cluster.pidOf(leader)},.*"msg":"stopping"`);
  const leaderLog = path.join(folder, ".cairn", `${leader}.log`);
  const status = () => client.call("/cairn.v1.Admin/Status", {});
  const { lastIndex } = await status();
  signalFollowers("SIGSTOP");
  const record = { value: Buffer.from("in flight").toString("base64") };
  const append = client.call("/log.v1.Log/Produce", { record });
  // A refusal that the server explains is an answer, too: it may have lost its leadership.
  const isAnswered = append.then(
    () => true,
    (error: ServiceError) => error.metadata.get(STATUS_DETAILS_TRAILER).length > 0,
  );
  while ((await status())["lastIndex"] === lastIndex);
  const stopped = cluster.end(leader, "SIGTERM");
  await until(() => isStopping.test(readFileSync(leaderLog, "utf8")));
  signalFollowers("SIGCONT");
  await stopped;
  client.client.close();
  return isAnswered;
}
