// The last release knows no racks. In a cluster with newer members it must get no consumers as a
// follower, and serve them itself as the leader.

import { expect, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { Metadata } from "../../src/api/kafka/protocol/cluster-apis.ts";
import { Fetch } from "../../src/api/kafka/protocol/record-apis.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { send } from "../interop/kafka/cluster.ts";
import { until } from "../until.ts";
import { releasedMain } from "./releases.ts";

const RELEASED = releasedMain("06bf934c");

const cwd = useFolder();
useProgram();
const addresses = (await findFreePorts(6)).map((port) => `127.0.0.1:${port}`);
const brokerOf = (node: number) => addresses[2 + node] as string;
const run = (...words: string[]) =>
  cairn([...words, "--certs-dir=certs", `--addr=${addresses[0]}`], { cwd, input: "x\n" });

function lead(node: number) {
  return until(async () => {
    await run("admin", "transfer", `n${node}`);
    const known = await send(brokerOf(1), Metadata, { topics: [] }).catch(() => null);
    return known?.controllerId === node && known.brokers.length === 3 && known.brokers;
  });
}

async function fetchAt(node: number, clientRack: string) {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }];
  const request = { rackId: clientRack, topics: [{ topic: "default", partitions }] };
  const result = (await send(brokerOf(node), Fetch, request, 11)).responses[0]?.partitions[0];
  return { sentTo: result?.preferredReadReplica, hasRecords: Boolean(result?.records?.length) };
}

test.runIf(RELEASED)("racks in a cluster whose member n3 runs the last release", async () => {
  await cairn(["certs", "cluster", "n1", "n2", "n3"], { cwd });
  for (const node of [1, 2, 3]) {
    const words = [
      ...(node === 3 ? [RELEASED ?? "", "agent"] : [mainFile, "agent", `--rack=zone-${node}`]),
      ...[`--node-name=n${node}`, `--data-dir=n${node}`, "--certs-dir=certs"],
      `--peers=${[1, 2, 3].map((each) => `n${each}=${addresses[each - 1]}`)}`,
      ...[`--kafka-addr=${brokerOf(node)}`, "--kafka-plaintext", "--election-timeout-ms=2000"],
    ];
    new Running(process.execPath, words, { cwd });
  }
  expect((await lead(1)).map(({ rack }) => rack)).toEqual(["zone-1", "zone-2", null]);
  expect((await run("produce")).code).toBe(0);
  await until(async () => (await fetchAt(1, "zone-2")).sentTo === 2);
  expect(await fetchAt(1, "any")).toEqual({ sentTo: 2, hasRecords: false });

  await lead(3);
  for (const node of [2, 3]) await until(async () => (await fetchAt(node, "zone-2")).hasRecords);
  // It still finds the addresses of the others in their longer hellos.
  const { brokers } = await send(brokerOf(3), Metadata, { topics: [] }, 7);
  expect(brokers.map(({ host, port }) => `${host}:${port}`)).toEqual([1, 2, 3].map(brokerOf));
});
