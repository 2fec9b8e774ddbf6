// The entry that changes the users and access rules in the log. A rule is a binding of Kafka's ACLs,
// stored as it was given. A credential has the keys with which SCRAM verifies a password.

import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import {
  count,
  decode,
  encode,
  type Layout,
  list,
  oneOf,
  record,
  text,
} from "../base/encoding/layout.ts";

// These lists are in the order of Kafka's codes. An entry stores positions in them.
export const RESOURCE_TYPES = [
  "topic",
  "group",
  "cluster",
  "transaction",
  "token",
  "user",
] as const;
export const PATTERN_TYPES = ["literal", "prefixed"] as const;
export const PERMISSIONS = ["deny", "allow"] as const;
export const OPERATIONS = [
  "all",
  "read",
  "write",
  "create",
  "delete",
  "alter",
  "describe",
  "cluster-action",
  "describe-configs",
  "alter-configs",
  "idempotent-write",
  "create-tokens",
  "describe-tokens",
  "two-phase-commit",
] as const;
export const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"] as const;

/** "resume" ends the suspension that follows a restore. */
export const ACCESS_ACTS = ["change", "enable", "resume"] as const;

export type ResourceType = (typeof RESOURCE_TYPES)[number];
export type Operation = (typeof OPERATIONS)[number];
export type Mechanism = (typeof MECHANISMS)[number];

/** The name of the only resource of the type "cluster". */
export const CLUSTER_NAME = "kafka-cluster";
export const PRINCIPAL_PREFIX = "User:";
/** As a literal name, a host or a user: every one. */
export const EVERY = "*";
export const USER_NAME: RegExp = /^[\w@.:/+=-]{1,255}$/;
/** Clients compute these for each connection, and some refuse more than 16,384. */
export const ITERATIONS = 8192;
export const SALT_BYTES = 16;
export const SCRAM = {
  "SCRAM-SHA-256": { hash: "sha256", keyBytes: 32 },
  "SCRAM-SHA-512": { hash: "sha512", keyBytes: 64 },
} as const;

export const NOT_ENABLED = "users and rules in the log are off: run `cairn access enable`";

/** A rule that allows or denies an operation, in the form of a Kafka ACL. */
export interface AccessRule {
  /** `User:NAME`, or `User:*` for every subject. */
  readonly principal: string;
  /** The kind of resource, such as "topic" or "group". */
  readonly resourceType: ResourceType;
  /** The name of the resource, or its prefix. The literal name `*` stands for all. */
  readonly name: string;
  /** Whether `name` is the whole name ("literal") or its start ("prefixed"). */
  readonly patternType: (typeof PATTERN_TYPES)[number];
  /** What the rule is about, such as "read" or "write". */
  readonly operation: Operation;
  /** "allow" or "deny". */
  readonly permission: (typeof PERMISSIONS)[number];
  /** The IP address of the client, or `*`. */
  readonly host: string;
}

export interface CredentialName {
  readonly user: string;
  readonly mechanism: Mechanism;
}

/** The salt and the keys are in hex. */
export interface StoredCredential extends CredentialName {
  readonly iterations: number;
  readonly salt: string;
  readonly storedKey: string;
  readonly serverKey: string;
}

/** A change's parts apply in this order. Applying it twice changes no more than applying it once. */
export interface AccessChange {
  /** The subject that asked for it. */
  readonly by: string;
  readonly act: (typeof ACCESS_ACTS)[number];
  /** These users lose their credentials and the rules that allow. A certificate may have the same name, so denials stay. */
  readonly removeUsers: readonly string[];
  readonly removeCredentials: readonly CredentialName[];
  readonly setCredentials: readonly StoredCredential[];
  readonly removeRules: readonly AccessRule[];
  readonly addRules: readonly AccessRule[];
}

export const NO_CHANGE: AccessChange = {
  by: "",
  act: "change",
  removeUsers: [],
  removeCredentials: [],
  setCredentials: [],
  removeRules: [],
  addRules: [],
};

const RULE_FIELDS = {
  principal: text,
  resourceType: oneOf(...RESOURCE_TYPES),
  name: text,
  patternType: oneOf(...PATTERN_TYPES),
  operation: oneOf(...OPERATIONS),
  permission: oneOf(...PERMISSIONS),
  host: text,
};
const RULE_FIELD_NAMES = Object.keys(RULE_FIELDS) as (keyof AccessRule)[];
const NAME_FIELDS = { user: text, mechanism: oneOf(...MECHANISMS) };

export const RULE: Layout<AccessRule> = record<AccessRule>(RULE_FIELDS);
export const CREDENTIAL: Layout<StoredCredential> = record<StoredCredential>({
  ...NAME_FIELDS,
  iterations: count(),
  salt: text,
  storedKey: text,
  serverKey: text,
});

const CHANGE = record<AccessChange>({
  by: text,
  act: oneOf(...ACCESS_ACTS),
  removeUsers: list(text),
  removeCredentials: list(record<CredentialName>(NAME_FIELDS)),
  setCredentials: list(CREDENTIAL),
  removeRules: list(RULE),
  addRules: list(RULE),
});

export function encodeAccessChange(change: AccessChange): FrozenBytes {
  return freeze(encode(CHANGE, change));
}

/** Null if the bytes are invalid. */
export function decodeAccessChange(bytes: Uint8Array): AccessChange | null {
  return decode(CHANGE, bytes);
}

export function compareRules(a: AccessRule, b: AccessRule): number {
  for (const field of RULE_FIELD_NAMES)
    if (a[field] !== b[field]) return a[field] < b[field] ? -1 : 1;
  return 0;
}

/** Macs write é as two characters, and certificates have one. */
export function subjectOfRule({ principal }: Pick<AccessRule, "principal">): string {
  const name = principal.slice(PRINCIPAL_PREFIX.length).normalize();
  return name === "ANONYMOUS" ? "anonymous" : name;
}

/** As in `topic/orders-*`. A name with a star of its own is quoted. */
export function objectOfRule({ resourceType, patternType, name }: AccessRule): string {
  const isPlain = !name.includes("*") || (name === EVERY && patternType === "literal");
  const pattern = `${isPlain ? name : JSON.stringify(name)}${patternType === "prefixed" ? "*" : ""}`;
  return resourceType === "cluster" ? resourceType : `${resourceType}/${pattern}`;
}

/** As in `allow ann read topic/orders-*`. */
export function describeRule(rule: AccessRule): string {
  const { permission, operation, host } = rule;
  return `${permission} ${subjectOfRule(rule)} ${operation} ${objectOfRule(rule)}${host === EVERY ? "" : ` from ${host}`}`;
}

/** One line for each part. They have no salts or keys, with which a reader could guess passwords. */
export function describeAccessChange(change: AccessChange): string[] {
  return [
    ...(change.act === "change" ? [] : [change.act]),
    ...change.removeUsers.map((user) => `remove user: ${user}`),
    ...change.removeCredentials.map(
      ({ user, mechanism }) => `remove password: ${user} ${mechanism}`,
    ),
    ...change.setCredentials.map(({ user, mechanism }) => `set password: ${user} ${mechanism}`),
    ...change.removeRules.map((rule) => `remove rule: ${describeRule(rule)}`),
    ...change.addRules.map((rule) => `add rule: ${describeRule(rule)}`),
  ];
}
