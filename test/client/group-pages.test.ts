// A long list of groups is described a page at a time.

import { expect, test } from "vitest";
import type { Call } from "../../src/client/calls.ts";
import { describeGroups } from "../../src/client/groups/group-calls.ts";

/** Each page has one group, which has just read all 10 new records of the topic. */
function busyCluster(pages: number) {
  const cluster = {
    asked: 0,
    call: <Result>(call: Call<Result>): Promise<Result> =>
      call.attempt({ call: cluster.answer } as never, 0),
    async answer(path: string): Promise<object> {
      const isTopics = path.endsWith("ListTopics");
      const offset = 10 * (isTopics ? cluster.asked : ++cluster.asked);
      if (isTopics)
        return { topics: [{ name: "t", partitions: [{ startOffset: 0, endOffset: offset }] }] };
      const offsets = [{ partition: { topic: "t", partition: 0 }, offset }];
      const groups = [{ name: `g${cluster.asked}`, topics: ["t"], members: [], offsets }];
      return { groups, next: cluster.asked < pages ? "more" : "" };
    },
  };
  return cluster;
}

test("the next page is asked for only when the last one is used up", async () => {
  const cluster = busyCluster(3);
  const asked = await Array.fromAsync(describeGroups(cluster, ""), () => cluster.asked);
  expect(asked).toEqual([1, 2, 3]);
});

test("a group on a later page is not beyond the end of a topic that has grown", async () => {
  const groups = await Array.fromAsync(describeGroups(busyCluster(3), ""));
  expect(groups.map(({ positions: [first] }) => [first?.offset, first?.endOffset])).toEqual([
    [10, 10],
    [20, 20],
    [30, 30],
  ]);
});
