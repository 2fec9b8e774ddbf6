// Finds the rule of the log that decides a request, with the meaning that Kafka gives to its ACLs: a
// denial always wins, and a right to use a resource includes the right to describe it.

import { parseRetryTopic } from "../../../core/base/dead-letters.ts";
import {
  type AccessRule,
  EVERY,
  type Operation,
  type ResourceType,
} from "../../../core/entries/access.ts";
import type { AccessView } from "../../../core/state/access.ts";

/** A request in the terms of these rules. */
export interface Use {
  readonly type: ResourceType;
  readonly name: string;
  readonly operation: Operation;
}

export interface Requester {
  readonly subject: string;
  /** As `canonicalHost` returns it. Only rules with a host ask. */
  host(): string | null;
}

const IMPLIED_BY: Readonly<Partial<Record<Operation, readonly Operation[]>>> = {
  describe: ["read", "write", "delete", "alter"],
  "describe-configs": ["alter-configs"],
};

/** A rule that denies the use; else one that allows it; else null. */
export function ruleFor(view: AccessView, who: Requester, use: Use): AccessRule | null {
  const inherited = findSourceDenial(view, who, use);
  if (inherited !== null) return inherited;
  let allowing: AccessRule | null = null;
  for (const subject of [who.subject.normalize(), EVERY]) {
    const { byName, prefixLengths } = indexOf(view.rulesOf(subject));
    for (const name of [
      use.name,
      EVERY,
      ...prefixLengths.map((length) => use.name.slice(0, length)),
    ]) {
      const rules = byName.get(name)?.filter((rule) => applies(rule, who, use)) ?? [];
      const denying = rules.find(({ permission }) => permission === "deny");
      if (denying !== undefined) return denying;
      allowing ??= rules[0] ?? null;
    }
  }
  return allowing;
}

/**
 * A retry topic holds copies of its source's records, so a denial to see the source covers it too.
 * Other denials do not: a worker writes and trims the retry topics of a source that it may only read.
 */
function findSourceDenial(view: AccessView, who: Requester, use: Use): AccessRule | null {
  const isSeeing =
    use.type === "topic" && (use.operation === "read" || use.operation === "describe");
  const source = isSeeing ? parseRetryTopic(use.name)?.source : undefined;
  const rule = source === undefined ? null : ruleFor(view, who, { ...use, name: source });
  return rule?.permission === "deny" ? rule : null;
}

/** A rule that allows anything at all. */
export function anyRuleFor(view: AccessView, who: Requester): AccessRule | null {
  const allows = (rule: AccessRule): boolean =>
    rule.permission === "allow" && isFromHost(rule, who);
  return (
    view.rulesOf(who.subject.normalize()).find(allows) ?? view.rulesOf(EVERY).find(allows) ?? null
  );
}

/** Finds a rule that denies this requester reading any one topic. */
export function findReadDenial(view: AccessView, who: Requester): AccessRule | undefined {
  const denies = (rule: AccessRule): boolean =>
    rule.permission === "deny" &&
    applies(rule, who, { type: "topic", name: rule.name, operation: "read" });
  return view.rulesOf(who.subject.normalize()).find(denies) ?? view.rulesOf(EVERY).find(denies);
}

export function coversName({ patternType, name }: AccessRule, resource: string): boolean {
  return patternType === "prefixed"
    ? resource.startsWith(name)
    : name === resource || name === EVERY;
}

function applies(rule: AccessRule, who: Requester, use: Use): boolean {
  const { operation, permission, resourceType } = rule;
  const isImplied = permission === "allow" && IMPLIED_BY[use.operation]?.includes(operation);
  if (operation !== "all" && operation !== use.operation && !isImplied) return false;
  return resourceType === use.type && coversName(rule, use.name) && isFromHost(rule, who);
}

function isFromHost({ host, permission }: AccessRule, who: Requester): boolean {
  if (host === EVERY) return true;
  const own = who.host();
  // A connection that has just closed has no address, and its last requests still run.
  return own === null ? permission === "deny" : own === canonicalHost(host);
}

interface RuleIndex {
  readonly byName: ReadonlyMap<string, readonly AccessRule[]>;
  readonly prefixLengths: readonly number[];
}

/** A change replaces the subject's array, so no index outlives its rules. */
const indexes = new WeakMap<readonly AccessRule[], RuleIndex>();

function indexOf(rules: readonly AccessRule[]): RuleIndex {
  const known = indexes.get(rules);
  if (known !== undefined) return known;
  const byName = new Map<string, AccessRule[]>();
  const lengths = new Set<number>();
  for (const rule of rules) {
    if (byName.get(rule.name)?.push(rule) === undefined) byName.set(rule.name, [rule]);
    if (rule.patternType === "prefixed") lengths.add(rule.name.length);
  }
  const index = { byName, prefixLengths: [...lengths] };
  indexes.set(rules, index);
  return index;
}

const IPV4 = /^(?:::ffff:)?((?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4})$/i;

/** One spelling for each IP address: Java and Node.js write them differently. Null for other text. */
export function canonicalHost(text: string): string | null {
  const ipv4 = IPV4.exec(text)?.[1];
  if (ipv4 !== undefined) return ipv4;
  const halves = text.replace(/%.*|[[\]]/g, "").split("::");
  const [head = [], tail = []] = halves.map((half) => (half === "" ? [] : half.split(":")));
  const missing = 8 - head.length - tail.length;
  if (halves.length > 2 || (halves.length === 2 ? missing < 1 : missing !== 0)) return null;
  const groups = [...head, ...Array<string>(missing).fill("0"), ...tail];
  if (!groups.every((group) => /^[\da-f]{1,4}$/i.test(group))) return null;
  return groups.map((group) => Number.parseInt(group, 16).toString(16)).join(":");
}
