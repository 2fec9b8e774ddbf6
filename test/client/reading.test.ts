// Which server a client reads from, where it begins, and how a signal ends its calls.

import { describe, expect, test } from "vitest";
import { type CairnClient, connect, type LogRecord } from "../../src/client/client.ts";
import { flattened } from "../../src/client/leavable.ts";
import type { TestServer } from "../api/service/grpc-harness.ts";
import { until } from "../api/service/stock-client.ts";
import { errorOf, fill, Servers } from "./servers.ts";

const servers = new Servers();

async function readAll(client: CairnClient): Promise<string[]> {
  const texts: string[] = [];
  for await (const { offset, value } of client.read()) texts.push(`${offset}${Buffer.from(value)}`);
  return texts;
}

describe("a reader", () => {
  test("reads from followers, even if only the leader was given", async () => {
    const leader = await servers.start("n1");
    const followers = [await servers.start("n2"), await servers.start("n3")];
    const client = servers.client();
    await client.append([{ value: "a" }, { value: "b" }]);
    for (let i = 0; i < 4; i++) expect(await readAll(client)).toEqual(["0a", "1b"]);
    const fetches = ({ node }: TestServer) =>
      node.offered.filter(({ kind }) => kind === "fetch-partitions").length;
    expect(fetches(leader)).toBe(0);
    for (const follower of followers) expect(fetches(follower)).toBeGreaterThan(0);
    await Promise.all(followers.map((follower) => follower.kill()));
    expect(await readAll(client)).toEqual(["0a", "1b"]);
    expect(fetches(leader)).toBeGreaterThan(0);
  });

  test("begins with the first retained record by default", async () => {
    await servers.start("n1");
    const client = servers.client();
    await client.append([{ value: "a" }, { value: "b" }, { value: "c" }]);
    await client.append([{ value: "d" }]);
    await client.trim(2);
    expect(await readAll(client)).toEqual(["2c", "3d"]);
    const removed = await errorOf(client.read({ from: 1 }).next());
    expect([removed.code, removed.facts["startOffset"]]).toEqual(["offset-out-of-range", "2"]);
    await client.trim(4);
    expect(await readAll(client)).toEqual([]);
  });
});

describe("an offset", () => {
  test("beyond the end of the log can be neither read nor committed", async () => {
    await servers.start("n1");
    const client = servers.client();
    await fill(client);
    const bounds = { offset: "11", startOffset: "0", endOffset: "10" };
    const isBeyond = { code: "offset-out-of-range", facts: bounds };
    expect(await errorOf(client.read({ from: 11 }).next())).toMatchObject(isBeyond);
    const commits = [client.commitCursor("mailer", 10), errorOf(client.commitCursor("mailer", 11))];
    expect((await Promise.all(commits))[1]).toMatchObject(isBeyond);
    expect(await client.fetchCursor("mailer")).toMatchObject({ offset: 10 });
    await client.commitCursor("mailer", 11, { anyOffset: true });
  });

  test("that another client has written can be committed", async () => {
    await servers.start("n1");
    await fill(servers.client());
    const client = servers.client();
    await client.commitCursor("mailer", 10, { expected: null });
    expect(await client.fetchCursor("mailer")).toMatchObject({ offset: 10 });
  });

  test("that was trimmed is an error, or replaced as the program says", async () => {
    const { node } = await servers.start("n1");
    const client = servers.client();
    await fill(client);
    await client.append([{ value: "b" }]);
    await client.trim(10);
    const next = async (ifTrimmed: "earliest" | "latest" | "error") => {
      for await (const { offset } of client.read({ from: 3, ifTrimmed })) return offset;
      return null;
    };
    expect((await errorOf(next("error"))).code).toBe("offset-out-of-range");
    expect([await next("earliest"), await next("latest")]).toEqual([10, null]);
    await until(() => node.waiting === 0);
    const following = client.read({ from: 3, ifTrimmed: "latest", follow: true });
    const record = following.next();
    await until(() => node.waiting > 0);
    await client.append([{ value: "c" }]);
    expect((await record).value).toMatchObject({ offset: 11 });
    await following.return();
  });
});

test("the last record ends the stream, also if the program never asks for another", async () => {
  const { node } = await servers.start("n1");
  const client = servers.client();
  await fill(client);
  expect((await client.read({ follow: true, limit: 1 }).next()).value).toMatchObject({ offset: 0 });
  expect((await client.read({ from: 9 }).next()).value).toMatchObject({ offset: 9 });
  await until(() => node.waiting === 0);
});

test("an iteration of lists gives one value to each call, in order, until it is left", async () => {
  let hasEnded = false;
  async function* lists() {
    try {
      yield [1, 2];
      yield [];
      yield [3, 4, 5];
      yield [6];
    } finally {
      hasEnded = true;
    }
  }
  const values = flattened(lists());
  const first = await Promise.all(Array.from({ length: 4 }, () => values.next()));
  expect(first.map(({ value }) => value)).toEqual([1, 2, 3, 4]);
  expect((await values.next()).value).toBe(5);
  await values.return();
  expect([hasEnded, await values.next()]).toEqual([true, { done: true, value: undefined }]);
  const all: number[] = [];
  for await (const value of flattened(lists())) all.push(value);
  expect(all).toEqual([1, 2, 3, 4, 5, 6]);
});

test("a record decodes its text and its JSON", async () => {
  await servers.start("n1");
  const client = servers.client();
  await client.append([{ value: '{"a":1}' }, { value: "grüße", key: "k" }]);
  const records: LogRecord[] = [];
  for await (const record of client.read()) records.push(record);
  const [json, text] = records;
  expect([json?.json(), text?.text()]).toEqual([{ a: 1 }, "grüße"]);
  expect(() => text?.json()).toThrow("record 1: ");
});

test("the time that a program takes for a record is not the server's", async () => {
  let now = 0;
  const pause = () => new Promise<void>((resolve) => setImmediate(resolve));
  const server = await servers.start("n1");
  const client = connect({ addresses: [server.address] }, { now: () => now, pause });
  // More than a reader receives ahead.
  for (let at = 0; at < 4; at++) await client.append([{ value: Buffer.alloc(900_000) }]);
  const offsets: number[] = [];
  for await (const { offset } of client.read()) {
    offsets.push(offset);
    now += 3_600_000;
    server.breakConnections();
  }
  expect(offsets).toEqual([0, 1, 2, 3]);
  client.close();
});

describe("a signal", () => {
  test("ends a call at once, also on the server", async () => {
    const server = await servers.start("n1");
    const client = servers.client({ attemptTimeoutMs: 3_600_000 });
    const controller = new AbortController();
    const { signal } = controller;
    await client.checkTail();
    const calls = [
      () => client.checkTail({ signal }),
      () => client.changeMembership({ kind: "remove", name: "n2" }, { signal }),
      () => client.commitCursor("mailer", 0, { signal }),
    ];
    for (const _ of calls) server.node.mishaps.push("lose-request");
    const ended = calls.map((call) => errorOf(call()));
    await until(() => server.service.inFlight === calls.length);
    controller.abort(new Error("enough"));
    for (const error of await Promise.all(ended)) {
      expect([error.code, (error.cause as Error).message]).toEqual(["cancelled", "enough"]);
    }
    const takenBack = () => server.node.offered.filter(({ kind }) => kind === "cancel").length;
    await until(() => takenBack() === calls.length);
    expect((await errorOf(client.checkTail({ signal }))).code).toBe("cancelled");
  });

  test("ends the wait for a server that does not exist", async () => {
    const server = await servers.start("n1");
    await server.kill();
    const controller = new AbortController();
    const client = servers.client({ timeoutMs: Number.POSITIVE_INFINITY });
    const read = async () => {
      for await (const _ of client.read({ follow: true, signal: controller.signal })) break;
    };
    const ended = errorOf(read());
    setImmediate(() => controller.abort());
    expect((await ended).code).toBe("cancelled");
  });
});
