// Members of Kafka's consumer protocol in a group that the server assigns.

import { beforeEach, expect, test } from "vitest";
import type { Offset, PartitionId } from "../../../src/core/base/ids.ts";
import { decodeGroupChange, encodeGroupChange } from "../../../src/core/entries/groups.ts";
import { Leader } from "./machine.ts";

const SENDER = { group: "g", instance: null, sessionTimeoutMs: 10_000 };
const UNCHANGED = {
  rebalanceTimeoutMs: null,
  names: null,
  pattern: null,
  matched: null,
  wantsRanges: null,
  owned: null,
};

let leader: Leader;
const epochs = new Map<string, number>();

beforeEach(() => {
  leader = new Leader();
  epochs.clear();
});

/** Sends a heartbeat. Returns the assignment, an error code, or undefined if it is unanswered. */
function beat(member: string, fields: object = {}) {
  const epoch = epochs.get(member) ?? 0;
  const terms = epoch === 0 && { names: ["a"], rebalanceTimeoutMs: 5000, owned: [] };
  const client = { member, epoch, clientId: "app", host: "/::1" };
  const id = leader.ask({
    kind: "consumer-heartbeat",
    ...SENDER,
    ...UNCHANGED,
    ...client,
    ...terms,
    ...fields,
  });
  leader.pass(300);
  const answer = leader.answers.get(id);
  if (answer?.kind !== "assigned")
    return answer?.kind === "refused" ? answer.fault.code : undefined;
  epochs.set(member, answer.generation);
  return answer.partitions.filter((each) => !answer.givesUp.includes(each));
}

function commit(member: string, generation: number, partition: number) {
  const offsets = [{ partition: partition as PartitionId, offset: 0 as Offset, metadata: "" }];
  return leader.append({ kind: "commit", group: "g", by: { member, generation }, offsets });
}

test("a partition moves only after its owner reports it gone, also under a new leader", () => {
  expect([beat("x"), beat("y"), beat("x")]).toEqual([[1, 2, 3, 4], [], [1, 2]]);
  leader.changeLeader();
  expect([beat("x"), beat("x", { owned: [1, 2, 3, 4] }), beat("y")]).toEqual([[1, 2], [1, 2], []]);
  expect([beat("x", { owned: [1, 2] }), beat("y")]).toEqual([
    [1, 2],
    [3, 4],
  ]);
});

test.each([{ owned: [1, 2] }, { names: [] }, { rebalanceTimeoutMs: 1 }, { epoch: "away" }])(
  "%j is not answered before it is in the log, even if repeated",
  (fields) => {
    for (const member of "xyx") beat(member);
    leader.isCommitting = false;
    expect([beat("x", fields), beat("x", fields), beat("y")]).toEqual([undefined, undefined, []]);
  },
);

test("partitions that a member never heard of move without its report", () => {
  beat("x");
  leader.topics["a"] = [1, 2, 3, 4, 5, 6, 7, 8];
  leader.step({ kind: "topics-changed" });
  leader.pass(200);
  expect([beat("y"), beat("x"), beat("y")]).toEqual([[], [1, 2, 3, 4], [5, 6, 7, 8]]);
});

test("an old epoch commits only partitions that the member has owned ever since", () => {
  for (const member of "xy") beat(member);
  beat("x", { owned: [1, 2] });
  leader.ask({ kind: "leave", ...SENDER, member: "y" });
  leader.pass(200);
  leader.changeLeader();
  expect(beat("x", { rebalanceTimeoutMs: 1 })).toEqual([1, 2, 3, 4]);
  expect([commit("x", 1, 1), commit("x", 1, 4), commit("x", 4, 4), commit("x", 9, 1)]).toEqual([
    null,
    "old-generation",
    null,
    "old-generation",
  ]);
});

test("a member that keeps a partition is removed, and its epochs stay fenced when it returns", () => {
  for (const member of "xyx") beat(member);
  leader.pass(5000);
  expect([beat("x"), beat("y")]).toEqual(["unknown-member", [1, 2, 3, 4]]);
  epochs.delete("x");
  expect([beat("x"), beat("x", { epoch: 1 })]).toEqual([[], "old-generation"]);
});

test("a static member that is away keeps its share, and delays nobody", () => {
  const one = { instance: "one" };
  beat("x", one);
  expect(beat("next", one)).toBe("instance-replaced");
  beat("x", { epoch: "away" });
  leader.changeLeader();
  beat("y");
  expect([beat("y"), beat("next", one), beat("x", one)]).toEqual([
    [3, 4],
    [1, 2],
    "instance-replaced",
  ]);
});

test("the assignor range gives a member the same partitions of each topic", () => {
  Object.assign(leader.topics, { a: [1, 2, 3], b: [11, 12, 13] });
  for (const member of "xy") beat(member, { names: ["a", "b"], wantsRanges: true });
  expect(beat("x")).toEqual([1, 2, 11, 12]);
});

test("Cairn's client shares the group, and the log keeps both kinds of member", () => {
  leader.ask({ kind: "join", ...SENDER, member: "own", topics: ["a"], rebalanceTimeoutMs: 5000 });
  expect(beat("x", { names: [], pattern: "é|a", matched: ["a"] })).toEqual([2, 4]);
  expect(beat("own")).toBe("protocol-mismatch");
  leader.changeLeader();
  expect([beat("x"), leader.log.length]).toEqual([[2, 4], 1]);
  for (const { change } of leader.log)
    expect(decodeGroupChange(encodeGroupChange(change))).toEqual(change);
});
