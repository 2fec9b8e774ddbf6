// The `cairn access` commands that denials suggest. Clients choose the names in them and operators
// paste them into a shell, so a command is offered only if it means exactly one rule.

import { invisibleIn } from "../../../core/base/encoding/invisible.ts";
import { quoted } from "../../../core/base/encoding/shell-word.ts";
import {
  type AccessRule,
  EVERY,
  type ResourceType,
  subjectOfRule,
} from "../../../core/entries/access.ts";
import type { Use } from "./matching.ts";

/** The command reads a star as a pattern, and a leading dash as a flag. */
function isPlain(name: string): boolean {
  return /^[^*-][^*]{0,299}$/.test(name) && invisibleIn(name) === null;
}

function resourceFlag(type: ResourceType, pattern: string): string {
  return type === "cluster" ? "--whole-cluster" : `--${type} ${quoted(pattern)}`;
}

/** The arguments of `cairn` that remove this rule and no other. */
export function revokeCommand(rule: AccessRule): string {
  const { resourceType, name, patternType, operation, permission, host } = rule;
  const words = [
    `access revoke ${quoted(subjectOfRule(rule))} --operation ${operation}`,
    resourceFlag(resourceType, patternType === "prefixed" ? `${name}*` : name),
  ];
  if (host !== EVERY) words.push(`--host ${quoted(host)}`);
  if (permission === "deny") words.push("--denial");
  return words.join(" ");
}

export function hintForDenial(rule: AccessRule, { operation }: Use): string {
  return `a rule in the log denies the operation ${operation}; to remove it: cairn ${revokeCommand(rule)}`;
}

export function hintForBackup(rule: AccessRule): string {
  return `a backup has every record, and a rule in the log denies some; take it as root, let the nodes take it with backup-to, or remove the rule: cairn ${revokeCommand(rule)}`;
}

export function hintForMissingRule(subject: string, { type, name, operation }: Use): string {
  const why = `no rule in the log allows the operation ${operation}`;
  if (!isPlain(subject) || !isPlain(name)) return why;
  // Cairn's client ends each transactional id with a new random part.
  const pattern =
    type === "transaction" && name.startsWith("cairn/") ? name.replace(/[^/]*$/, "*") : name;
  return `${why}; to allow it: cairn access allow ${quoted(subject)} --operation ${operation} ${resourceFlag(type, pattern)}`;
}

/** Such a client is refused before it has named a topic. */
export function hintForNoRules(subject: string): string {
  const name = isPlain(subject) ? quoted(subject) : "NAME";
  return `no rule in the log allows it anything; to add some: cairn access allow ${name} --topic TOPIC, with --producer or --worker --group GROUP`;
}
