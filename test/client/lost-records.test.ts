// Clients notice that the log was restored from an older backup and has lost acknowledged records.

import { expect, test } from "vitest";
import type { CairnClient } from "../../src/client/client.ts";
import { until } from "../api/service/stock-client.ts";
import { errorOf, Servers } from "./servers.ts";

const servers = new Servers();
const values = (...texts: string[]) => texts.map((value) => ({ value }));

async function appendEach(client: CairnClient, texts: readonly string[]): Promise<void> {
  for (const text of texts) await client.append(values(text));
}

test("a producer reports which of its records were lost, and can continue", async () => {
  await servers.start("n1");
  const { cluster } = servers;
  const client = servers.client();
  await appendEach(client, ["a", "b"]);
  const copy = cluster.entries.length;
  await client.append(values("c", "d"));
  await appendEach(client, ["e"]);
  cluster.restore(copy);
  const error = await errorOf(client.append(values("f")));
  expect([error.code, error.isOutcomeUnknown]).toEqual(["records-lost", false]);
  expect(error.facts).toEqual({ lost: "3", lostFrom: "2", lostEnd: "5" });
  expect(error.message).toContain("3 acknowledged records at offsets 2 to 4");
  await appendEach(client, ["c", "d"]);
  expect(cluster.texts).toEqual(["a", "b", "c", "d"]);
});

test("a producer reports lost records after an append with an unknown outcome", async () => {
  const { node } = await servers.start("n1");
  const { cluster } = servers;
  const client = servers.client();
  await appendEach(client, ["a"]);
  const copy = cluster.entries.length;
  await appendEach(client, ["b"]);
  cluster.restore(copy);
  node.mishaps.push({ instead: { code: "outcome-unknown" } });
  const error = await errorOf(client.append(values("c")));
  expect([error.code, error.facts["lost"]]).toEqual(["records-lost", "1"]);
  // The refusal may come from a deposed leader of an earlier build, whose successor has the batch.
  expect(error.isOutcomeUnknown).toBe(true);
  expect(cluster.texts).toEqual(["a"]);
});

test("a log from before the first append has lost all records, whatever its length", async () => {
  await servers.start("n1");
  const { cluster } = servers;
  const [client, other] = [servers.client(), servers.client()];
  const copy = cluster.entries.length;
  await appendEach(client, ["a", "b"]);
  cluster.restore(copy);
  await appendEach(other, ["x", "y", "z"]);
  const error = await errorOf(client.append(values("c")));
  expect(error.facts).toEqual({ lost: "2", lostFrom: "0", lostEnd: "2" });
});

test("a log that has forgotten the producer but has its records has lost none", async () => {
  await servers.start("n1");
  const { cluster } = servers;
  const client = servers.client();
  await appendEach(client, ["a", "b"]);
  cluster.forgetProducers();
  expect(await client.append(values("c"))).toMatchObject({ offset: 2 });
});

test("an offset that was assigned before reveals a loss", async () => {
  const { node } = await servers.start("n1");
  const { cluster } = servers;
  const client = servers.client({ timeoutMs: 0 });
  const copy = cluster.entries.length;
  await appendEach(client, ["a", "b"]);
  // Given up in doubt: the next append begins a new epoch, which any log takes.
  node.mishaps.push({ instead: { code: "outcome-unknown" } });
  expect((await errorOf(client.append(values("c")))).isOutcomeUnknown).toBe(true);
  cluster.restore(copy);
  const error = await errorOf(client.append(values("d")));
  expect([error.code, error.isOutcomeUnknown]).toEqual(["records-lost", true]);
  expect(error.facts).toEqual({ lost: "2", lostFrom: "0", lostEnd: "2", offset: "0" });
  expect(cluster.texts).toEqual(["d"]);
});

test("a client reports which records a newly founded cluster does not have", async () => {
  const { service } = await servers.start("n1");
  const { cluster } = servers;
  cluster.founding = "a".repeat(32);
  const client = servers.client();
  await appendEach(client, ["a"]);
  const copy = cluster.entries.length;
  await appendEach(client, ["b", "c"]);
  cluster.restore(copy);
  cluster.founding = "b".repeat(32);
  // What a service knows of its node may be a moment old.
  await until(() => service.cluster === cluster.founding);
  const error = await errorOf(client.append(values("d")));
  expect(error.code).toBe("other-cluster");
  expect(error.facts).toMatchObject({ lost: "2", lostFrom: "1", lostEnd: "3" });
  expect(cluster.texts).toEqual(["a"]);
});

test("a reader learns that it begins beyond the end of the log, and may wait there", async () => {
  await servers.start("n1");
  const client = servers.client();
  await appendEach(client, ["a", "b"]);
  const atEnd: string[] = [];
  for await (const { value } of client.read({ from: 2 })) atEnd.push(`${value}`);
  expect(atEnd).toEqual([]);
  const bounds: unknown[] = [];
  const note = (reported: unknown) => void bounds.push(reported);
  expect((await client.read({ from: 3, onBeyondEnd: note }).next()).done).toBe(true);
  expect(bounds.splice(0)).toMatchObject([{ startOffset: 0, endOffset: 2 }]);
  let appending = Promise.resolve();
  const onBeyondEnd = (reported: unknown) => {
    note(reported);
    appending = appendEach(client, ["c", "d"]);
  };
  for await (const { offset, value } of client.read({ from: 3, follow: true, onBeyondEnd })) {
    expect([offset, Buffer.from(value).toString()]).toEqual([3, "d"]);
    break;
  }
  await appending;
  expect(bounds).toMatchObject([{ startOffset: 0, endOffset: 2 }]);
});

test("a follower that begins beyond the end fails, instead of skipping records", async () => {
  await servers.start("n1");
  const client = servers.client();
  await appendEach(client, ["a", "b"]);
  await client.createTopic("named");
  const options = { from: 3, follow: true };
  await expect(client.read(options).next()).rejects.toMatchObject({ code: "offset-out-of-range" });
  await expect(client.topic("named").read(options).next()).rejects.toThrow("named/0 ends at 0");
});

test("a reader of a log that became shorter gets an error instead of waiting", async () => {
  const server = await servers.start("n1");
  const client = servers.client();
  await appendEach(client, ["a", "b", "c"]);
  const reading = client.read({ follow: true });
  for (const value of ["a", "b", "c"]) {
    expect(Buffer.from((await reading.next()).value?.value ?? []).toString()).toBe(value);
  }
  servers.cluster.restore(1);
  const error = errorOf(reading.next());
  server.breakConnections();
  expect((await error).facts).toEqual({ offset: "3", startOffset: "0", endOffset: "1" });
});
