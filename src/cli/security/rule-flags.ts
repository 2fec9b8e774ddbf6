// Turns the flags of `cairn access allow`, `deny` and `revoke` into rules.

import { operationsOn } from "../../api/service/access.ts";
import {
  replayTopicName,
  retryTopicPrefix,
  retryTransactionName,
} from "../../client/workers/retry-topics.ts";
import { waitingGroupOf } from "../../core/base/dead-letters.ts";
import {
  type AccessRule,
  CLUSTER_NAME,
  EVERY,
  type Operation,
  PRINCIPAL_PREFIX,
  type ResourceType,
} from "../../core/entries/access.ts";
import { validateTopicName } from "../../core/entries/topics.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";

export interface RuleFlags {
  readonly producer?: boolean;
  readonly worker?: boolean;
  readonly operation?: readonly string[];
  readonly topic?: readonly string[];
  readonly group?: readonly string[];
  readonly transaction?: readonly string[];
  readonly wholeCluster?: boolean;
  readonly deadLetter?: string;
  readonly retries?: boolean;
  readonly host?: readonly string[];
}

type Grant = readonly [ResourceType, patterns: readonly string[], operations: readonly Operation[]];

function wrong(what: string): never {
  throw new CommandError(what, EXIT.usage);
}

export function rulesOf(
  subject: string,
  permission: AccessRule["permission"],
  flags: RuleFlags,
): AccessRule[] {
  if (subject.startsWith(PRINCIPAL_PREFIX))
    wrong(`a subject is the name alone, without ${PRINCIPAL_PREFIX}`);
  if (!flags.worker && (flags.retries || flags.deadLetter !== undefined))
    wrong("--retries and --dead-letter need --worker");
  const common = { principal: PRINCIPAL_PREFIX + subject, permission };
  const grants =
    flags.producer || flags.worker ? grantsOfProgram(flags) : grantsOfOperations(flags);
  const rules = grants.flatMap(([resourceType, patterns, operations]) =>
    patterns.flatMap((pattern) =>
      operations.map((operation) => ({
        ...common,
        resourceType,
        ...patternOf(resourceType, pattern),
        operation,
      })),
    ),
  );
  return (flags.host ?? [EVERY]).flatMap((host) => rules.map((rule) => ({ ...rule, host })));
}

function grantsOfProgram(flags: RuleFlags): Grant[] {
  const { producer, worker, topic = [], group = [], transaction = [], deadLetter } = flags;
  if (flags.operation !== undefined || flags.wholeCluster)
    wrong("--producer and --worker go with neither --operation nor --whole-cluster");
  if (topic.length === 0) wrong("--topic: missing");
  if (Boolean(worker) !== group.length > 0) wrong("--worker and --group need each other");
  const grants: Grant[] = [["transaction", transaction, ["write"]]];
  if (producer) grants.push(["topic", topic, ["write", "create"]]);
  if (worker) grants.push(["topic", topic, ["read"]], ["group", group, ["read"]]);
  if (deadLetter !== undefined) {
    if (deadLetter.includes("*")) wrong("--dead-letter: expected the name of one topic");
    const named = group.filter((name) => !name.includes("*"));
    // A worker switches this topic's retention off, and raises its limit for a large letter.
    grants.push(
      ["topic", [deadLetter], ["write", "read", "create", "alter-configs"]],
      ["topic", [`${deadLetter}.replayed`], ["read"]],
      ["group", [waitingGroupOf(deadLetter)], ["read"]],
      ["topic", named.map((name) => replayTopicName(name, "*")), ["read", "create", "delete"]],
    );
  }
  if (flags.retries) {
    if (group.some((name) => name.includes("*")))
      wrong("--retries: it needs the whole name of each group");
    const topics = group.map((name) => `${retryTopicPrefix(name)}*`);
    grants.push(
      ["topic", topics, ["write", "read", "create", "delete", "alter-configs"]],
      ["transaction", group.map((name) => `${retryTransactionName(name)}/*`), ["write"]],
    );
  }
  return grants;
}

function grantsOfOperations({
  operation,
  topic = [],
  group = [],
  transaction = [],
  wholeCluster,
}: RuleFlags): Grant[] {
  const operations = (operation ?? wrong("--operation: missing")).flatMap((list) =>
    list.split(","),
  ) as Operation[];
  const all: Grant[] = [
    ["topic", topic, operations],
    ["group", group, operations],
    ["transaction", transaction, operations],
    ["cluster", wholeCluster ? [CLUSTER_NAME] : [], operations],
  ];
  const grants = all.filter(([, patterns]) => patterns.length > 0);
  if (grants.length === 0) wrong("expected --topic, --group, --transaction or --whole-cluster");
  for (const [type] of grants) {
    const known = ["all", ...operationsOn(type)];
    const unknown = operations.find((each) => !known.includes(each));
    if (unknown !== undefined)
      wrong(`--operation: a ${type} has no "${unknown}"; expected ${known.join(", ")}`);
  }
  return grants;
}

function patternOf(type: ResourceType, pattern: string): Pick<AccessRule, "name" | "patternType"> {
  if (pattern === EVERY) return { name: EVERY, patternType: "literal" };
  const name = pattern.replace(/\*$/, "");
  if (name.includes("*")) wrong(`--${type}: only the last character of ${pattern} may be a *`);
  const fault = type === "topic" ? validateTopicName(pattern.replace("*", "x")) : null;
  if (fault !== null) wrong(`--topic: ${fault}`);
  return { name, patternType: name === pattern ? "literal" : "prefixed" };
}

/**
 * Whether the program that has the rule `kept` may also need `removed`. The log does not record which
 * rules were granted together, so any group may belong to any topic.
 */
export function mayDependOn(kept: AccessRule, removed: AccessRule): boolean {
  if (kept.principal !== removed.principal || kept.permission !== "allow") return false;
  if (kept.host !== removed.host && kept.host !== EVERY && removed.host !== EVERY) return false;
  const keeps = (type: ResourceType, operation: Operation): boolean =>
    kept.resourceType === type && [operation, "all"].includes(kept.operation);
  // No producer needs the transactions in which a group moves its retries.
  if (removed.resourceType === "transaction")
    return keeps("topic", "write") && !removed.name.endsWith(".retry/");
  if (removed.resourceType === "group") return keeps("topic", "read");
  // A worker reads its topics, and writes its dead letters.
  return (
    keeps("group", "read") &&
    (removed.operation === "read" || kept.name === waitingGroupOf(removed.name))
  );
}
