// The library on real nodes. test/sim/app/commands.test.ts has it under faults.

import { once } from "node:events";
import { Client } from "@grpc/grpc-js";
import { expect, onTestFinished, test, vi } from "vitest";
import { commands, createNode, Rejection } from "../../src/exports/node.ts";
import { errorOf, startNodes } from "./real-nodes.ts";

class List {
  items: string[] = [];
  clearAtMs: number | null = null;

  apply(item: string | { clearInMs: number }, { timeMs }: { timeMs: number }): number {
    if (item === "bad") throw new Rejection("not that one");
    if (typeof item === "string") return this.items.push(item);
    this.clearAtMs = timeMs + item.clearInMs;
    return 0;
  }

  get wakeAtMs() {
    return this.clearAtMs;
  }

  wake() {
    [this.items, this.clearAtMs] = [[], null];
  }

  snapshot() {
    const [head, items] = [JSON.stringify(this.clearAtMs), [...this.items]];
    return () => [head, ...items].map((text) => Buffer.from(text));
  }

  restore(head: Buffer) {
    [this.items, this.clearAtMs] = [[], JSON.parse(`${head}`)];
  }

  restorePiece(piece: Buffer) {
    this.items.push(`${piece}`);
  }
}

const newList = () => commands(new List());
const listWith = (methods: object) => commands(Object.assign(new List(), methods));

test("every member submits and reads, in the order of its calls and in few entries", async () => {
  const { nodes } = await startNodes(3, newList);
  for (const [nth, node] of nodes.entries()) {
    expect(await node.submit(`from ${nth}`, { id: `first of ${nth}` })).toBe(nth + 1);
    for (const other of nodes) expect(await other.read(({ items }) => items.length)).toBe(nth + 1);
  }
  for (const node of nodes) expect(await node.submit("from 1", { id: "first of 1" })).toBe(2);

  const [node] = nodes as [(typeof nodes)[0]];
  const before = node.status().lastIndex;
  const results = await Promise.all(
    Array.from({ length: 1000 }, (_, nth) => node.submit(`${nth}`)),
  );
  expect(results).toEqual(results.map((_, nth) => nth + 4));
  await Promise.all(results.map(() => node.read(({ items }) => items.length)));
  // Elections on a busy machine add some entries.
  expect(node.status().lastIndex - before).toBeLessThan(20);
});

test("what is wrong with a call is said, and stops no member", async () => {
  const { nodes } = await startNodes(1, newList);
  const [node] = nodes as [(typeof nodes)[0]];
  expect(await errorOf(node.submit("bad"))).toEqual(new Rejection("not that one"));
  await node.submit("good", { id: "a" });
  const { endOffset } = (await node.client.describeTopic("cairn-commands")).partitions[0] ?? {};
  const refusals = [
    [node.submit(new Map() as never), "malformed", "a Map"],
    [node.submit({ at: new Date() } as never), "malformed", "a Date"],
    [node.submit(undefined as never), "malformed", "undefined"],
    [node.submit("x".repeat(2 ** 21)), "record-too-large", "the most is"],
    [node.submit("x", { id: "" }), "malformed", "id"],
    [node.submit("x", { key: "a" } as never), "malformed", 'no option "key"'],
    [node.submit("x", { timeoutMs: Number.NaN }), "malformed", "timeoutMs"],
    [node.submit("x", { signal: AbortSignal.abort() }), "cancelled", "had no effect"],
    [node.read(async () => 1), "malformed", "returned a promise"],
  ] as const;
  const errors = await Promise.all(refusals.map(([call]) => errorOf(call)));
  expect(errors).toMatchObject(
    refusals.map(([, code, text]) => ({ code, message: expect.stringContaining(text) })),
  );
  expect(await node.client.topic("cairn-commands").checkTail()).toBe(endOffset);

  expect(await errorOf(node.submit("other", { id: "a" }))).toMatchObject({
    code: "idempotency-key-reused",
  });
  await node.client.topic("cairn-commands").append([{ value: '"foreign"' }, { value: "{" }]);
  expect(await node.read(({ items }) => items)).toEqual(["good"]);

  const pending = errorOf(node.submit("late"));
  await node.stop();
  expect(await pending).toMatchObject({ code: "closed", isOutcomeUnknown: false });
  expect(await errorOf(node.read(() => 1))).toMatchObject({ code: "closed" });
});

test("a silent cluster wakes its machines", async () => {
  const { nodes } = await startNodes(3, newList);
  await Promise.all([nodes[1]?.submit("a"), nodes[1]?.submit({ clearInMs: 200 })]);
  const isCleared = ({ machine: { state } }: (typeof nodes)[0]) =>
    state.clearAtMs === null && state.items.length === 0;
  await expect.poll(() => nodes.every(isCleared)).toBe(true);
});

test("a read names a wake that does not move its time on", async () => {
  const [node] = (await startNodes(1, () => listWith({ wake() {} }))).nodes;
  await node?.submit({ clearInMs: 0 });
  await expect(node?.read(() => 1)).rejects.toThrow("have not moved wakeAtMs on");
});

test("the leader's work moves with the leadership", async () => {
  const { nodes } = await startNodes(3, newList);
  const log: string[] = [];
  const ends = nodes.map((node, nth) =>
    node.whileLeading(async (signal) => {
      log.push(`n${nth} begins`);
      await once(signal, "abort");
      log.push(`n${nth} ends`);
    }),
  );
  await expect.poll(() => log.length).toBeGreaterThan(0);
  const first = Number(log[0]?.[1]);
  await nodes[first]?.stop();
  await ends[first];
  expect(log).toContain(`n${first} ends`);
  await expect.poll(() => log.at(-1)).toMatch(new RegExp(`^n[^${first}] begins`));
});

test("a member joins by a snapshot in pieces, restarts, and leaves", async () => {
  const { nodes, start, notices, warnings } = await startNodes(1, newList);
  const [first] = nodes as [(typeof nodes)[0]];
  await first.submit("with id", { id: "a" });
  // More than a segment, so that the trim frees one.
  await Promise.all(Array.from({ length: 3000 }, (_, nth) => first.submit(`${nth}`.repeat(100))));
  for (let nth = 0; nth < 80; nth++) await first.submit(`${nth % 10}`.repeat(1_000_000));
  const topic = first.client.topic("cairn-commands");
  await topic.trim(await topic.checkTail());
  await expect.poll(() => first.status().disk.storeBytes).toBeLessThan(60_000_000);

  let second = await start(1);
  expect(notices).toContain("n1 snapshot-received");
  expect(second.status().members.map(({ standing }) => standing)).toEqual(["voter", "voter"]);
  const sizes = ({ items }: List) => items.map(({ length }) => length);
  const expected = await first.read(sizes);
  expect(await second.read(sizes)).toEqual(expected);
  expect(await second.submit("with id", { id: "a" })).toBe(1);

  await second.stop();
  second = await start(1);
  expect(second.machine.state.items.length).toBeGreaterThan(3000);
  expect(await second.read(sizes)).toEqual(expected);
  expect(await second.leave()).toEqual({ kind: "clean" });
  expect(warnings.join()).not.toContain("was removed");
  await expect(start(1)).rejects.toThrow("n1 was removed from the cluster");
  expect(await first.submit("alone")).toBe(expected.length + 1);
});

test("a member that was removed says so, until it is added again", async () => {
  const { nodes, warnings } = await startNodes(3, newList);
  const [kept, , removed] = nodes as [(typeof nodes)[0], unknown, (typeof nodes)[0]];
  await removed.submit("a");
  const address = removed.status().members[2]?.address as string;
  await kept.client.changeMembership({ kind: "remove", name: "n2" });
  await expect.poll(() => removed.status().conditions).toContain("not-a-member");
  await expect.poll(() => warnings.join()).toMatch(/n2 condition-began: .* with `join`/);
  expect(await errorOf(removed.read(() => 1))).toMatchObject({ code: "removed" });
  expect(await errorOf(removed.submit("b"))).toMatchObject({
    code: "removed",
    isOutcomeUnknown: false,
  });
  await kept.client.changeMembership({ kind: "add", name: "n2", address, asVoter: true });
  await expect.poll(() => removed.status().conditions).not.toContain("not-a-member");
  expect(await removed.submit("c")).toBe(2);
});

test.each([
  [{}, "give the first members `peers`"],
  [{ peers: { a: "127.0.0.1:1" }, join: ["127.0.0.1:2"] }, "give the first members `peers`"],
  [{ peers: { b: "127.0.0.1:1" } }, "include its own"],
  [{ TLS: {} } as object, 'no option "TLS"'],
  [
    { join: ["127.0.0.1:2"], machine: listWith({ snapshot: () => "text" }) },
    "must return a Uint8Array",
  ],
  [{ join: ["127.0.0.1:2"], machine: listWith({ async restore() {} }) }, "returned a promise"],
  [{ join: [] }, "join: expected the addresses"],
  [{ join: "127.0.0.1:2" as never }, "join: expected the addresses"],
])("createNode refuses wrong options: %#", async (members, why) => {
  const options = { name: "a", address: "127.0.0.1:1", dataDir: "unused", ...members };
  await expect(createNode(options)).rejects.toThrow(why);
});

test("appends reach the own node without a connection, and another leader after its stop", async () => {
  const { nodes } = await startNodes(3, newList);
  await nodes[0]?.submit("elects a leader");
  const leader = nodes.find((node) => node.status().role === "leader") as (typeof nodes)[number];
  const append = (node: typeof leader, value: string) => node.append([{ value }]);
  await append(leader, "connects");
  const calls = vi.spyOn(Client.prototype, "makeUnaryRequest");
  const streams = vi.spyOn(Client.prototype, "makeBidiStreamRequest");
  onTestFinished(() => void vi.restoreAllMocks());
  for (let nth = 1; nth <= 20; nth++) expect((await append(leader, `${nth}`)).offset).toBe(nth);
  // Only a change of the leader on a busy machine makes these appends use a connection.
  if (leader.status().role === "leader")
    expect(
      [...calls.mock.calls, ...streams.mock.calls].filter(([path]) => /Append/.test(path)),
    ).toEqual([]);
  await expect(leader.append([{ value: Buffer.alloc(2 ** 21) }])).rejects.toMatchObject({
    code: "record-too-large",
  });
  await expect(leader.append([{ value: "x" }], { expectedEndOffset: 0 })).rejects.toMatchObject({
    code: "end-offset-mismatch",
  });
  const others = nodes.filter((node) => node !== leader);
  const appends = others.flatMap((node) => ["a", "b", "c"].map((value) => append(node, value)));
  await leader.stop();
  const offsets = (await Promise.all(appends)).map(({ offset }) => offset);
  for (const node of others) offsets.push((await append(node, "later")).offset);
  expect(offsets.sort()).toEqual([21, 22, 23, 24, 25, 26, 27, 28]);
});
