// `cairn test --backend` with real PostgreSQL and Redis, and with HTTP. The worker has no marks.

import { describe, expect, type TestContext, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { startListStore } from "../../../testing/list-store.ts";
import { systemProgram } from "../../deploy/tools.ts";
import { Running } from "../../e2e/program.ts";
import { pgConfig, startPostgres } from "../postgres.ts";
import { PASSED, useShop } from "./shop.ts";

const sweep = useShop();
const redisServer = systemProgram("redis-server");

/** Each starts a server for one test, and returns its URL. */
const STORES = {
  async postgres(context: TestContext): Promise<string> {
    if (pgConfig === null) context.skip();
    const [port = 0] = await findFreePorts(1);
    const sql = await startPostgres(port, context);
    sql("create table lists (name text, item text)");
    return `postgresql://postgres@127.0.0.1:${port}/postgres`;
  },
  async redis({ skip, onTestFinished }: TestContext): Promise<string> {
    const [port = 0] = await findFreePorts(1);
    const settings = ["--bind", "127.0.0.1", "--port", `${port}`, "--save", ""];
    const server = new Running(redisServer ?? skip(), settings, {});
    onTestFinished(() => void server.child.kill());
    await server.says(/Ready to accept connections/);
    return `redis://127.0.0.1:${port}`;
  },
  async http({ onTestFinished }: TestContext): Promise<string> {
    const { url, close } = await startListStore();
    onTestFinished(close);
    return url;
  },
};

function testShape(context: TestContext, url: string, shape: string, ...flags: string[]) {
  const [name, rule = ""] = shape.split(", never ");
  const commands = { service: `./run backend.py ${name}`, check: `./run backend.py check ${rule}` };
  return sweep(context, commands, "--backend", `STORE=${url}`, ...flags);
}

describe.for(["postgres", "redis", "http"] as const)("%s", (store) => {
  // The handshakes differ in their number of calls, but all are over before the twelfth.
  test.for([
    ["stall@before-call:STORE#12", "hidden-timer", "lost"],
    ["disconnected@before-call:STORE#12", "only-logs", "lost"],
    ["no-answers@after-call:STORE#12", "retries, never twice", "repeated"],
    ["crash@after-call:STORE#12", "right, never twice", "repeated"],
  ] as const)("%s fails %s, and passes a right worker", async ([fault, shape, text], context) => {
    const url = await STORES[store](context);
    const flags = ["--fault", fault, "--tries", "1"];
    const [wrong, right] = await Promise.all([
      testShape(context, url, shape, ...flags),
      testShape(context, url, "right", ...flags),
    ]);
    const failures = [{ faults: [fault], check: [expect.stringContaining(text)] }];
    expect(wrong).toMatchObject({ verdict: "failed", failures });
    expect(right).toMatchObject({ ...PASSED, runs: [{ verdict: "ok" }] });
  });
});

test.for(["auto-commit", "hidden-timer", "only-logs", "seen-first", "background", "gives-up"])(
  "a sweep fails %s",
  async (shape, context) => {
    const failures = [{ check: [expect.stringContaining("lost")] }];
    const result = await testShape(context, await STORES.http(context), shape);
    expect(result).toMatchObject({ verdict: "failed", failures });
    expect(result.failures[0]?.faults).not.toEqual([]);
  },
);

test.for([
  ["right", "postgres"],
  ["retries", "redis"],
  ["polls", "http"],
  ["stores", "http"],
] as const)("a sweep passes %s on %s", async ([shape, store], context) => {
  expect(await testShape(context, await STORES[store](context), shape)).toMatchObject(PASSED);
});
