// The tables of `cairn groups`.

import { expect, test } from "vitest";
import { drawGroup, drawGroups } from "../../src/cli/groups.ts";

const bounds = { startOffset: 100, endOffset: 1200 };
const group = {
  name: "billing",
  members: [{ id: "a1", instance: "", topics: ["orders"] }],
  positions: [
    { topic: "orders", partition: 0, offset: 200, member: "a1", ...bounds },
    { topic: "orders", partition: 1, offset: null, member: null, ...bounds },
    // What it would read next is trimmed.
    { topic: "orders", partition: 2, offset: 50, member: "a1", ...bounds },
  ],
};

test("a group is shown with its partitions, and how many records it is behind in each", () => {
  expect(drawGroup(group)).toEqual([
    "billing: 1 member",
    "topic   partition  next offset  behind  member",
    "orders  0          200          1,000   a1",
    "orders  1          none         1,100   none",
    "orders  2          50           1,100   a1",
    expect.stringMatching(/^offsets 50 to 99 of orders.2 were deleted unread; .* --partition 2 /),
  ]);
});

test("the list has one line for each group", async () => {
  expect(await drawGroups([group, { ...group, name: "a", positions: [], members: [] }])).toEqual([
    "group    members  partitions  behind",
    "billing  1        3           3,200, and 50 deleted unread",
    "a        0        0           0",
  ]);
});

test("a static member is shown by its instance", () => {
  const members = [{ id: "a1", instance: "billing-0", topics: [] }];
  expect(drawGroup({ ...group, members })[2]).toMatch(/ billing-0$/);
});

test("a stuck group comes first, with its reason, and a worker's second member is not counted", async () => {
  const error = "Error: \u001b[2J";
  const place = { topic: "orders", partition: 1, sinceMs: 0, transaction: "" };
  const stall = { ...place, reason: "outage", isStuck: true, error } as const;
  const second = { id: "a2", instance: "", topics: ["web.retry-0s.orders"] };
  const stuck = { ...group, name: "web", members: [...group.members, second], stall };
  const why =
    "no progress in orders/1 since 1970-01-01T00:00:00Z; its worker waits for the end of an outage";
  const [, first] = await drawGroups([group, stuck]);
  expect(first).toMatch(/^web +1 /);
  expect(first).toContain(why);
  expect(first).not.toContain("\u001b");
  expect(drawGroup(stuck).slice(0, 2)).toEqual(["web: 1 member", `stuck: ${why}: ${error}`]);
});
