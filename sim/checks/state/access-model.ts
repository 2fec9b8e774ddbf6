// The users and rules after each entry of a log, and what they allow (docs/operate/security.md). It
// keeps plain lists, and shares no code with src/core/state or src/api/service.

import type {
  AccessChange,
  AccessRule,
  StoredCredential,
} from "../../../src/core/entries/access.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { AccessCheckpoint } from "../../../src/core/state/access.ts";

/** A request that no policy file allows. */
export interface Attempt {
  readonly subject: string;
  /** Spelled as in the rules. */
  readonly host: string;
  readonly type: AccessRule["resourceType"];
  readonly name: string;
  readonly operation: AccessRule["operation"];
}

export const NO_ACCESS: AccessCheckpoint = { mode: "off", credentials: [], rules: [] };

export function accessAfter(before: AccessCheckpoint, head: EntryHead): AccessCheckpoint {
  if (head.control?.kind === "access") return changed(before, head.control.change);
  // A restored log may lack revocations.
  const isSuspended = head.kind === "recovered" && before.mode === "on";
  return isSuspended ? { ...before, mode: "suspended" } : before;
}

function changed(before: AccessCheckpoint, change: AccessChange): AccessCheckpoint {
  const { act, removeUsers: gone } = change;
  const turnsOn =
    (before.mode === "off" && act === "enable") ||
    (before.mode === "suspended" && act === "resume");
  const credentials = before.credentials.filter(({ user }) => !gone.includes(user));
  const rules = before.rules.filter(
    (rule) => rule.permission === "deny" || !gone.includes(subjectOf(rule)),
  );
  return {
    mode: turnsOn ? "on" : before.mode,
    credentials: edited(credentials, change.removeCredentials, change.setCredentials, keyOfUser),
    rules: edited(rules, change.removeRules, change.addRules, keyOfRule),
  };
}

/** Sorted by key, with one row for each. */
function edited<Name, Row extends Name>(
  rows: readonly Row[],
  removed: readonly Name[],
  added: readonly Row[],
  keyOf: (row: Name) => readonly string[],
): Row[] {
  const textOf = (row: Name): string => keyOf(row).join("\0");
  const all = new Map(rows.map((row) => [textOf(row), row]));
  for (const row of removed) all.delete(textOf(row));
  for (const row of added) all.set(textOf(row), row);
  return [...all.keys()].sort().map((key) => all.get(key) as Row);
}

function keyOfUser({ user, mechanism }: Pick<StoredCredential, "user" | "mechanism">): string[] {
  return [user, mechanism];
}

function keyOfRule(rule: AccessRule): string[] {
  const { principal, resourceType, name, patternType, operation, permission, host } = rule;
  return [subjectOf(rule), principal, resourceType, name, patternType, operation, permission, host];
}

function subjectOf({ principal }: AccessRule): string {
  return principal === "User:ANONYMOUS" ? "anonymous" : principal.slice(5).normalize();
}

/** A denial always wins. The right to create in the cluster is the right to create any topic. */
export function isAllowed({ rules }: AccessCheckpoint, attempt: Attempt): boolean {
  const own = rules.filter((rule) => concerns(rule, attempt));
  if (own.length > 0) return own.every(({ permission }) => permission === "allow");
  if (attempt.operation !== "create" || attempt.type === "cluster") return false;
  return isAllowed({ ...NO_ACCESS, rules }, { ...attempt, type: "cluster", name: "kafka-cluster" });
}

/** The right to an operation includes the right to describe what it changes. Its denial does not. */
function concerns(rule: AccessRule, { subject, host, type, name, operation }: Attempt): boolean {
  const operations = [rule.operation];
  if (rule.permission === "allow" && /^(read|write|delete|alter)$/.test(rule.operation))
    operations.push("describe");
  if (rule.permission === "allow" && rule.operation === "alter-configs")
    operations.push("describe-configs");
  return (
    (rule.operation === "all" || operations.includes(operation)) &&
    ["*", subject.normalize()].includes(subjectOf(rule)) &&
    ["*", host].includes(rule.host) &&
    rule.resourceType === type &&
    (rule.patternType === "prefixed" ? name.startsWith(rule.name) : ["*", name].includes(rule.name))
  );
}
