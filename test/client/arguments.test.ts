// Arguments from programs in JavaScript: each is taken as it was meant, or refused with an error
// that names it.

import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { naming } from "../naming.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();
const any = (value: unknown) => value as never;

const MISTAKES: readonly [string, (client: CairnClient) => Promise<unknown>][] = [
  ["append:", (client) => client.append(any("a"))],
  ["append: record 0:", (client) => client.append(any(["a"]))],
  ["append: record 1: value:", (client) => client.append([{ value: "a" }, any({ value: 42 })])],
  ["commitCursor: offset:", (client) => client.commitCursor("c", Number.NaN)],
  ["commitCursor: offset:", (client) => client.commitCursor("c", any(undefined))],
  ["trim: before:", (client) => client.trim(any(null))],
  ["read: from:", (client) => client.read({ from: -1 }).next()],
  ["appendAs: id:", (client) => client.appendAs(any({}), [{ value: "a" }])],
  // These kept an encoder busy for ever, or ended in a TypeError.
  ["appendAs:", (client) => client.appendAs(any(null), [{ value: "a" }])],
  [
    "append: record 0: value:",
    (client) => client.append([{ value: transferred(new Uint8Array(8)) }]),
  ],
  ["commitCursor: expected:", (client) => client.commitCursor("c", 0, { expected: any({}) })],
  ["forceLeave: prune:", (client) => client.forceLeave("n2", { prune: any(-1) })],
  [
    "sendEvent: coalesce:",
    (client) => client.sendEvent({ name: "e", payload: any("a"), coalesce: any(1.5) }),
  ],
  [
    "query: timeoutMs:",
    (client) => client.query({ name: "q", payload: any("a"), timeoutMs: Number.NaN }).next(),
  ],
  [
    "query: nodes:",
    (client) => client.query({ name: "q", payload: any("a"), nodes: any(1) }).next(),
  ],
  ["backup: known: baseIndex:", (client) => client.backup({ known: any({}) }).next()],
];

function transferred(bytes: Uint8Array<ArrayBuffer>): Uint8Array {
  structuredClone(bytes.buffer, { transfer: [bytes.buffer] });
  return bytes;
}

test.each(MISTAKES)("mistake %#: %s is named in the error", async (message, call) => {
  const { node } = await servers.start("n1");
  const error = await errorOf(call(servers.client()));
  expect([error.code, error.message]).toEqual(["malformed", naming(message)]);
  expect(node.offered).toEqual([]);
});

test("undefined options, digits and all views of bytes are accepted", async () => {
  await servers.start("n1");
  const client = servers.client(any({ timeoutMs: undefined, attemptTimeoutMs: "2000" }));
  const view = new DataView(Buffer.from("-abc-").buffer.slice(0), 0, 0);
  await client.append([{ value: any(view), key: any(null) }]);
  await client.append([{ value: any(Uint8Array.from(Buffer.from("b")).buffer) }]);
  expect(servers.cluster.texts).toEqual(["", "b"]);
  await client.commitCursor("c", any("1"));
  expect(await client.fetchCursor("c")).toMatchObject({ offset: 1 });
});

test("memory may be transferred right after the call", async () => {
  await servers.start("n1");
  const moved = new Uint8Array([97]);
  const appended = servers.client().append([{ value: moved }]);
  transferred(moved);
  await appended;
  expect(servers.cluster.texts).toEqual(["a"]);
});

test("bytes, dates and signals of another realm are accepted, as Jest has them", async () => {
  await servers.start("n1");
  const client = servers.client();
  const value = runInNewContext("new Uint8Array([97])");
  const fromTime = runInNewContext("new Date(0)");
  await client.append([{ value }, { value: value.buffer }]);
  const texts: string[] = [];
  for await (const record of client.read({ fromTime })) texts.push(`${Buffer.from(record.value)}`);
  expect(texts).toEqual(["a", "a"]);
});

test("credentials of an async function are refused with the reason", async () => {
  const { address } = await servers.start("n1");
  const credentials = any(async () => Promise.reject(new Error("no file")));
  const client = servers.client({ addresses: [address], credentials, timeoutMs: 100 });
  expect((await errorOf(client.checkTail())).message).toContain("must not be async");
});

test.each([
  ["127.0.0.1:1", '["host:port"]'],
  [["https://127.0.0.1:1"], 'expected host:port, got "https://127.0.0.1:1"'],
])("addresses of %j are refused at once", (addresses, message) => {
  expect(() => connect({ addresses: any(addresses) })).toThrow(message);
  expect(() => connect({ addresses: ["a:1"], timeoutMs: Number.NaN })).toThrow("timeoutMs");
});
