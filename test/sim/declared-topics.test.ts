// Declared topics in a new cluster, whose first leader fails or has clients while it creates them.

import { expect, test } from "vitest";
import type { Computer } from "../../sim/observe/observer.ts";
import { runScript } from "../../sim/scripts/run-script.ts";
import { NEW_TOPIC_SETTINGS as settings } from "../../src/core/entries/topics.ts";

const declaredTopics = ["a", "b", "c"].map((name) => ({ name, partitions: 2, settings }));

test.each([1, 3].flatMap((nodes) => [0, 2, 10, 50].map((ms) => [nodes, ms] as const)))(
  "%i nodes have them all although the leader is killed after %i ms",
  async (nodes, ms) => {
    await runScript({ seed: `${ms}`, nodes }, async ({ cluster, node, until, send }) => {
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

/** Raft takes one entry at a time, so the leader pauses between these topics. */
const oneByOne = {
  declaredTopics: ["topic-0", "b", "c", "d", "e", "f"],
  options: { uncommittedBytesMax: 100 },
};

function topicsOf({ host }: Computer): string {
  const names = host?.topicMetrics().topics.map(({ name }) => name) ?? [];
  return `${names.filter((name) => name !== "default").sort()}`;
}

test.each([
  ["create-topic", 2, "b,c,d,e,f,topic-0,topic-2"],
  ["topic-append", 0, "b,c,d,e,f,topic-0"],
  ["delete-topic", 0, "b,c,d,e,f"],
] as const)("a quick client's %s does not overtake them", async (kind, topic, expected) => {
  await runScript({ seed: kind, ...oneByOne }, async ({ cluster, node, until, send, logged }) => {
    await until(() => logged("declared-topic-created").length > 0);
    await send({ kind, topic, times: kind === "topic-append" ? 5 : 1 });
    const first = await cluster.leader();
    await until(() => topicsOf(node(first)) === expected);
    // Nor does a deleted one come back with the next leader.
    await cluster.kill(first);
    await send({ kind: "append", times: 3, bytes: 16 });
    expect(topicsOf(node(await cluster.leader()))).toBe(expected);
    await cluster.restart(first);
  });
});

test("the next leader creates the rest while the first one is down", async () => {
  const plan = { ...oneByOne, seed: "1" };
  await runScript(plan, async ({ cluster, node, until, send, logged }) => {
    await until(() => logged("declared-topic-created").length > 0);
    const first = await cluster.leader();
    await cluster.kill(first);
    await send({ kind: "topic-append", topic: 0 }, { kind: "append", bytes: 16 });
    const next = await cluster.leader();
    await until(() => topicsOf(node(next)) === "b,c,d,e,f,topic-0");
    await cluster.restart(first);
  });
});
