// What holds for every method of a client that waits for a server: it settles when the time is up,
// when its signal is aborted and when the client is closed, and its error names the caller's line.

import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import type { CairnClient, CallOptions } from "../../src/client/client.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { CairnError } from "../../src/client/errors.ts";
import { until } from "../api/service/stock-client.ts";
import { errorOf, Servers } from "./servers.ts";

type Method = (client: CairnClient, options: CallOptions) => Promise<unknown>;

const payload = Buffer.from("x");

const METHODS: Readonly<Record<string, Method>> = {
  append: (client, options) => client.append([{ value: "a" }], options),
  "append with a condition": (client, options) =>
    client.append([{ value: "a" }], { ...options, expectedEndOffset: 0 }),
  appendAs: (client, options) =>
    client.appendAs({ id: 1, epoch: 0, sequence: 0 }, [{ value: "a" }], options),
  read: (client, options) => client.read(options).next(),
  "read and follow": (client, options) => client.read({ ...options, follow: true }).next(),
  "read from a time": (client, options) =>
    client.read({ ...options, fromTime: new Date(0) }).next(),
  checkTail: (client, options) => client.checkTail(options),
  "append to a topic": (client, options) => client.topic("a").append([{ value: "a" }], options),
  "read a topic": (client, options) => client.topic("a").read(options).next(),
  "checkTail of a topic": (client, options) => client.topic("a").checkTail(options),
  createTopic: (client, options) => client.createTopic("a", options),
  configureTopic: (client, options) => client.configureTopic("b", options),
  deleteTopic: (client, options) => client.deleteTopic("c", options),
  listTopics: (client, options) => client.listTopics(options),
  describeTopic: (client, options) => client.describeTopic("a", options),
  commitCursor: (client, options) => client.commitCursor("a", 0, options),
  "commitCursor again": (client, options) => client.commitCursor("a", 0, options),
  "commitCursor with a condition": (client, options) =>
    client.commitCursor("b", 0, { ...options, expected: null }),
  fetchCursor: (client, options) => client.fetchCursor("a", options),
  listCursors: (client, options) => client.listCursors("", options),
  deleteCursor: (client, options) => client.deleteCursor("c", options),
  fence: (client, options) => client.fence("a", options),
  trim: (client, options) => client.trim(0, options),
  changeMembership: (client, options) =>
    client.changeMembership({ kind: "remove", name: "n2" }, options),
  transferLeadership: (client, options) => client.transferLeadership(options),
  leave: (client, options) => client.leave("n1", options),
  forceLeave: (client, options) => client.forceLeave("n1", options),
  gossipKeys: (client, options) => client.gossipKeys("list", "", options),
  roundTrip: (client, options) => client.roundTrip("n1", "n2", options),
  sendEvent: (client, options) => client.sendEvent({ name: "a", payload }, options),
  query: (client, options) => client.query({ name: "a", payload }, options).next(),
  watchEvents: (client, options) => client.watchEvents(options).next(),
  backup: (client, options) => client.backup(options).next(),
  status: (client, options) => client.status(options),
  servers: (client, options) => client.servers(options),
};

/** Of these, calls that change something and are sent at once. */
const CHANGES = ["append", "appendAs", "commitCursor with a condition", "deleteCursor"].concat([
  ...["fence", "trim", "createTopic", "configureTopic", "deleteTopic"],
]);

const servers = new Servers();

/** Accepts connections, and never says a word. */
let silent: Server;
let addresses: readonly string[];

beforeAll(async () => {
  silent = createServer(() => undefined).listen(0, "127.0.0.1");
  await once(silent, "listening");
  addresses = [`127.0.0.1:${(silent.address() as { port: number }).port}`];
});
afterAll(() => silent.close());

const callAll = (client: CairnClient, options: CallOptions = {}) =>
  Object.entries(METHODS).map(async ([name, call]) => {
    const error = await errorOf(call(client, options));
    return { name, code: error.code, stack: error.stack ?? "", error };
  });

const codes = (ended: readonly { readonly name: string; readonly code: string }[]) =>
  ended.map(({ name, code }) => `${name}: ${code}`);
const all = (code: string) => Object.keys(METHODS).map((name) => `${name}: ${code}`);

describe("every call", () => {
  test("ends when its time is up, with an error that says it was not sent", async () => {
    // A reader that follows waits for ever.
    const client = servers.client({ addresses, timeoutMs: 100, attemptTimeoutMs: 50 });
    const { "read and follow": _, ...limited } = METHODS;
    const errors = await Promise.all(
      Object.values(limited).map((call) => errorOf(call(client, {}))),
    );
    const found = errors.map(({ code, isOutcomeUnknown }) => `${code} ${isOutcomeUnknown}`);
    const known = ["unreachable false", "deadline-exceeded false"];
    expect(found.filter((one) => !known.includes(one))).toEqual([]);
  });

  test("ends when the client is closed while it connects", async () => {
    const client = servers.client({ addresses, timeoutMs: 3_600_000, attemptTimeoutMs: 3_600_000 });
    const ended = Promise.all(callAll(client));
    await new Promise((resolve) => setImmediate(resolve));
    client.destroy();
    expect(codes(await ended)).toEqual(all("closed"));
    expect(codes(await Promise.all(callAll(client)))).toEqual(all("closed"));
  });

  test("ends when the client is closed while a server works", async () => {
    const server = await servers.start("n1");
    const client = servers.client({ attemptTimeoutMs: 3_600_000 });
    await client.checkTail();
    server.node.offer = () => true;
    const ended = Promise.all(callAll(client));
    await until(() => server.service.inFlight > 5);
    client.destroy();
    const unexpected = (await ended).filter(({ code }) => code !== "closed");
    // Refused by the test's node, which has no gossip.
    expect(unexpected.filter(({ code }) => code === "cancelled" || code === "unreachable")).toEqual(
      [],
    );
  });

  test.each(["closed", "cancelled"])(
    "is in doubt if it is %s while a server works",
    async (how) => {
      const server = await servers.start("n1");
      const client = servers.client({ attemptTimeoutMs: 3_600_000 });
      await client.checkTail();
      server.node.offer = () => true;
      // A deletion first looks for waiting letters, and is not in doubt until it has the answer.
      const { call } = Channel.prototype;
      const network = vi.spyOn(Channel.prototype, "call");
      onTestFinished(() => network.mockRestore());
      network.mockImplementation(function (this: Channel, path, ...rest) {
        if (!path.endsWith("ListGroups")) return call.call(this, path, ...rest);
        return Promise.reject(new CairnError("group-not-found", "none"));
      });
      const over = new AbortController();
      const { signal } = over;
      const ended = CHANGES.map(async (name) => {
        const { code, isOutcomeUnknown } = await errorOf(
          (METHODS[name] as Method)(client, { signal }),
        );
        return `${name}: ${code} ${isOutcomeUnknown}`;
      });
      await until(() => server.service.inFlight >= CHANGES.length);
      if (how === "closed") client.destroy();
      else over.abort();
      expect(await Promise.all(ended)).toEqual(CHANGES.map((name) => `${name}: ${how} true`));
    },
  );

  test("ends with a signal, of which all calls share one listener", async () => {
    const warnings: Error[] = [];
    const warned = (warning: Error) => warnings.push(warning);
    process.on("warning", warned);
    const client = servers.client({ addresses, timeoutMs: 3_600_000, attemptTimeoutMs: 3_600_000 });
    const controller = new AbortController();
    const ended = Promise.all(callAll(client, { signal: controller.signal }));
    await new Promise((resolve) => setImmediate(resolve));
    controller.abort();
    expect(codes(await ended)).toEqual(all("cancelled"));
    await new Promise((resolve) => setImmediate(resolve));
    process.off("warning", warned);
    expect(warnings).toEqual([]);
  });

  test("refuses a controller instead of its signal", async () => {
    const signal = new AbortController() as unknown as AbortSignal;
    expect(codes(await Promise.all(callAll(servers.client({ addresses }), { signal })))).toEqual(
      all("malformed"),
    );
  });

  test("names the line of the caller in the stack of its error", async () => {
    const client = servers.client({ addresses });
    client.destroy();
    const ended = await Promise.all(callAll(client));
    const silentAbout = ended.filter(({ stack }) => !stack.includes("every-call.test.ts"));
    expect(silentAbout.map(({ name }) => name)).toEqual([]);
  });
});
