// The proxy behind `--backend`, between real sockets.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import {
  type Backend,
  BackendProxy,
  type CallGate,
  parseBackend,
} from "../../src/testing/proxy/backend-proxy.ts";
import { nameOfCall } from "../../src/testing/proxy/call-names.ts";
import { until } from "../until.ts";

async function startProxy(serve: (socket: Socket) => void, gate: CallGate = () => true) {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    serve(socket.on("error", () => undefined));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const backend = parseBackend(`DB=${(server.address() as AddressInfo).port}`) as Backend;
  const proxy = new BackendProxy(backend, gate);
  onTestFinished(() => {
    proxy.close();
    server.close();
  });
  const port = Number(await proxy.listen());
  const dial = () => {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    const client = { socket, text: "", closed: new Promise((end) => socket.on("close", end)) };
    socket.on("data", (chunk) => {
      client.text += chunk;
    });
    return client;
  };
  return { proxy, server, dial };
}

test.each([
  ["5432", "127.0.0.1", "7"],
  ["db.test:5432", "db.test", "127.0.0.1:7"],
  ["postgres://me:a@b:1@[::1]:5432/shop?a=b", "::1", "postgres://me:a@b:1@127.0.0.1:7/shop?a=b"],
  ["jdbc:sqlserver://db:5432;user=me", "db", "jdbc:sqlserver://127.0.0.1:7;user=me"],
])("only the address in %s is replaced", (value, host, replaced) => {
  const backend = parseBackend(`DB=${value}`);
  expect(backend).toMatchObject({ name: "DB", value, host, port: 5432 });
  expect(backend?.valueAt(7)).toBe(replaced);
});

test.each([
  ["POST /charges?token=secret HTTP/1.1\r\nHost: a\r\n\r\n", "POST /charges"],
  ["*3\r\n$3\r\nSET\r\n$1\r\na\r\n$6\r\nsecret\r\n", "SET"],
  ["Q\0\0\0\nBEGIN\0", "BEGIN"],
  ["Q\0\0\0\x15select E'secret'\0", "select"],
  ["P\0\0\0\x2cs1\0\n INSERT INTO invoices VALUES ($1)\0\0\0", "INSERT INTO invoices"],
  ["\x17\x03\x03\0\x20encrypted", null],
])("the call %j has the name %j", (bytes, name) => {
  expect(nameOfCall(Buffer.from(bytes, "latin1"))).toBe(name);
});

test("a greeting is no answer, and a large call is one point", async () => {
  const points: string[] = [];
  const call = "x".repeat(1_000_000);
  const { dial } = await startProxy(
    (socket) => {
      let bytes = 0;
      socket.write("hello ");
      socket.on("data", ({ length }) => {
        bytes += length;
      });
      socket.on("end", () => socket.end(`${bytes}`));
    },
    (at) => points.push(at) > 0,
  );
  const client = dial();
  await until(() => client.text === "hello ");
  client.socket.end(call);
  await client.closed;
  expect(client.text).toBe("hello 1000000");
  expect(points).toEqual(["before-call", "after-call"]);
});

test.each([
  ["before-call", ""],
  ["after-call", "write"],
])("a drop at %s ends both connections", async (point, expected) => {
  let [received, isClosed] = ["", false];
  const { dial } = await startProxy(
    (socket) => {
      socket.on("data", (chunk) => {
        received += chunk;
        socket.write("done");
      });
      socket.on("end", () => socket.end()).on("close", () => (isClosed = true));
    },
    (at) => at !== point,
  );
  const client = dial();
  client.socket.write("write");
  await client.closed;
  await until(() => isClosed);
  expect([received, client.text]).toEqual([expected, ""]);
});

test("a held call does not hold other connections, and an outage ends them all", async () => {
  let calls = 0;
  const { proxy, dial } = await startProxy(
    (socket) => socket.pipe(socket),
    (at) => at === "after-call" || ++calls > 1 || new Promise(() => undefined),
  );
  const [held, other] = [dial(), dial()];
  held.socket.write("first");
  await until(() => calls === 1);
  other.socket.write("second");
  await until(() => other.text === "second");
  proxy.disconnect();
  await Promise.all([held.closed, other.closed, dial().closed]);
  expect(held.text).toBe("");
  proxy.heal();
  const later = dial();
  later.socket.write("third");
  await until(() => later.text === "third");
});

test("a server that breaks off, or is down, ends the client's connection", async () => {
  const { proxy, server, dial } = await startProxy((socket) => {
    socket.on("data", () => socket.resetAndDestroy());
  });
  const client = dial();
  client.socket.write("call");
  await client.closed;
  await once(server.close(), "close");
  await dial().closed;
  expect(proxy).toMatchObject({ hasConnected: true, failure: "ECONNREFUSED" });
});
