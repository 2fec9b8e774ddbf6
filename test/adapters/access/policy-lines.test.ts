// Access rules as people save them, and the warnings about rules without effect.

import { expect, test } from "vitest";

import {
  type CasbinAuthorizer,
  DEFAULT_MODEL,
  DEFAULT_POLICY,
  openCasbinAuthorizer,
} from "../../../src/adapters/access/casbin-authorizer.ts";
import { validateRule, warningOfRule } from "../../../src/api/service/access.ts";
import { naming } from "../../naming.ts";

const open = (text: string, model = DEFAULT_MODEL): Promise<CasbinAuthorizer> =>
  openCasbinAuthorizer(
    { file: "model.conf", text: model },
    { file: "policy.csv", text },
    validateRule,
    warningOfRule,
  );

const RULES = "# rules\np, role:w, *, produce\np, ann, cursor/*, consume\ng, bob, role:w\n";

test.each([
  ["as it should be", RULES],
  ["with Windows line ends", RULES.replaceAll("\n", "\r\n")],
  ["with old Mac line ends", RULES.replaceAll("\n", "\r")],
  ["with comments behind the rules", RULES.replace(/^[pg].*$/gm, "$&  # the boss")],
  ["with quotes around the cells", RULES.replace(/(?<!# .*)\b[^,\n]+|\*/g, '"$&"')],
  ["with spaces within the quotes", RULES.replace(/(?<=, )[^,\n]+/g, (cell) => `" ${cell} "`)],
  ["with spaces that do not break", RULES.replaceAll(", ", ",\u00a0 ")],
])("a policy %s has the same rules", async (_form, text) => {
  const authorizer = await open(text);
  expect(authorizer.ruleCount).toBe(3);
  expect(authorizer.warnings).toEqual([]);
  const may = (subject: string, object: string, action: string) =>
    authorizer.allows(subject, object, action);
  expect([may("bob", "*", "produce"), may("ann", "cursor/x", "consume")]).toEqual([true, true]);
  expect([may("bob", "*", "consume"), may("ann", "*", "consume")]).toEqual([false, false]);
});

test.each([
  ["with semicolons", RULES.replaceAll(",", ";")],
  ["with tabs", RULES.replaceAll(", ", "\t")],
  ["with empty cells around the rules", RULES.replace(/^[pg].*$/gm, ",$&,,")],
  ["with lines of empty cells", RULES.replaceAll("\n", "\n,,,\n")],
  ["with comments in a cell", RULES.replace(/^[pg].*$/gm, '$&,"# the boss, too"')],
  ["with each rule in one cell", RULES.replace(/^.+$/gm, '"$&"')],
])("a policy %s is refused with the line", async (_form, text) => {
  await expect(open(text)).rejects.toThrow(/^policy\.csv:2: /m);
});

test("subjects keep their letters, number signs and semicolons", async () => {
  const authorizer = await open("p, Ann#2;x, *, produce\n");
  expect(authorizer.allows("Ann#2;x", "*", "produce")).toBe(true);
  const quoted = await open('p, "Ann #2", *, produce # she said "yes"\n');
  expect(quoted.allows("Ann #2", "*", "produce")).toBe(true);
});

test("a letter with an accent is the same in both of its forms", async () => {
  const forms = ["Zoë".normalize("NFC"), "Zoë".normalize("NFD")];
  for (const form of forms) {
    const authorizer = await open(`p, ${form}, *, produce\n`);
    expect(forms.map((name) => authorizer.allows(name, "*", "produce"))).toEqual([true, true]);
    expect(authorizer.explain(form, "*", "produce").by?.line).toBe(1);
  }
});

test("every rule without an effect is named with its line", async () => {
  const text =
    "p, root, *, produce\np, ann, *, read\np, ann, log, consume\np ann * consume\nP, root, *, produce\np, root, *, Produce\n";
  const policy = `${text}p, ann, cursor/x, produce\nuser,object,action`;
  const [, ...wrong] = policy.split("\n").map((rule, at) => [`policy.csv:${at + 1}:`, rule]);
  await expect(open(policy)).rejects.toMatchObject({ message: naming(...wrong.flat()) });
  await expect(open("p, ann, *, read\n".repeat(30))).rejects.toThrow(/\npolicy\.csv: and 10 more$/);
});

test("a model may have any line ends", async () => {
  for (const end of ["\r\n", "\r"]) {
    const authorizer = await open(RULES, DEFAULT_MODEL.replaceAll("\n", end));
    expect(authorizer.allows("bob", "*", "produce")).toBe(true);
  }
});

test("a model with other comparisons keeps its own actions and objects", async () => {
  const model = DEFAULT_MODEL.replace("r.act == p.act", "regexMatch(r.act, p.act)").replace(
    "starMatch(r.obj, p.obj)",
    'p.obj == "all"',
  );
  const authorizer = await open("p, ann, all, produce|consume\n", model);
  expect(authorizer.allows("ann", "*", "consume")).toBe(true);
});

test("an invisible character is refused", async () => {
  const text = "p, ann\u200b, *, consume\np, ann\tx, *, consume\np, 👨‍🔧, *, consume\n";
  await expect(open(text)).rejects.toThrow(
    /^policy\.csv:1: has an invisible character \(U\+200B\): .*\n.*:2: .*\(U\+0009\): [^\n]*$/,
  );
});

test("a role that Casbin would not find is refused", async () => {
  const chain = (length: number) =>
    Array.from({ length }, (_, at) => `g, role:${at}, role:${at + 1}\n`).join("");
  const right = (length: number) => `p, role:${length}, *, produce\n${chain(length)}`;
  const deep = await open(right(10));
  expect(deep.allows("role:0", "*", "produce")).toBe(true);
  await expect(open(right(11))).rejects.toThrow(/^policy\.csv:12: role:0 .*role:11/);
  await expect(open("p, a, *, produce\ng, a, b\ng, b, a\n")).resolves.toBeDefined();
});

test("a rule that is allowed but probably a mistake causes a warning", async () => {
  const warningsOf = async (text: string) => (await open(text)).warnings;
  const nobody = [naming("policy.csv", "no rule")];
  expect(await warningsOf("")).toEqual(nobody);
  expect(await warningsOf("# p, root, *, produce\r\n")).toEqual(nobody);
  expect(await warningsOf(DEFAULT_POLICY)).toEqual([]);
  expect(await warningsOf("p, role:w, *, produce\ng, role:w, ann\n")).toEqual([
    naming("policy.csv:2:", "ann", "role:w"),
  ]);
  expect(await warningsOf("p, CN=ann, *, produce\n")).toEqual([naming("policy.csv:1:", "CN=ann")]);
});

test.each([
  ["p, *, *, consume", "not a pattern"],
  ["p, User:ann, *, consume", "without User:"],
  ["p, ann, topic/a|b, consume", "letters, digits"],
  ["p, ann, topic/default, consume", "named topic"],
  ["p, ann, topic/orders, describe", "describe applies only"],
  ["p, ann, group/, consume", "lacks a name"],
])("%s is accepted with a warning", async (rule, why) => {
  expect((await open(rule)).warnings).toEqual([naming("policy.csv:1:", why)]);
});

test("the examples in the default policy cause no warning", async () => {
  const authorizer = await open(DEFAULT_POLICY.replace(/^# (?=[pg], )/gm, ""));
  expect(authorizer.warnings).toEqual([]);
  expect(authorizer.allows("billing", "topic/orders", "consume")).toBe(true);
});
