// Declared topics in a new cluster whose first leader fails while it creates them.

import { expect, test } from "vitest";
import { runScript } from "../../sim/scripts/run-script.ts";
import { NEW_TOPIC_SETTINGS as settings } from "../../src/core/entries/topics.ts";

const declaredTopics = ["a", "b", "c"].map((name) => ({ name, partitions: 2, settings }));
const options = { featureLevelMax: 4 };

test.each([1, 3].flatMap((nodes) => [0, 2, 10, 50].map((ms) => [nodes, ms] as const)))(
  "%i nodes have them all although the leader is killed after %i ms",
  async (nodes, ms) => {
    await runScript({ seed: `${ms}`, nodes, options }, async ({ cluster, node, until, send }) => {
      const names = ["n0", "n1", "n2"].slice(0, nodes);
      for (const name of names) await cluster.kill(name);
      for (const name of names) {
        Object.assign(node(name), { declaredTopics });
        await cluster.restart(name);
      }
      const leader = () => names.find((name) => node(name).raft?.role === "leader");
      await until(() => leader() !== undefined);
      const first = leader() ?? "";
      await new Promise((resolve) => setTimeout(resolve, ms));
      await cluster.kill(first);
      await cluster.restart(first);
      for (const name of names) {
        await until(
          () =>
            node(name)
              .host?.topicMetrics()
              .topics.filter((each) => each.name !== "default").length === 3,
        );
        expect(node(name).host?.status().awaitsTopics).toBeUndefined();
      }
      await send({ kind: "append", times: 10, bytes: 100 });
    });
  },
);
