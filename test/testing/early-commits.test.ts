// Which commits `cairn test` names as the likely cause of a loss.

import { expect, test } from "vitest";
import { EarlyCommits } from "../../src/testing/programs/early-commits.ts";

const [FIRST, RESTARTED] = [{ name: "instance 1" }, { name: "instance 1" }];
const COMMIT = { at: "after-commit", site: "orders" } as const;

test.each([
  ["DB", null],
  ["CACHE", expect.stringContaining("offsets of orders after DB went away")],
])("after an outage of DB and an answer of %s, a commit gives the hint %o", (site, hint) => {
  const commits = new EarlyCommits();
  commits.wentAway("DB");
  commits.reached(FIRST, { at: "after-call", site });
  commits.reached(FIRST, COMMIT);
  expect(commits.hint).toEqual(hint);
});

test("only the instance whose call is stalled is blamed, even if its other calls are answered", () => {
  const commits = new EarlyCommits();
  commits.stalled(FIRST, "DB");
  commits.reached(RESTARTED, COMMIT);
  expect(commits.hint).toBeNull();
  commits.reached(FIRST, { at: "after-call", site: "DB" });
  commits.reached(FIRST, COMMIT);
  expect(commits.hint).toContain("while its call to DB still waited");
});
