// The commit of `cairn consume --group --until`, with races and lost answers at each of its calls.

import { afterAll, beforeAll, expect, test } from "vitest";
import { ExportCommit } from "../../../src/cli/records/export-commit.ts";
import type { Call } from "../../../src/client/calls.ts";
import { CairnError, connect } from "../../../src/client/client.ts";
import { helpersOf } from "../../../src/client/groups/group-helpers.ts";
import { startCluster } from "../../../src/exports/testing.ts";

let cluster: Awaited<ReturnType<typeof startCluster>>;
let client: ReturnType<typeof connect>;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: false });
  client = connect({ addresses: cluster.addresses });
  await client.createTopic("t", { partitions: 2 });
  for (const partition of [0, 1])
    await client.topic("t").append(Array(9).fill({ value: "x" }), { partition });
});
afterAll(async () => {
  await client.close();
  await cluster.stop();
});

type Around = (send: () => Promise<unknown>) => Promise<unknown>;

/** Commits for a group that had no offsets, with `around` around each call. Resolves with the error's text, if any. */
async function commit(group: string, next: number[], around: Around = (send) => send()) {
  const real = helpersOf(client).client;
  const call = (given: Call<unknown>) => around(() => real.call(given));
  const start = { group, topic: await client.describeTopic("t"), offsets: [] };
  const run = new ExportCommit(Object.create(real, { call: { value: call } }), start).run(next);
  return run.then(() => "committed", String);
}

test("of two exports exactly one commits, before whichever call of one the other runs", async () => {
  const winners = new Set<number>();
  // The last call is the leave, which follows the commit.
  for (let at = 1; !winners.has(3); at++) {
    const group = `race-${at}`;
    let other = "not run";
    let calls = 0;
    const own = await commit(group, [3, 3], async (send) => {
      if (++calls === at) other = await commit(group, [2, 2]);
      return send();
    });
    const [winner, loss] = own === "committed" ? [3, other] : [2, own];
    expect([own, other]).toContain("committed");
    expect(loss).toMatch(/has moved the group/);
    expect(await client.group(group).committed("t")).toEqual([winner, winner]);
    expect((await client.group(group).describe()).members).toEqual([]);
    winners.add(winner);
  }
  expect(winners.size).toBe(2);
});

test("of many exports at once exactly one commits", async () => {
  const outcomes = await Promise.all(Array.from({ length: 6 }, () => commit("crowd", [4, 4])));
  expect(outcomes.filter((outcome) => outcome === "committed")).toHaveLength(1);
});

test("an export knows its own commit after it has lost the answer and its membership", async () => {
  let isLost = false;
  const outcome = await commit("lost", [5, 6], async (send) => {
    const answer = await send();
    const group = (await client.listGroups()).find(({ name }) => name === "lost");
    if (isLost || group?.positions[0]?.offset !== 5) return answer;
    isLost = true;
    throw new CairnError("unknown-member", "its session has ended");
  });
  expect([outcome, isLost]).toEqual(["committed", true]);
});
