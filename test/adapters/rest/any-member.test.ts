// A follower passes the appends of REST clients to its leader.

import { expect, test } from "vitest";
import type { Member } from "../../core/offload/cluster.ts";
import { RestCluster } from "./rest-cluster.ts";

const text = (value: string) => ({ record: { value, format: "text" } });

test("every member takes every route, the book's too, and reads what the others took", async () => {
  const cluster = new RestCluster(3);
  await cluster.create("orders");
  for (const [offset, at] of cluster.nodes.members.entries()) {
    const book = await cluster.post("/", { record: { value: "aGk=" } }, { at });
    expect([book.status, book.text]).toEqual([200, `{"offset":${offset}}\n`]);
    const raw = await cluster.post("/topics/orders/values", at.name, { at });
    expect(raw.json).toEqual({ partition: 0, offset });
    for (const other of cluster.nodes.members) {
      const read = await cluster.get(`/topics/orders/records/${offset}?format=text`, { at: other });
      expect(read.json.record.value).toBe(at.name);
    }
  }
});

test("a follower checks the caller's own rights, and passes nothing on without them", async () => {
  const cluster = new RestCluster(3);
  await cluster.create("orders");
  await cluster.create("audit");
  cluster.denied.add("produce topic/audit").add("produce *");
  const [at] = cluster.nodes.followers;
  const statuses = [];
  for (const path of [
    "/topics/orders/records",
    "/topics/audit/records",
    "/topics/audit/values",
    "/",
  ])
    statuses.push((await cluster.post(path, text("x"), { at })).status);
  expect(statuses).toEqual([200, 403, 403, 403]);
  expect([await cluster.values("audit"), await cluster.values("default")]).toEqual([[], []]);
});

test("a follower gives the refusals that the leader would give", async () => {
  const cluster = new RestCluster(3);
  await cluster.create("small", 1, { recordBytesMax: 10, cleanup: "compact" });
  for (const at of cluster.nodes.members) {
    const reasons = [];
    for (const [path, body] of [
      ["small/values?key=k", "x".repeat(10)],
      ["small/values", "x"],
      ["small/values?key=k&partition=1", "x"],
      ["absent/values", "x"],
    ])
      reasons.push((await cluster.post(`/topics/${path}`, body, { at })).json.error.reason);
    expect(reasons).toEqual([
      "RECORD_TOO_LARGE",
      "MALFORMED",
      "UNKNOWN_PARTITION",
      "UNKNOWN_TOPIC",
    ]);
  }
});

test("an append waits for an election, and gets 503 without a quorum", async () => {
  const cluster = new RestCluster(3);
  const { nodes } = cluster;
  await cluster.create("orders");
  const [at, other] = nodes.followers as [Member, Member];
  nodes.crash(nodes.leader);
  nodes.wait(1);
  const posted = ["/", "/topics/orders/records?format=base64"].map((path) =>
    cluster.post(path, text("x"), { at }),
  );
  expect((await Promise.all(posted)).map(({ json }) => json.offset)).toEqual([0, 0]);
  nodes.crash(other);
  nodes.wait(5000);
  for (const path of ["/", "/topics/orders/records?format=base64"]) {
    const { status, headers } = await cluster.post(path, text("y"), { at });
    expect([status, headers.get("retry-after")]).toEqual([503, "1"]);
  }
});

test("the outcome is unknown if the leader falls silent, and the append is not sent twice", async () => {
  const cluster = new RestCluster(3);
  const [at] = cluster.nodes.followers;
  cluster.nodes.leader.isCutOff = true;
  const { status, json } = await cluster.post("/", text("x"), { at });
  expect([status, json.error.reason]).toEqual([500, "OUTCOME_UNKNOWN"]);
  expect(await cluster.values("default")).toEqual([]);
});
