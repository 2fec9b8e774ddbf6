// The doctor's verdict on answers that contradict each other. test/suites/e2e/outages.test.ts has real outages.

import { expect, test } from "vitest";
import { findingsOf, foldFindings } from "../../src/cli/findings.ts";
import { CairnError, type ServerStatus } from "../../src/client/client.ts";
import { CLOSED } from "../../src/client/connection/connection-errors.ts";
import { CAUSES, findingOf, keyOfFinding } from "../../src/core/base/problems.ts";

const voters = (...names: string[]) =>
  names.map((name) => ({ name, address: name, standing: "voter" }));
const lacks = (...names: string[]) => ({
  findings: names.map((name) => findingOf("member-unreachable", [name])),
});
const lacksKey = (name: string, key: string) => ({
  findings: [findingOf("backup-key-missing", [name], key)],
});
const DOWN = new CairnError("unreachable", "no connection");
const HEALTHY = {
  state: "serving",
  leader: "a",
  founding: "1",
  version: "1",
  commitIndex: 9,
  members: voters("a", "b", "c"),
  conditions: [],
  findings: [],
};

test.each<[string, Record<string, object>, string]>([
  [
    "only the command is cut off",
    { b: DOWN, c: DOWN },
    "member-unreachable b; member-unreachable c",
  ],
  ["two machines are silent", { a: { leader: "" }, b: DOWN, c: DOWN }, "majority-lost b,c"],
  ["one link is broken", { a: lacks("c"), c: { ...lacks("a"), leader: "" } }, "link-down a,c"],
  [
    "a failed member of 0.4 accuses the others",
    { a: lacks("b"), b: { ...lacks("a", "c"), state: "poisoned" } },
    "disk-failed b",
  ],
  [
    "a member refuses all certificates",
    { a: lacks("b"), b: new CairnError("unreachable", CLOSED) },
    "certificate-refused b",
  ],
  [
    "a full disk stalls the leader",
    { a: { conditions: ["commit-stalled"] }, b: { conditions: ["disk-full"] } },
    "disk-full b",
  ],
  [
    "two faults are unrelated",
    { a: { conditions: ["memory-low"] }, b: DOWN },
    "member-unreachable b; memory-low a",
  ],
  [
    "a removed member knows a former address",
    { x: { ...lacks("y"), commitIndex: 3, members: voters("x", "y") }, y: DOWN },
    "not-a-member x",
  ],
  [
    "all members lack a key, and two of them the same",
    { a: lacksKey("a", "k1"), b: lacksKey("b", "k2"), c: lacksKey("c", "k1") },
    "backup-key-missing a,c; backup-key-missing b",
  ],
  ["the profile has a former address", { listed: DOWN }, "address-unused listed"],
  [
    "an address leads to another cluster",
    { a: lacks("c"), c: { founding: "2", commitIndex: 99, members: voters("c") } },
    "clusters-differ ",
  ],
])("%s", (_, changes, expected) => {
  const seen = Object.entries({ a: {}, b: {}, c: {}, ...changes }).map(([name, change]) => ({
    address: name,
    status:
      change instanceof CairnError
        ? change
        : ({ ...HEALTHY, name, ...change } as unknown as ServerStatus),
  }));
  expect(
    foldFindings(findingsOf(seen, ["a", "listed"]))
      .map(keyOfFinding)
      .join("; "),
  ).toBe(expected);
});

test("no problem causes one that is printed before it", () => {
  const earlier = new Set<string>();
  for (const [code, { there = [], anywhere = [] }] of CAUSES) {
    earlier.add(code);
    expect([...there, ...anywhere].filter((each) => earlier.has(each))).toEqual([]);
  }
});

test("a member's own text of its problem counts, whoever answers last", () => {
  const own = findingOf("setting-pending", ["a"]);
  const seen = ["a", "b"].map((name) => {
    const findings = [name === "a" ? own : { ...own, what: "as an older version explains it" }];
    return { address: name, status: { ...HEALTHY, name, findings } as unknown as ServerStatus };
  });
  expect(findingsOf(seen, [])).toEqual([own]);
});
