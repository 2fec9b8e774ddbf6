// A local read of a record that the asked member does not have yet.

import { expect, onTestFinished, test } from "vitest";
import { readBatchCall } from "../../src/client/calls.ts";
import { ProgramTime } from "../../src/client/client-time.ts";
import { Routes } from "../../src/client/connection/routes.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { until } from "../until.ts";

test("it is out of range only beyond the cluster's end, or without a leader", async () => {
  const cluster = await startCluster({ nodes: 3, electionTimeoutMs: 2000 });
  onTestFinished(() => cluster.stop());
  await cluster.client.append([{ value: "0" }]);
  const leader = await cluster.leader();
  const nth = cluster.names.findIndex((name) => name !== leader);
  const name = cluster.names[nth] as string;
  const routes = new Routes(cluster.addresses.slice(nth, nth + 1), null, null, new ProgramTime());
  onTestFinished(() => routes.close());
  const channel = routes.toAny().next();
  const read = (offset: number) =>
    readBatchCall({ kind: "offset", offset }, "local", undefined)
      .attempt(channel, 1000)
      .then(
        ({ batches }) => batches.length,
        ({ code }) => code,
      );
  await until(async () => (await read(0)) === 1);
  cluster.isolate(name);
  await cluster.client.append([{ value: "1" }, { value: "2" }]);
  expect(["not-serving", "deadline-exceeded"]).toContain(await read(2));
  await until(async () => (await read(2)) === "offset-out-of-range");
  cluster.heal();
  await until(async () => (await read(2)) === 1);
  await until(async () => (await read(9)) === "offset-out-of-range");
});
