// Draws changes of users and rules, and compares what the service decides by them with the model. Few
// values differ, so that rules often contradict, repeat and remove each other.

import { Access, type Need, needOf, operationsOn } from "../../../src/api/service/access.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import type { RightsLease } from "../../../src/api/service/rights/lease.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import {
  type AccessChange,
  type AccessRule,
  CLUSTER_NAME,
  MECHANISMS,
  type Operation,
} from "../../../src/core/entries/access.ts";
import type { AccessCheckpoint, AccessViews } from "../../../src/core/state/access.ts";
import { type Attempt, isAllowed } from "../../checks/state/access-model.ts";
import { demand, demandSame } from "../expectations.ts";

const USERS = ["ann", "zo\u00eb", "anonymous"];
/** With other spellings of the users. */
const PRINCIPALS = ["ann", "ann", "zo\u00eb", "zoe\u0308", "ANONYMOUS", "*"];
const HOSTS = ["10.0.0.1", "10.0.0.2"];
const NAMES = ["orders", "order", "o", "b"];
const TYPES = ["topic", "topic", "topic", "group", "transaction", "cluster"] as const;
const ATTEMPTS = 6;

export function drawAccessChange(prng: Prng, { mode, rules }: AccessCheckpoint): AccessChange {
  const some = <Item>(most: number, draw: () => Item): Item[] =>
    Array.from({ length: prng.chance(1, 2) ? 0 : prng.between(1, most) }, draw);
  const anyRule = (): AccessRule =>
    rules.length > 0 && prng.chance(1, 2) ? prng.pick(rules) : drawRule(prng);
  const name = () => ({ user: prng.pick(USERS), mechanism: prng.pick(MECHANISMS) });
  const keys = { iterations: 4096, salt: `${prng.below(100)}`, storedKey: "01", serverKey: "02" };
  return {
    by: "root",
    act: prng.pick(["change", mode === "off" ? "enable" : "change", "enable", "resume"] as const),
    removeUsers: prng.chance(1, 4) ? [prng.pick(USERS)] : [],
    removeCredentials: some(1, name),
    setCredentials: some(2, () => ({ ...name(), ...keys })),
    removeRules: some(2, anyRule),
    addRules: [drawRule(prng), ...some(3, () => ({ ...anyRule(), ...drawVariation(prng) }))],
  };
}

function drawRule(prng: Prng): AccessRule {
  const resourceType = prng.pick(TYPES);
  return {
    principal: `User:${prng.pick(PRINCIPALS)}`,
    resourceType,
    name: resourceType === "cluster" ? CLUSTER_NAME : prng.pick([...NAMES, "*"]),
    patternType: prng.pick(["literal", "literal", "prefixed"] as const),
    operation: prng.pick<Operation>(["all", ...operationsOn(resourceType)]),
    permission: prng.pick(["allow", "allow", "deny"] as const),
    host: prng.pick(["*", "*", "*", ...HOSTS]),
  };
}

function drawVariation(prng: Prng): Partial<AccessRule> {
  return prng.pick<Partial<AccessRule>>([
    {},
    { permission: "deny" },
    { permission: "allow" },
    { operation: "all" },
    { principal: "User:*" },
  ]);
}

/** The member has just confirmed that it is current, and its policy file allows nothing. */
export function compareRights(
  prng: Prng,
  views: AccessViews,
  committed: AccessCheckpoint,
  latest: AccessCheckpoint,
): void {
  compareTable("the committed users and rules", views.committed, committed);
  compareTable("the latest users and rules", views.latest, latest);
  if (latest.rules.length === 0) return;
  const lease = { views, isValid: views.committed.summary().mode === "on" } as RightsLease;
  const access = new Access({ allows: () => false }, { notice() {} }, null, undefined, lease);
  for (let left = ATTEMPTS; left > 0; left--) {
    const attempt = drawAttempt(prng, prng.pick(latest.rules));
    const { subject, host, type, name, operation } = attempt;
    const origin = { method: "", peer: `${host}:1`, requestId: null, isSecure: true, span: null };
    const need = needOf(operation, type === "cluster" ? type : `${type}/${name}`) as Need;
    const decision = access.decide(new Caller(subject, origin), need);
    // A later entry may be committed without this member's knowledge.
    const [was, is] = [committed, latest].map((rights) => isAllowed(rights, attempt));
    const due = !was && !is ? "denied" : was && is && committed.mode === "on" ? "allowed" : "later";
    const own = typeof decision === "string" ? decision : "later";
    demand(own === due, "a request is decided as its rules say", { attempt, decision, due });
  }
}

function compareTable(what: string, view: AccessViews["latest"], model: AccessCheckpoint): void {
  const users = new Set(model.credentials.map(({ user }) => user)).size;
  const summary = { mode: model.mode, users, rules: model.rules.length };
  demandSame(what, [view.all(), view.summary()], [model, summary]);
}

/** An attempt that is close to the rule. */
function drawAttempt(prng: Prng, rule: AccessRule): Attempt {
  const type = prng.chance(1, 4) ? prng.pick(TYPES) : rule.resourceType;
  const named = rule.principal.slice("User:".length).toLowerCase();
  return {
    subject: named === "*" || prng.chance(1, 4) ? prng.pick(USERS) : named,
    host: prng.pick(HOSTS),
    type,
    name: type === "cluster" ? CLUSTER_NAME : prng.pick(NAMES),
    operation: prng.pick<Operation>(operationsOn(type)),
  };
}
