// Appends in a row share one stream, and each has its own result, as if it had a call of its own.

import "../built.ts";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { ChannelCredentials, Client } from "@grpc/grpc-js";
import { expect, test } from "vitest";

import { batchRequest } from "../../bench/cluster-run.ts";
import type { CallWatcher } from "../../src/adapters/grpc/grpc-interceptor.ts";
import { RPC } from "../../src/api/proto/rpcs.ts";
import {
  type AppendCall,
  AppendStream,
  AppendStreams,
} from "../../src/client/appends/append-stream.ts";
import { type CairnClient, CairnError } from "../../src/client/client.ts";
import { repository } from "../suites/e2e/program.ts";
import { errorOf, Servers } from "./servers.ts";

const CALL = "Append";
const STREAM = "AppendStream";

const servers = new Servers();
/** The calls and streams of appends that the server got, and which of them have ended. */
let begun: string[] = [];
let ended: string[] = [];

const watcher: CallWatcher = {
  began: ({ path }) => {
    const [, name = ""] = /Log\/(Append\w*)$/.exec(path) ?? [];
    if (name === "") return null;
    begun.push(name);
    return { ended: () => void ended.push(name) };
  },
};

async function start(attemptTimeoutMs = 2000): Promise<CairnClient> {
  [begun, ended] = [[], []];
  await servers.start("n1", { grpc: { watchers: [watcher] } });
  return servers.client({ attemptTimeoutMs });
}

const append = (client: CairnClient, value = "a") => client.append([{ value }]);

/** Appends until the client uses a stream. */
async function openStream(client: CairnClient): Promise<void> {
  while (!begun.includes(STREAM)) await append(client);
}

const until = async (isSo: () => boolean) => {
  while (!isSo()) await new Promise((resolve) => setTimeout(resolve, 5));
};

test("a few appends are calls, and those that follow share a stream until a pause", async () => {
  const client = await start();
  for (let offset = 0; offset < 50; offset++) {
    expect(await append(client)).toEqual({ offset, count: 1, term: 1 });
  }
  expect(begun.slice(0, 3)).toEqual([CALL, CALL, CALL]);
  expect(begun.at(-1)).toBe(STREAM);
  expect(begun.length).toBeLessThan(20);
  await until(() => ended.includes(STREAM));
  await append(client);
  expect(begun.at(-1)).toBe(CALL);
});

test("a program runs until its append on a stream is answered, and then exits with the stream open", async () => {
  const { address } = await servers.start("n1");
  // No timer of the client fires, so nothing ends the stream.
  const program = `
    import { connect } from "cairnlog/client";
    const client = connect({ addresses: ["${address}"], attemptTimeoutMs: 60_000 });
    const { setTimeout } = globalThis;
    globalThis.setTimeout = (act, ms, ...rest) => setTimeout(act, ms >= 5000 ? 2 ** 30 : ms, ...rest);
    for (let nth = 0; nth < 30; nth++) await client.append([{ value: "a" }]);`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program], {
    cwd: repository,
    stdio: ["ignore", "ignore", "inherit"],
    timeout: 60_000,
  });
  expect(await once(child, "exit")).toEqual([0, null]);
  expect(servers.cluster.texts).toHaveLength(30);
});

test("a server that stops does not wait for a stream between appends", async () => {
  const server = await servers.start("n1");
  const credentials = ChannelCredentials.createInsecure();
  const grpc = new Client(server.address, credentials);
  const asIs = (bytes: Buffer) => bytes;
  const call = grpc.makeBidiStreamRequest(RPC.AppendStream.path, asIs, asIs);
  const failed = (what: unknown) => new CairnError("unreachable", String(what));
  // It has no alarms, so no pause ends the stream.
  const time = { now: () => 0, pause: () => Promise.resolve() };
  const ports = { late: failed, errorOf: failed, unanswered: () => failed("unanswered") };
  const stream = new AppendStream({ ...ports, time, open: () => call }, 0);
  await stream.send(batchRequest(1), 60_000);
  const [[status]] = await Promise.all([once(call, "status"), server.grpc.close(600_000)]);
  expect(status.code).toBe(0);
  expect(stream.isOpen).toBe(false);
  grpc.close();
});

test("an append that is refused ends the stream, with its own error", async () => {
  const client = await start();
  await openStream(client);
  const late = await errorOf(client.append([{ value: "b" }], { expectedEndOffset: 1 }));
  expect(late.code).toBe("end-offset-mismatch");
  await append(client, "c");
  expect(servers.cluster.texts.at(-1)).toBe("c");
  expect(servers.cluster.texts).not.toContain("b");
});

test("an append whose answer is lost is sent again, and is in the log once", async () => {
  const client = await start(100);
  await openStream(client);
  const [node] = servers.cluster.nodes;
  node?.mishaps.push("lose-answer", "lose-request");
  await append(client, "b");
  await append(client, "c");
  // On a busy machine further attempts time out.
  expect(client.counts.retries).toBeGreaterThanOrEqual(2);
  expect(client.counts.duplicates).toBeGreaterThanOrEqual(1);
  expect(servers.cluster.texts.filter((text) => /^[bc]$/.test(text))).toEqual(["b", "c"]);
});

test("after a stream without any response, appends are calls again for a while", async () => {
  let now = 0;
  const alarms: (() => void)[] = [];
  const time = {
    now: () => now,
    pause: () => Promise.resolve(),
    alarm: (_ms: number, act: () => void) => {
      alarms.push(act);
      return () => undefined;
    },
  };
  const late = new CairnError("deadline-exceeded", "late");
  const ports = { late: () => late, errorOf: () => late, unanswered: () => late };
  const open = () => {
    const methods = { write: () => true, end: () => undefined, cancel: () => undefined };
    return Object.assign(new EventEmitter(), methods) as unknown as AppendCall;
  };
  const streams = new AppendStreams({ ...ports, time, open });
  const next = (count: number) => Array.from({ length: count }, () => streams.next());
  const [stream] = next(20).filter((each) => each !== null);
  const sent = stream?.send(Buffer.alloc(1), 100);
  for (const act of alarms.splice(0)) act();
  await expect(sent).rejects.toBe(late);
  expect(next(20)).toEqual(Array.from({ length: 20 }, () => null));
  now += 10_000;
  expect(next(20).some((each) => each !== null)).toBe(true);
});

test("appends to other partitions do not wait for the stream", async () => {
  const client = await start();
  await client.createTopic("t", { partitions: 3 });
  await openStream(client);
  const appended = await Promise.all(
    Array.from({ length: 9 }, (_, at) =>
      client.topic("t").append([{ value: `${at}` }], { partition: at % 3 }),
    ),
  );
  expect(appended.flat().length).toBe(9);
  expect(client.counts.retries).toBe(0);
});

test("an append fails at once if the server ends its stream without a response", async () => {
  const call = Object.assign(new EventEmitter(), { write: () => true });
  const never = () => new Error("not expected") as CairnError;
  const unanswered = new CairnError("unreachable", "ended");
  const ports = { late: never, errorOf: never, unanswered: () => unanswered };
  const time = { now: () => 0, pause: () => Promise.resolve() };
  const open = () => call as unknown as AppendCall;
  const sent = new AppendStream({ ...ports, time, open }, 0).send(Buffer.alloc(1), 1000);
  call.emit("end");
  call.emit("status", { code: 0 });
  await expect(sent).rejects.toBe(unanswered);
});

test("closing the client ends an append that waits on the stream", async () => {
  const client = await start();
  await openStream(client);
  servers.cluster.nodes[0]?.mishaps.push("lose-answer");
  const waiting = errorOf(append(client));
  await new Promise((resolve) => setImmediate(resolve));
  client.destroy();
  expect((await waiting).code).toBe("closed");
});
