// Reads of what the asked member does not have yet.

import { Client, credentials, status } from "@grpc/grpc-js";
import { expect, onTestFinished, test } from "vitest";
import { FetchRequest } from "../../src/api/proto/generated/messages.ts";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { readBatchCall } from "../../src/client/calls.ts";
import { ProgramTime } from "../../src/client/client-time.ts";
import { Routes } from "../../src/client/connection/routes.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { until } from "../until.ts";

test("a local read is out of range only beyond the cluster's end, or without a leader", async () => {
  const cluster = await startCluster({ nodes: 3, electionTimeoutMs: 2000 });
  onTestFinished(() => cluster.stop());
  await cluster.client.append([{ value: "0" }]);
  const leader = await cluster.leader();
  const nth = cluster.names.findIndex((name) => name !== leader);
  const name = cluster.names[nth] as string;
  const routes = new Routes(cluster.addresses.slice(nth, nth + 1), null, null, new ProgramTime());
  onTestFinished(() => routes.close());
  const channel = routes.toAny().next();
  const read = (offset: number) =>
    readBatchCall({ kind: "offset", offset }, "local", undefined)
      .attempt(channel, 1000)
      .then(
        ({ batches }) => batches.length,
        ({ code }) => code,
      );
  await until(async () => (await read(0)) === 1);
  cluster.isolate(name);
  await cluster.client.append([{ value: "1" }, { value: "2" }]);
  expect(["not-serving", "deadline-exceeded"]).toContain(await read(2));
  await until(async () => (await read(2)) === "offset-out-of-range");
  cluster.heal();
  await until(async () => (await read(2)) === 1);
  await until(async () => (await read(9)) === "offset-out-of-range");
});

test("a gRPC call without a consistency gets no stale answer from a member that is cut off", async () => {
  const cluster = await startCluster({ nodes: 3, electionTimeoutMs: 2000 });
  onTestFinished(() => cluster.stop());
  await cluster.client.append([{ value: "0" }]);
  await cluster.client.commitCursor("c", 1);
  await cluster.client.group("g").commit("default", 1);
  const leader = await cluster.leader();
  const nth = cluster.names.findIndex((name) => name !== leader);
  const grpc = new Client(cluster.addresses[nth] as string, credentials.createInsecure());
  onTestFinished(() => grpc.close());
  const same = (bytes: Buffer) => bytes;
  // Each request as a generated client sends it, and the tag of its `consistency`.
  const calls = [
    [RPC.Read, [], 0x40],
    [RPC.FetchCursor, [0x0a, 1, "c".charCodeAt(0)], 0x10],
    [RPC.ListCursors, [], 0x10],
    [RPC.ListTopics, [], 0x10],
    [RPC.ListGroups, [], 0x10],
  ] as const;
  const answered = async (isLocal: boolean) => {
    const answers = calls.map(([{ path }, fields, tag]) => {
      const request = Buffer.from([...fields, ...(isLocal ? [tag, 1] : [])]);
      const options = { deadline: Date.now() + 1000 };
      return new Promise((resolve) =>
        grpc.makeUnaryRequest(path, same, same, request, options, (error) => resolve(!error)),
      );
    });
    return (await Promise.all(answers)).filter(Boolean).length;
  };
  await until(async () => (await answered(false)) === calls.length);
  cluster.isolate(cluster.names[nth] as string);
  await cluster.client.append([{ value: "1" }]);
  expect(await answered(false)).toBe(0);
  const withoutDeadline = await new Promise((resolve) =>
    grpc.makeUnaryRequest(RPC.Read.path, same, same, Buffer.alloc(0), resolve),
  );
  expect(withoutDeadline).toMatchObject({ code: status.UNAVAILABLE });
  await until(async () => (await answered(true)) === calls.length);
  cluster.heal();
  await until(async () => (await answered(false)) === calls.length);
});

test("a message of Fetch that only adds credit causes no round trip", () => {
  expect(FetchRequest.decode(Uint8Array.of(0x20, 100))).toMatchObject({ consistency: "local" });
});
