// `cairn access`: changes, lists and explains the users and rules in the log.

import { randomBytes } from "node:crypto";
import { operationsOn } from "../../api/service/access.ts";
import { revokeCommand } from "../../api/service/rights/commands.ts";
import { inFile } from "../../api/service/rights/validation.ts";
import type { AccessChanges, AccessList } from "../../client/access.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import {
  type AccessRule,
  compareRules,
  describeRule,
  EVERY,
  NOT_ENABLED,
  PRINCIPAL_PREFIX,
  subjectOfRule,
} from "../../core/entries/access.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readSecret } from "../../terminal/secret-input.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { withLeader } from "../connect.ts";
import { hintOf, type OutputFlags } from "../hints.ts";
import { mayDependOn, type RuleFlags, rulesOf } from "./rule-flags.ts";
import { describeTakenName } from "./taken-name.ts";

const SUSPENDED =
  "warning: since a restore, only the denials count; check `cairn access list`, then run `cairn access resume`";

/**
 * Lists the users and rules of `subjects`, and applies the changes that `plan` derives from them.
 * Returns that earlier list.
 */
function change(
  flags: OutputFlags,
  subjects: readonly string[],
  plan: (before: AccessList) => AccessChanges,
): Promise<AccessList> {
  return withLeader(flags, async (client) => {
    const before = await client.listAccess({ subjects });
    const changes = plan(before);
    await client.changeAccess(changes);
    if (before.mode === "suspended" && changes.act !== "resume") printNote(SUSPENDED);
    return before;
  });
}

export async function runAct(act: "enable" | "resume", flags: OutputFlags): Promise<void> {
  const before = await change(flags, [], () => ({ act }));
  const mode = act === "enable" && before.mode === "suspended" ? "suspended" : "on";
  await printResult(flags, { mode }, `users and rules in the log are ${mode}`);
}

interface AddUserFlags extends OutputFlags {
  readonly like?: string;
  readonly generate?: boolean;
  readonly replace?: boolean;
}

export async function runAddUser(name: string, flags: AddUserFlags): Promise<void> {
  const { like } = flags;
  if (like === name) throw new CommandError("--like: expected another user", EXIT.usage);
  const generated = flags.generate === true ? randomBytes(24).toString("hex") : null;
  const setUsers = [{ name, password: generated ?? (await readSecret("password")) }];
  let addRules: AccessRule[] = [];
  const { users, fileUsers } = await change(flags, [name, like ?? name], (before) => {
    if (before.users.includes(name) && flags.replace !== true) throw describeTakenName(name);
    if (like !== undefined) addRules = copyRules(before, like, name);
    return { setUsers, addRules };
  });
  if (like !== undefined)
    printNote(`lines and roles that a policy file has for ${like} are not copied`);
  const isNew = !users.includes(name);
  const facts = { user: name, isNew, ...(like !== undefined && { rules: addRules }) };
  const lines = [
    `${isNew ? "added" : "changed the password of"} ${name}`,
    ...addRules.map(describeRule),
  ];
  if (generated !== null) printNote(lines);
  await printResult(
    flags,
    { ...facts, ...(generated && { password: generated }) },
    generated ?? lines,
  );
  if (fileUsers.includes(name))
    throw new CommandError(
      `the password in kafka-users-file still counts, and this one does not, until you run \`cairn users remove ${quoted(name)}\` on every member`,
    );
}

/** The grants and denials of `from`, for `to`. Throws unless both then have the same rules. */
function copyRules(
  { users, fileUsers, rules }: AccessList,
  from: string,
  to: string,
): AccessRule[] {
  const copies = rules
    .filter((rule) => subjectOfRule(rule) === from)
    .map((rule) => ({ ...rule, principal: PRINCIPAL_PREFIX + to }));
  if (copies.length === 0 && !users.includes(from) && !fileUsers.includes(from))
    throw new CommandError(`--like: the log has neither a user ${from} nor rules for that name`);
  const others = rules.filter((rule) => subjectOfRule(rule) === to && !isAmong(copies, rule));
  if (others.length === 0) return copies;
  throw new CommandError([
    `--like: ${to} has rules that ${from} lacks; revoke them, or choose another name`,
    ...others.map(describeRule),
  ]);
}

function isAmong(rules: readonly AccessRule[], rule: AccessRule): boolean {
  return rules.some((each) => compareRules(each, rule) === 0);
}

export async function runRemoveUser(name: string, flags: OutputFlags): Promise<void> {
  const isOwn = (rule: AccessRule): boolean =>
    subjectOfRule(rule) === name && rule.permission === "allow";
  const before = await change(flags, [name], ({ users, fileUsers, rules }) => {
    if (users.includes(name) || rules.some(isOwn)) return { removeUsers: [name] };
    throw new CommandError(fileUsers.includes(name) ? inFile(name) : `the log has no user ${name}`);
  });
  const rules = before.rules.filter(isOwn);
  await printResult(flags, { user: name, rules }, [`removed ${name}`, ...rules.map(removed)]);
  if (before.fileUsers.includes(name)) throw new CommandError(inFile(name));
}

const removed = (rule: AccessRule): string => `removed: ${describeRule(rule)}`;

export async function runAddRules(
  subject: string,
  permission: AccessRule["permission"],
  flags: OutputFlags & RuleFlags,
): Promise<void> {
  const addRules = rulesOf(subject, permission, flags);
  const { users, fileUsers } = await change(flags, [subject], () => ({ addRules }));
  if (![EVERY, "anonymous", ...users, ...fileUsers].includes(subject))
    printNote(`${subject} has no password; the rules apply to a certificate with that name`);
  await printResult(flags, addRules, addRules.map(describeRule));
}

export async function runRevoke(
  subject: string,
  flags: OutputFlags & RuleFlags & { readonly denial?: boolean },
): Promise<void> {
  const removeRules = rulesOf(subject, flags.denial ? "deny" : "allow", flags);
  const isNamed = (rule: AccessRule): boolean => isAmong(removeRules, rule);
  const before = await change(flags, [...new Set(removeRules.map(subjectOfRule))], ({ rules }) => {
    const named = rules.filter(isNamed);
    if (named.length === 0)
      throw new CommandError("the log has no such rule; `cairn access list` shows them");
    if (flags.producer || flags.worker)
      refuseShared(
        named,
        rules.filter((rule) => !isNamed(rule)),
        flags,
      );
    return { removeRules };
  });
  const rules = before.rules.filter(isNamed);
  await printResult(flags, rules, rules.map(removed));
  if (!flags.denial) await checkRevoked(rules, flags);
}

/** Throws if a wider rule or the policy still allows what one of the removed `rules` did. */
function checkRevoked(rules: readonly AccessRule[], flags: OutputFlags): Promise<void> {
  return withLeader(flags, async (client) => {
    const kept = new Set<string>();
    for (const rule of rules) {
      const { resourceType: type, name, patternType, host } = rule;
      // Ask about the literal name PREFIX*, which only a rule that covers the whole prefix matches.
      const object =
        type === "cluster" ? type : `${type}/${name}${patternType === "prefixed" ? "*" : ""}`;
      const question = { subject: subjectOfRule(rule), object, host: host === EVERY ? "" : host };
      for (const operation of rule.operation === "all" ? operationsOn(type) : [rule.operation]) {
        const { isAllowed, reason } = await client.explainAccess({ ...question, operation });
        if (isAllowed) kept.add(`${operation} on ${object} is still allowed: ${reason}`);
      }
    }
    if (kept.size > 0) throw new CommandError([...kept]);
  });
}

/** Throws if another program of the same subject may need one of the `named` rules. */
function refuseShared(
  named: readonly AccessRule[],
  kept: readonly AccessRule[],
  flags: OutputFlags,
): void {
  const other = kept.find((each) => named.some((rule) => mayDependOn(each, rule)));
  if (other === undefined) return;
  throw new CommandError([
    `nothing was revoked: the program with the rule "${describeRule(other)}" may share these rules. Revoke those that it does not need:`,
    ...named.map((rule) => `  ${hintOf(revokeCommand(rule), flags)}`),
  ]);
}

export async function runList(subject: string | undefined, flags: OutputFlags): Promise<void> {
  const all = await withLeader(flags, (client) =>
    client.listAccess(subject === undefined ? {} : { subjects: [subject, EVERY] }),
  );
  const isShown = (name: string): boolean => name === (subject ?? name) || name === EVERY;
  const [users, fileUsers] = [all.users.filter(isShown), all.fileUsers.filter(isShown)];
  const rules = all.rules.filter((rule) => isShown(subjectOfRule(rule)));
  if (all.mode !== "on") printNote(all.mode === "off" ? NOT_ENABLED : SUSPENDED);
  await printResult(flags, { mode: all.mode, users, fileUsers, rules }, [
    ...users.map((name) => `user ${name}`),
    ...fileUsers.map((name) => `user ${name} (in kafka-users-file)`),
    ...rules.map(describeRule),
  ]);
}

export async function runExplain(
  [subject, operation, object]: readonly [string, string, string],
  flags: OutputFlags & { readonly host?: string },
): Promise<void> {
  const question = { subject, operation, object, host: flags.host ?? "" };
  const answer = await withLeader(flags, (client) => client.explainAccess(question));
  await printResult(flags, answer, `${answer.isAllowed ? "allowed" : "denied"}: ${answer.reason}`);
  if (!answer.isAllowed) throw new CommandError([], EXIT.failed);
}
