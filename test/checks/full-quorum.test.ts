// A full member excuses a cluster only if no trim can be committed without it, or with it.

import { expect, test } from "vitest";

import { proveTooFull } from "../../sim/checks/full-quorum.ts";
import type { Computer } from "../../sim/observe/observer.ts";

const RESERVE = 1000;

function proofWith({ backlogBytes = 2000, durableIndex = 5, isGone = true, full = 1 }) {
  const nodes = [0, 1, 2].map((place) => {
    const isFull = place >= 3 - full;
    return {
      name: `n${place}`,
      isLost: false,
      isOutside: isGone && place === 0,
      raft: { commitIndex: 9, durableIndex: isFull ? durableIndex : 9 },
      host: { log: () => ({ room: isFull ? "full" : "plenty", backlogBytes }) },
    } as unknown as Computer;
  });
  return proveTooFull(nodes, RESERVE, (counts) => nodes.filter(counts).length >= 2);
}

test("a needed member that is full and far behind is an excuse", () => {
  expect(proofWith({})).toMatch(/^a quorum needs n2,/);
});

test.each([
  ["its reserve has room for what waits", { backlogBytes: RESERVE }],
  ["it has all committed entries", { durableIndex: 9 }],
  ["the others are a quorum", { isGone: false }],
  ["most disks are full while all nodes are there", { isGone: false, full: 2 }],
])("it is none if %s", (_, differs) => {
  expect(proofWith(differs)).toBeNull();
});
