// Patterns in rules, the index of rules compared with Casbin, and the cache of decisions.

import { newEnforcer, newModelFromString, StringAdapter } from "casbin";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  DEFAULT_MODEL,
  openCasbinAuthorizer,
} from "../../../src/adapters/access/casbin-authorizer.ts";
import { DecisionCache } from "../../../src/adapters/access/decision-cache.ts";
import { naming } from "../../naming.ts";

const open = (model: string, text: string) =>
  openCasbinAuthorizer({ file: "model.conf", text: model }, { file: "policy.csv", text });
const comparing = (objects: string): string =>
  DEFAULT_MODEL.replace("starMatch(r.obj, p.obj)", objects);
const withEffect = (model: string, effect: string): string =>
  model.replace("p = sub, obj, act", "$&, eft").replace(/^e = .*/m, `e = ${effect}`);

const EARLIER_MODEL = comparing('(p.obj == "*" || keyMatch(r.obj, p.obj))');
const DENYING = withEffect(
  EARLIER_MODEL,
  "some(where (p.eft == allow)) && !some(where (p.eft == deny))",
);

test.each([
  ["the default model", DEFAULT_MODEL],
  ["the model of an earlier acl init", EARLIER_MODEL],
  ["keyMatch, if rules only allow", comparing("keyMatch(r.obj, p.obj)")],
  [
    "the earlier model with other spaces",
    EARLIER_MODEL.replaceAll(" && ", "&&").replaceAll("\n", "\r\n"),
  ],
])("the whole pattern must match with %s", async (_name, model) => {
  const rules = await open(model, "p, ann, topic/*-dead, consume\np, ann, *.test, consume");
  const objects = [
    "topic/a-dead",
    "topic/pay",
    "topic/a-dead2",
    "group/a.test",
    "group/atest",
    "*",
  ];
  expect(objects.filter((object) => rules.allows("ann", object, "consume"))).toEqual([
    "topic/a-dead",
    "group/a.test",
  ]);
  expect(rules.warnings).toEqual([]);
});

test("an operator's model still denies by the prefix, with a warning", async () => {
  const rules = await open(
    DENYING,
    "p, ann, *, consume, allow\np, ann, topic/*-pay, consume, deny",
  );
  expect(rules.allows("ann", "topic/orders", "consume")).toBe(false);
  expect(rules.warnings).toEqual([
    naming("policy.csv:2:", "topic/*-pay means topic/*", "starMatch"),
  ]);
});

test.each([
  ["stars", DEFAULT_MODEL],
  ["prefixes", `${comparing("keyMatch(r.obj, p.obj)").trim()} && r.sub != "bob"`],
  ["equal names", comparing("r.obj == p.obj").replace("g(r.sub, p.sub)", "r.sub == p.sub")],
  ["a negation", comparing("!starMatch(r.obj, p.obj)")],
  ["a superuser", `${DEFAULT_MODEL.trim()} || r.sub == "ann"`],
  ["an alternative", `${DEFAULT_MODEL.trim()} || p.sub == "staff"`],
  ["a further term", `${DEFAULT_MODEL.trim()} && r.sub != "ann"`],
  ["denials", DENYING],
  ["only denials", withEffect(DEFAULT_MODEL, "!some(where (p.eft == deny))")],
  ["priorities", withEffect(DEFAULT_MODEL, "priority(p.eft) || deny")],
])("a model with %s decides as Casbin does with all rules", async (_name, model) => {
  const subject = fc.constantFrom("ann", "bob", "staff");
  const object = fc.string({ unit: fc.constantFrom(..."ab*"), minLength: 1, maxLength: 4 });
  const request = fc.tuple(subject, object, fc.constantFrom("consume", "produce"));
  const effect = model.includes("act, eft") ? fc.constantFrom(",allow", ",deny") : fc.constant("");
  const rules = fc.array(
    fc.tuple(request, effect).map(([fields, end]) => `p,${fields}${end}`),
    { minLength: 1 },
  );
  const roles = fc.array(
    fc.tuple(subject, subject).map((pair) => `g,${pair}`),
    { maxLength: 2 },
  );
  await fc.assert(
    fc.property(rules, roles, fc.array(request, { minLength: 20 }), async (p, g, requests) => {
      const policy = [...p, ...g].join("\n");
      const ours = await open(model, policy);
      const casbin = await newEnforcer(newModelFromString(model), new StringAdapter(policy));
      await casbin.addFunction("starMatch", (name: string, pattern: string) =>
        new RegExp(`^${pattern.replaceAll("*", ".*")}$`).test(name),
      );
      expect(requests.map((each) => ours.allows(...each))).toEqual(
        requests.map((each) => casbin.enforceSync(...each)),
      );
    }),
    { numRuns: 25 },
  );
});

test("the cache is bounded in bytes, and a few questions too many cause few misses", () => {
  const missesOf = (count: number, length: number): number => {
    const cache = new DecisionCache(116_000);
    let misses = 0;
    for (let nth = 0; nth < 3 * count; nth++) {
      cache.get(String(nth % count).padStart(length), () => {
        if (nth >= 2 * count) misses++;
        return true;
      });
    }
    return misses;
  };
  expect(missesOf(1000, 10)).toBe(0);
  expect(missesOf(1050, 10)).toBeLessThan(250);
  expect(missesOf(1000, 1000)).toBeGreaterThan(900);
  expect(missesOf(1, 2000)).toBe(1);
});
