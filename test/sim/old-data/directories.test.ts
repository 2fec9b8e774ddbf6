// The stored directories of each earlier build open with everything in them, under all checkers.

import { expect, test } from "vitest";
import { OLD_CLUSTER_NAMES, type OldClusterName } from "../../../sim/plan/old-clusters.ts";
import { type ClusterScript, runScript } from "../../../sim/scripts/run-script.ts";
import { BUILDS } from "../../suites/old-data/builds.ts";
import { readContent } from "../../suites/old-data/content.ts";
import { readExpected, startFrom } from "../../suites/old-data/stored.ts";

/** Each member leads once and is read. Then all lose their power, and are read again. */
function expectContent(name: OldClusterName): ClusterScript {
  return async ({ cluster, connect, send, until }) => {
    const expectAll = async () => {
      const client = connect();
      expect(await readContent(client, BUILDS[name])).toEqual(readExpected(name));
      client.close();
    };
    await cluster.leader();
    await send({ kind: "check-tail" });
    for (const [place, member] of cluster.names.entries()) {
      while (cluster.status(member).role !== "leader") {
        await send({ kind: "transfer", to: place });
        await until(() => cluster.status(member).leader !== null);
      }
      await expectAll();
    }
    await cluster.cutPower();
    for (const member of cluster.names) await cluster.restart(member);
    await cluster.leader();
    await expectAll();
    await send({ kind: "append" });
  };
}

test.each(OLD_CLUSTER_NAMES)("the cluster of %s opens", async (name) => {
  await runScript({ seed: name, ...startFrom(name) }, expectContent(name));
});

test("a member of 0.1a that was recovering lost entries gets them", async () => {
  const plan = startFrom("0.1a", ["n0", "n1", "n2-lost-tail"]);
  await runScript({ seed: "lost tail", ...plan }, expectContent("0.1a"));
});
