// The conversations with the ports that speak HTTP/1.1: REST, the metrics and the console. Each sends
// requests ahead of their responses, and leaves in the middle of the last response.

import type { Socket } from "node:net";
import { expect } from "vitest";
import type { Target } from "../rig/breaks.ts";
import { freePort, MAIN, type Stage } from "../rig/stage.ts";
import {
  BACKLOG_RECORDS,
  LARGE,
  loginHeaders,
  loneAgent,
  serverTarget,
  tlsOptions,
  withSocket,
} from "./client-port.ts";

export async function rest(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const agent = await loneAgent(stage, await freePort(), [`--rest-addr=127.0.0.1:${proxy.target}`]);
  const login = loginHeaders(stage);
  const append = request("POST /topics/live/records?format=base64", login, {
    record: { value: LARGE.toString("base64") },
  });
  const readAll = request(`GET /topics/backlog/records?limit=${BACKLOG_RECORDS}`, login);
  return serverTarget(agent, proxy, () =>
    withSocket(proxy.port, tlsOptions(stage), async (socket) => {
      await exchange(socket, [request("GET /topics", login)]);
      await exchange(socket, [append, request("GET /topics/backlog/records/0", login), append]);
      await exchange(socket, [readAll, readAll], 1);
    }),
  );
}

export async function metrics(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const agent = await loneAgent(stage, await freePort(), [
    `--metrics-addr=127.0.0.1:${proxy.target}`,
  ]);
  return serverTarget(agent, proxy, () =>
    withSocket(proxy.port, undefined, async (socket) => {
      await exchange(socket, [request("GET /livez")]);
      await exchange(socket, [request("GET /metrics"), request("GET /livez")]);
      await exchange(socket, [request("GET /metrics"), request("GET /metrics")], 1);
    }),
  );
}

export async function webConsole(stage: Stage): Promise<Target> {
  const [proxy, port] = [await stage.proxy(), await freePort()];
  const agent = await loneAgent(stage, port);
  const server = await stage.start(
    [MAIN, "console", "--plaintext", `--addr=127.0.0.1:${port}`, `--port=${proxy.target}`],
    /token=/,
  );
  const [, token] = await server.says(/token=(\S+)/);
  const call = (name: string, body: object) =>
    request(`POST /api/${name}`, { authorization: `Bearer ${token}` }, body);
  const append = call("append", {
    topic: "live",
    key: "",
    value: LARGE.toString("base64"),
    headers: [],
  });
  const records = Array.from({ length: BACKLOG_RECORDS }, (_, offset) => ({
    partition: 0,
    offset,
  }));
  const download = call("download", { topic: "backlog", records, format: "json" });
  const target = serverTarget(server, proxy, () =>
    withSocket(proxy.port, undefined, async (socket) => {
      await exchange(socket, [request("GET /")]);
      await exchange(socket, [append, call("topic", { name: "live" })]);
      await exchange(socket, [download, download], 1);
    }),
  );
  // The console keeps one connection to the agent, with a stream of appends.
  const kept = {
    Socket: 1,
    TCPSocketWrap: 1,
    ConnectionTable: 1,
    ClientHttp2Stream: 1,
    ServerHttp2Stream: 1,
  };
  return {
    ...target,
    levels: new Map([
      [server, kept],
      [agent, kept],
    ]),
  };
}

function request(line: string, headers: Record<string, string> = {}, json?: object): string {
  const body = JSON.stringify(json) ?? "";
  const all = { host: "127.0.0.1", "content-length": body.length, ...headers };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  return `${line} HTTP/1.1\r\n${lines.join("")}\r\n${body}`;
}

/** Sends the requests at once, and waits until `count` responses have begun. All must succeed. */
async function exchange(
  socket: Socket,
  requests: readonly string[],
  count: number = requests.length,
): Promise<void> {
  socket.write(requests.join(""));
  let received = "";
  const statuses = await new Promise<string[]>((resolve) => {
    socket.removeAllListeners("data").on("data", (chunk: Buffer) => {
      received += chunk.toString("latin1");
      const found = received.match(/HTTP\/1\.1 \d{3}/g) ?? [];
      if (found.length >= count) resolve(found);
    });
  });
  expect(new Set(statuses)).toEqual(new Set(["HTTP/1.1 200"]));
}
