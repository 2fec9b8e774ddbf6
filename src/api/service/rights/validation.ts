// Checks the users and rules that a client wants to store. A denial that could never match would leave
// a door open, so such rules are refused.

import { invisibleIn } from "../../../core/base/encoding/invisible.ts";
import { utf8Length } from "../../../core/base/encoding/utf8.ts";
import {
  ACCESS_ACTS,
  type AccessChange,
  type AccessRule,
  CLUSTER_NAME,
  EVERY,
  MECHANISMS,
  OPERATIONS,
  PATTERN_TYPES,
  PERMISSIONS,
  PRINCIPAL_PREFIX,
  RESOURCE_TYPES,
  SCRAM,
  type StoredCredential,
  subjectOfRule,
  USER_NAME,
} from "../../../core/entries/access.ts";
import { canonicalHost } from "./matching.ts";

const TEXT_BYTES_MAX = 300;

/** The names that this member's policy has taken. */
export interface TakenNames {
  isRole(name: string): boolean;
}

export function validateChoice(
  what: string,
  value: string,
  known: readonly string[],
): string | null {
  if (known.includes(value)) return null;
  return `the ${what} ${JSON.stringify(value.slice(0, 40))} does not exist; expected one of ${known.join(", ")}`;
}

function validateFields(rule: AccessRule): string | null {
  if (
    [rule.principal, rule.name, rule.host].some(
      (text) => text === "" || utf8Length(text) > TEXT_BYTES_MAX,
    )
  )
    return `a principal, a name and a host have 1 to ${TEXT_BYTES_MAX} bytes`;
  return (
    validateChoice("resource type", rule.resourceType, RESOURCE_TYPES) ??
    validateChoice("pattern type", rule.patternType, PATTERN_TYPES) ??
    validateChoice("operation", rule.operation, OPERATIONS) ??
    validateChoice("permission", rule.permission, PERMISSIONS)
  );
}

export function validateNewRule(rule: AccessRule, taken: TakenNames): string | null {
  const { principal, resourceType, name, host } = rule;
  const fault = validateFields(rule);
  if (fault !== null) return fault;
  const subject = subjectOfRule(rule);
  if (!principal.startsWith(PRINCIPAL_PREFIX) || subject === "")
    return "a principal is User:NAME, or User:* for everyone";
  if (/(^|,)\s*(CN|OU|O|DC) ?=/i.test(subject))
    return "a subject is the common name of its certificate, not the distinguished name";
  const invisible = invisibleIn(principal + name);
  if (invisible !== null) return `the rule has an invisible character (${invisible})`;
  if (subject !== subject.trim()) return "a subject does not begin or end with a space";
  // A certificate can have a common name such as *.example.com.
  if (subject.includes("*") && !/^\*($|\.)/.test(subject))
    return "a subject is not a pattern: name one, or * for everyone";
  if (taken.isRole(subject))
    return `${subject} is a role, and only the policy file has rules for roles`;
  if (resourceType === "cluster" && name !== CLUSTER_NAME)
    return `the name of the cluster is ${CLUSTER_NAME}`;
  return host === EVERY || canonicalHost(host) !== null ? null : "a host is one IP address, or *";
}

export function validateUser(user: string, taken: TakenNames): string | null {
  if (!USER_NAME.test(user)) return "a user's name has 1 to 255 letters, digits or _@.:/+=-";
  if (/^(root|anonymous)$/i.test(user)) return `the name ${user} is reserved`;
  return taken.isRole(user) ? `${user} is the name of a role` : null;
}

/** Whether a user's credentials are known to come from one password. A common salt marks that. */
export function isOnePassword(credentials: readonly StoredCredential[]): boolean {
  return credentials.every(({ salt }) => salt === credentials[0]?.salt);
}

export function inFile(user: string): string {
  return `${user} is in kafka-users-file: change or remove it with \`cairn users\`, on every member`;
}

export function validateCredential(credential: StoredCredential, taken: TakenNames): string | null {
  const { user, mechanism, iterations, salt, storedKey, serverKey } = credential;
  const fault = validateUser(user, taken) ?? validateChoice("mechanism", mechanism, MECHANISMS);
  if (fault !== null) return fault;
  if (!(iterations >= 4096 && iterations <= 16_384))
    return "a password needs 4096 to 16384 iterations";
  const { keyBytes } = SCRAM[mechanism];
  const isHex = [salt, storedKey, serverKey].every((text) => /^([\da-f]{2}){1,128}$/.test(text));
  if (isHex && storedKey.length === 2 * keyBytes && serverKey.length === 2 * keyBytes) return null;
  return `expected a salt of 1 to 128 bytes, and keys of ${keyBytes} bytes`;
}

export function validateAccessChange(change: AccessChange, taken: TakenNames): string | null {
  const faults = [
    validateChoice("act", change.act, ACCESS_ACTS),
    ...change.removeUsers.map((user) =>
      user === "" || user === EVERY || utf8Length(user) > TEXT_BYTES_MAX
        ? "expected the name of a user"
        : null,
    ),
    ...change.setCredentials.map((each) => validateCredential(each, taken)),
    ...change.removeRules.map(validateFields),
    ...change.addRules.map((rule) => validateNewRule(rule, taken)),
  ];
  return faults.find((fault) => fault !== null) ?? null;
}
