// A node that has reported corrupt entries is found if it begins to lead.

import { expect, test } from "vitest";
import { IncompleteLogs } from "../../sim/checks/incomplete-logs.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import { N1 } from "./cluster.ts";

/** "holes" is the report of corrupt entries; a role ends a turn. */
type Step = "holes" | "down" | "candidate" | "leader";

test.each<[string, readonly Step[], number]>([
  ["in an earlier turn", ["candidate", "holes", "candidate", "leader"], 1],
  ["when it starts", ["candidate", "down", "holes", "leader"], 1],
  ["in the turn in which it wins", ["candidate", "holes", "leader"], 0],
])("a new leader has found corrupt entries %s", (_, steps, findings) => {
  const found: string[] = [];
  const checker = new IncompleteLogs(({ property }) => void found.push(property));
  for (const step of steps) {
    if (step === "holes") checker.noticed(N1, { what: "log-has-holes" } as Notice);
    else if (step === "down") checker.wentDown(N1);
    else checker.afterTurn(N1, { role: step, term: 2 } as RaftStatus);
  }
  expect(found).toEqual(Array(findings).fill("holed-follows"));
});
