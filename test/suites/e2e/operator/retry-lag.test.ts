// `cairn groups` counts the retries that wait, and not the markers of their transactions.

import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../../src/exports/testing.ts";
import { cairn, useProgram } from "../program.ts";

useProgram();

test("a group is behind in a retry topic only by its waiting retries", async () => {
  const retries = "billing.retry-1m.orders";
  const cluster = await startCluster({ nodes: 1, kafka: false, topics: { [retries]: 1 } });
  onTestFinished(() => cluster.stop());
  const postpone = () =>
    cluster.client.transaction((tx) => tx.topic(retries).append([{ value: "a" }]));
  const run = async (line: string) =>
    (await cairn([...line.split(" "), "--plaintext", "--addr", cluster.addresses.join()])).stdout;
  await postpone();
  expect(await run(`groups reset billing --create --yes --topic ${retries} --to 1`)).toMatch(
    / 1 +0 +none/,
  );
  await postpone();
  expect(await run("groups describe billing")).toMatch(/ 1 +1 +none/);
  expect(await run("groups list")).toMatch(/billing +0 +1 +1\n/);
}, 60_000);
