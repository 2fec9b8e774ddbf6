// Which programs of one subject may share a rule, so that `cairn access revoke` must not remove it.

import { expect, test } from "vitest";
import { mayDependOn, type RuleFlags, rulesOf } from "../../src/cli/security/rule-flags.ts";
import { compareRules } from "../../src/core/entries/access.ts";

const worker = (topic: string, group: string, more: RuleFlags = {}): RuleFlags => ({
  worker: true,
  topic: [topic],
  group: [group],
  ...more,
});
const producer = (topic: string, more: RuleFlags = {}): RuleFlags => ({
  producer: true,
  topic: [topic],
  ...more,
});

test.each([
  [worker("a", "g"), worker("a", "h"), true],
  [worker("a", "g"), worker("b", "g"), true],
  [producer("a", { transaction: ["t"] }), producer("b", { transaction: ["t"] }), true],
  [producer("dead"), worker("a", "g", { deadLetter: "dead" }), true],
  [producer("a"), producer("b"), false],
  [producer("a"), worker("a", "g"), false],
  [worker("a", "g", { retries: true, deadLetter: "dead" }), producer("a"), false],
  [worker("a", "g", { host: ["::1"] }), worker("a", "g", { host: ["::2"] }), false],
])("revoking %j beside %j is refused: %s", (revoked, other, isRefused) => {
  const removed = rulesOf("ann", "allow", revoked);
  const kept = rulesOf("ann", "allow", other).filter((rule) =>
    removed.every((each) => compareRules(each, rule) !== 0),
  );
  expect(kept.some((each) => removed.some((rule) => mayDependOn(each, rule)))).toBe(isRefused);
});
