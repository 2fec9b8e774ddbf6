// A client uses one cluster only, also when one of its addresses belongs to another one.

import { createServer } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { type CairnClient, type ConnectOptions, connect } from "../../src/client/client.ts";
import { TestServer } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";
import { errorOf } from "./servers.ts";

const OURS = "a".repeat(32);
const OTHER = "b".repeat(32);
const one = [{ value: "a" }];

let servers: TestServer[] = [];
let clients: CairnClient[] = [];

beforeEach(() => {
  [servers, clients] = [[], []];
});

afterEach(async () => {
  for (const client of clients) client.close();
  await Promise.all(servers.map((server) => server.stop()));
});

async function startCluster(founding: string | null, names = ["n1"]) {
  const cluster = new MemoryCluster();
  cluster.founding = founding;
  const started: TestServer[] = [];
  for (const name of names) started.push(await TestServer.start(name, cluster));
  servers.push(...started);
  return { cluster, addresses: started.map(({ address }) => address) };
}

function clientOf(addresses: readonly string[], options: Partial<ConnectOptions> = {}) {
  const client = connect({ addresses, timeoutMs: 3000, ...options });
  clients.push(client);
  return client;
}

describe("a client", () => {
  test("uses the first cluster that answers, or the given one", async () => {
    const { addresses } = await startCluster(OURS);
    const client = clientOf(addresses);
    expect(client.cluster).toBeNull();
    await client.append(one);
    expect(client.cluster).toBe(OURS);
    await clientOf(addresses, { cluster: OURS.toUpperCase() }).append(one);
    const error = await errorOf(clientOf(addresses, { cluster: OTHER }).append(one));
    expect(error.code).toBe("other-cluster");
    expect(error.message).toContain(`${addresses[0]} is of cluster ${OURS}`);
    expect(error.message).toContain(OTHER);
    expect(() => connect({ addresses, cluster: "production" })).toThrow("32 hex digits");
  });

  test("writes nothing if the given addresses belong to two clusters", async () => {
    const [staging, production] = [await startCluster(OURS), await startCluster(OTHER)];
    for (const clusters of [
      [staging, production],
      [production, staging],
    ]) {
      const client = clientOf(clusters.flatMap(({ addresses }) => addresses));
      const error = await errorOf(client.append(one));
      expect([error.code, error.isOutcomeUnknown]).toEqual(["other-cluster", false]);
      for (const reported of [OURS, OTHER, ...staging.addresses, ...production.addresses]) {
        expect(error.message).toContain(reported);
      }
      expect((await errorOf(client.commitCursor("c", 1))).code).toBe("other-cluster");
    }
    expect([staging.cluster.entries, production.cluster.entries]).toEqual([[], []]);
  });

  test("works with servers that do not send an id, also when they begin to", async () => {
    const { cluster, addresses } = await startCluster(null, ["n1", "n2"]);
    const client = clientOf(addresses);
    await client.append(one);
    expect(client.cluster).toBeNull();
    cluster.founding = OURS;
    // What a service knows of its node may be a moment old.
    while (client.cluster === null) await client.append(one);
    expect(client.cluster).toBe(OURS);
  });

  test("does not wait for an address that accepts connections and never answers", async () => {
    const silent = createServer(() => undefined);
    await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
    const { port } = silent.address() as { port: number };
    const { addresses } = await startCluster(OURS);
    const client = clientOf([`127.0.0.1:${port}`, ...addresses], { attemptTimeoutMs: 60_000 });
    expect(await client.append(one)).toMatchObject({ offset: 0 });
    silent.close();
  });

  test("gets an error when its cluster was replaced by another one, and writes nothing there", async () => {
    const { cluster, addresses } = await startCluster(OURS);
    const client = clientOf(addresses);
    await client.append(one);
    cluster.founding = OTHER;
    // What a service knows of its node may be a moment old.
    let reported: unknown = null;
    while (reported === null)
      reported = await client.append(one).then(
        () => null,
        (error) => error,
      );
    const written = cluster.entries.length;
    expect(reported).toMatchObject({
      code: "other-cluster",
      facts: { cluster: OTHER, expected: OURS, address: addresses[0] },
    });
    expect((await errorOf(client.append(one))).code).toBe("other-cluster");
    expect((await errorOf(client.checkTail())).code).toBe("other-cluster");
    expect(cluster.entries).toHaveLength(written);
  });

  test("learns of a restore although one of its addresses has an empty node", async () => {
    const [restored, emptied] = [await startCluster(OURS), await startCluster(OURS)];
    const client = clientOf([...restored.addresses, ...emptied.addresses], { timeoutMs: 1000 });
    await client.checkTail();
    restored.cluster.founding = OTHER;
    emptied.cluster.founding = null;
    const codeOfCall = () => client.checkTail().catch(({ code }) => code);
    await expect.poll(codeOfCall, { timeout: 30_000 }).toBe("other-cluster");
  });

  test("avoids a member's address that belongs to another cluster now", async () => {
    const ours = await startCluster(OURS);
    const other = await startCluster(OTHER);
    // The list of members still has the address, and says that the leader is there.
    ours.cluster.members.push({ id: "n9" as never, address: other.addresses[0] as string });
    const client = clientOf(ours.addresses);
    for (let at = 0; at < 6; at++) {
      await client.append(one);
      await client.status();
      for await (const _ of client.read()) break;
    }
    expect(other.cluster.entries).toEqual([]);
    expect(client.cluster).toBe(OURS);
  });
});
