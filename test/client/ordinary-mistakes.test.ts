// Common mistakes in programs: every call still settles in time, with an error that says why.

import "../built.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";
import { connect } from "../../src/client/client.ts";
import { TestServer } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";
import { until } from "../api/service/stock-client.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();

test("a stream made from a reader closes when it is destroyed at the end of the log", async () => {
  const server = await servers.start("n1");
  const stream = Readable.from(servers.client().read({ follow: true }));
  stream.on("data", () => undefined);
  await until(() => server.node.waiting === 1);
  stream.destroy();
  await once(stream, "close");
  await until(() => server.node.waiting === 0);
});

test("a reader that is left while it waits is done", async () => {
  const server = await servers.start("n1");
  const reading = servers.client().read({ follow: true });
  const next = reading.next();
  await until(() => server.node.waiting === 1);
  await reading.return(undefined);
  expect(await next).toEqual({ done: true, value: undefined });
  expect(await reading.next()).toEqual({ done: true, value: undefined });
});

test("credentials that cannot be read are requested again", async () => {
  const { address } = await servers.start("n1");
  let asked = 0;
  const credentials = () => {
    asked++;
    throw new Error("ENOENT: no such file");
  };
  const client = connect({ addresses: [address], credentials, timeoutMs: 500 });
  const error = await errorOf(client.append([{ value: "a" }]));
  expect([error.code, error.isOutcomeUnknown]).toEqual(["unreachable", false]);
  expect(error.message).toContain("ENOENT: no such file");
  expect(asked).toBeGreaterThan(1);
  client.close();
});

test("an append that is too large for the server fails without a retry, and alone", async () => {
  const cluster = new MemoryCluster();
  const server = await TestServer.start("n1", cluster, { grpc: { messageBytesMax: 10_000 } });
  const client = connect({ addresses: [server.address] });
  const large = errorOf(client.append([{ value: "x".repeat(20_000) }]));
  const small = client.append([{ value: "small" }]);
  const error = await large;
  expect([error.code, error.isOutcomeUnknown]).toEqual(["malformed", false]);
  expect(error.message).toContain("the most is 10000");
  await small;
  expect(cluster.texts).toEqual(["small"]);
  client.close();
  await server.stop();
});

test("appends that wait for others also fail at their own deadlines", async () => {
  let now = 0;
  const pause = (ms: number) => {
    now += ms;
    return new Promise<void>((resolve) => setImmediate(resolve));
  };
  const server = await servers.start("n1");
  await server.kill();
  const time = { now: () => now, pause };
  const client = connect({ addresses: [server.address], timeoutMs: 1000 }, time);
  const appends = [1, 2, 3].map((size) =>
    errorOf(client.append([{ value: Buffer.alloc(size * 600_000) }])),
  );
  const errors = await Promise.all(appends);
  expect(now).toBeLessThan(2000);
  expect(errors.map(({ code }) => code)).toEqual([
    "unreachable",
    "deadline-exceeded",
    "deadline-exceeded",
  ]);
  expect(errors.some(({ isOutcomeUnknown }) => isOutcomeUnknown)).toBe(false);
  client.close();
});

test("an answer is not late because the program was busy", async () => {
  await servers.start("n1");
  const client = servers.client({ attemptTimeoutMs: 500 });
  await client.checkTail();
  const commit = client.commitCursor("c", 0, { expected: null });
  await new Promise((resolve) => setImmediate(resolve));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
  // A commit with a condition is not repeated when it is unknown whether it was carried out.
  await commit;
});

test("given addresses stay in use when members have unreachable ones", async () => {
  const cluster = new MemoryCluster();
  const started = [await TestServer.start("n1", cluster), await TestServer.start("n2", cluster)];
  const addresses = started.map(({ address }) => address);
  const nobody = await TestServer.start("n3", new MemoryCluster());
  await nobody.kill();
  for (const member of cluster.members) member.address = nobody.address;
  const client = connect({ addresses, timeoutMs: 3000 });
  for (const leader of ["n1", "n2", "n1", "n2"]) {
    cluster.leader = leader as never;
    await client.append([{ value: leader }]);
    await client.append([{ value: leader }]);
  }
  expect(cluster.texts).toHaveLength(8);
  client.close();
  await Promise.all(started.map((server) => server.stop()));
});

test("a failed append that nobody awaits is reported before an exit after close", async () => {
  const { address } = await servers.start("n1");
  const script = `
    import { connect } from "cairnlog/client";
    const client = connect({ addresses: ["${address}"] });
    client.append([{ value: "a" }], { expectedEndOffset: 7 });
    await client.close();
    process.exit(0);`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", script]);
  const [said, [code]] = await Promise.all([text(child.stderr), once(child, "close")]);
  expect([code, said]).toEqual([1, expect.stringContaining("offset-mismatch")]);
});

test("a client that is destroyed while it connects does not keep the process running", async () => {
  // Takes connections, and never says a word.
  const silent = createServer(() => undefined);
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const { port } = silent.address() as { port: number };
  const script = `
    import { connect } from "cairnlog/client";
    const client = connect({ addresses: ["127.0.0.1:${port}"], timeoutMs: 60_000 });
    client.append([{ value: "a" }]).catch(({ code }) => console.log(code));
    setTimeout(() => client.destroy(), 100);`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", script]);
  let said = "";
  child.stdout.on("data", (text) => {
    said += text;
  });
  const [code] = await once(child, "close");
  silent.close();
  expect([code, said]).toEqual([0, "closed\n"]);
});

test("a connection that nobody waits for is given up, so that a program can end", async () => {
  const silent = createServer();
  const accepted = once(silent, "connection");
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const { port } = silent.address() as { port: number };
  const alarms = new Set<() => void>();
  const time = {
    now: () => performance.now(),
    pause: () => new Promise<void>((resolve) => setImmediate(resolve)),
    alarm: (_ms: number, act: () => void) => {
      alarms.add(act);
      return () => alarms.delete(act);
    },
  };
  const options = { addresses: [`127.0.0.1:${port}`], timeoutMs: 50, attemptTimeoutMs: 50 };
  const client = connect(options, time);
  expect((await errorOf(client.checkTail())).code).toBe("unreachable");
  const [socket] = await accepted;
  socket.resume();
  await until(() => {
    for (const act of alarms) act();
    return socket.destroyed;
  });
  client.close();
  silent.close();
});

test("appends succeed once each when too many clients fill the table of producers", async () => {
  const server = await servers.start("n1");
  const other = servers.client();
  for (let id = 1; id <= 100; id++) {
    await other.appendAs({ id, epoch: 0, sequence: 0 }, [{ value: "other" }]);
  }
  const client = servers.client();
  await client.append([{ value: "a" }]);
  await client.append([{ value: "b" }, { value: "c" }]);
  expect(servers.cluster.texts.slice(100)).toEqual(["a", "b", "c"]);
  // The first is refused for want of room, the second is sent without a sequence.
  server.node.mishaps.push(null, { after: { code: "outcome-unknown" } });
  const error = await errorOf(client.append([{ value: "d" }]));
  expect([error.code, error.isOutcomeUnknown]).toEqual(["outcome-unknown", true]);
  await client.append([{ value: "e" }]);
  expect(servers.cluster.texts.slice(103)).toEqual(["d", "e"]);
});
