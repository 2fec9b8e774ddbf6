// `cairn access`: changes, lists and explains the users and rules in the log.

import type { AccessChanges, AccessList } from "../../client/access.ts";
import {
  type AccessRule,
  compareRules,
  describeRule,
  EVERY,
  NOT_ENABLED,
  subjectOfRule,
} from "../../entries/access.ts";
import { inFile } from "../../service/rights/validation.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";
import { type RuleFlags, rulesOf } from "./rule-flags.ts";
import { readNewPassword } from "./users.ts";

const SUSPENDED =
  "warning: since a restore, only the denials count; check `cairn access list`, then run `cairn access resume`";

/** Returns what the log had before. */
function change(
  flags: OutputFlags,
  changes: AccessChanges,
  check?: (before: AccessList) => void,
): Promise<AccessList> {
  return withClient(findTarget(flags), {}, async (client) => {
    const before = await client.listAccess();
    check?.(before);
    await client.changeAccess(changes);
    if (before.mode === "suspended" && changes.act !== "resume") printNote(SUSPENDED);
    return before;
  });
}

export async function runAct(act: "enable" | "resume", flags: OutputFlags): Promise<void> {
  const before = await change(flags, { act });
  const mode = act === "enable" && before.mode === "suspended" ? "suspended" : "on";
  await printResult(flags, { mode }, `users and rules in the log are ${mode}`);
}

export async function runAddUser(name: string, flags: OutputFlags): Promise<void> {
  const { users } = await change(flags, {
    setUsers: [{ name, password: await readNewPassword() }],
  });
  const isNew = !users.includes(name);
  await printResult(
    flags,
    { user: name, isNew },
    `${isNew ? "added" : "changed the password of"} ${name}`,
  );
}

export async function runRemoveUser(name: string, flags: OutputFlags): Promise<void> {
  const isOwn = (rule: AccessRule): boolean =>
    subjectOfRule(rule) === name && rule.permission === "allow";
  const before = await change(flags, { removeUsers: [name] }, ({ users, fileUsers, rules }) => {
    if (users.includes(name) || rules.some(isOwn)) return;
    throw new CommandError(fileUsers.includes(name) ? inFile(name) : `the log has no user ${name}`);
  });
  if (before.fileUsers.includes(name)) printNote(`warning: ${inFile(name)}`);
  const rules = before.rules.filter(isOwn);
  await printResult(flags, { user: name, rules }, [`removed ${name}`, ...rules.map(removed)]);
}

const removed = (rule: AccessRule): string => `removed: ${describeRule(rule)}`;

export async function runAddRules(
  subject: string,
  permission: AccessRule["permission"],
  flags: OutputFlags & RuleFlags,
): Promise<void> {
  const addRules = rulesOf(subject, permission, flags);
  const { users, fileUsers } = await change(flags, { addRules });
  if (![EVERY, "anonymous", ...users, ...fileUsers].includes(subject))
    printNote(`${subject} has no password; the rules apply to a certificate with that name`);
  await printResult(flags, addRules, addRules.map(describeRule));
}

export async function runRevoke(
  subject: string,
  flags: OutputFlags & RuleFlags & { readonly denial?: boolean },
): Promise<void> {
  const removeRules = rulesOf(subject, flags.denial ? "deny" : "allow", flags);
  const isNamed = (rule: AccessRule): boolean =>
    removeRules.some((each) => compareRules(each, rule) === 0);
  const before = await change(flags, { removeRules }, ({ rules }) => {
    if (!rules.some(isNamed))
      throw new CommandError("the log has no such rule; `cairn access list` shows them");
  });
  const rules = before.rules.filter(isNamed);
  await printResult(flags, rules, rules.map(removed));
}

export async function runList(subject: string | undefined, flags: OutputFlags): Promise<void> {
  const all = await withClient(findTarget(flags), {}, (client) => client.listAccess());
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
  flags: OutputFlags & Pick<RuleFlags, "host">,
): Promise<void> {
  const question = { subject, operation, object, host: flags.host ?? "" };
  const answer = await withClient(findTarget(flags), {}, (client) =>
    client.explainAccess(question),
  );
  await printResult(flags, answer, `${answer.isAllowed ? "allowed" : "denied"}: ${answer.reason}`);
  if (!answer.isAllowed) throw new CommandError([], EXIT.failed);
}
