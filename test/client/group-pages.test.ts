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

test("the pages of one group become one description", async () => {
  const part = (name: string, topic: string, partition: number) => {
    const offsets = [{ partition: { topic, partition }, offset: 7 }];
    return { name, topics: [topic], members: [], offsets };
  };
  const pages = [
    { groups: [part("deleted", "a", 0)], next: "deleted", nextPartition: 2 },
    { groups: [part("g", "b", 1)], next: "g", nextPartition: 4 },
    { groups: [part("g", "a", 0), part("h", "a", 1)], next: "", nextPartition: 0 },
  ];
  const partitions = Array(2).fill({ startOffset: 0, endOffset: 9 });
  const answer = async (path: string) =>
    path.endsWith("ListTopics") ? { topics: [{ partitions }] } : pages.shift();
  const call = <Result>(made: Call<Result>) => made.attempt({ call: answer } as never, 0);
  const groups = await Array.fromAsync(describeGroups({ call }, ""));
  expect(
    groups.map(({ name, positions }) => [name, positions.map(({ offset }) => offset)]),
  ).toEqual([
    ["g", [7, null, null, 7]],
    ["h", [null, 7]],
  ]);
});
