// `cairn acl init|test`: writes example access rules, and shows what the rules decide. An agent
// decides with the same code.

import { existsSync } from "node:fs";
import path from "node:path";
import {
  type CasbinAuthorizer,
  DEFAULT_MODEL,
  DEFAULT_POLICY,
  type Explained,
} from "../../adapters/access/casbin-authorizer.ts";
import { makeDirectory, replaceFiles } from "../../adapters/disk/durable-files.ts";
import { openRules } from "../../agent/security/agent-security.ts";
import { ACTIONS, sufficientFor, WHOLE_LOG } from "../../api/service/access.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { paint, printNote, printResult } from "../../terminal/terminal.ts";

export interface AclFlags {
  readonly dir?: string;
  readonly aclModelFile?: string;
  readonly aclPolicyFile?: string;
  readonly json?: boolean;
}

export async function runAclInit(flags: AclFlags): Promise<void> {
  const { dir = "." } = flags;
  const files = { model: path.join(dir, "model.conf"), policy: path.join(dir, "policy.csv") };
  for (const file of Object.values(files)) {
    if (existsSync(file)) {
      throw new CommandError(
        `cannot write ${file}: it exists; edit it, or choose another folder with --dir`,
      );
    }
  }
  try {
    await makeDirectory(dir);
    await replaceFiles(
      { file: files.model, content: DEFAULT_MODEL, mode: 0o644 },
      { file: files.policy, content: DEFAULT_POLICY, mode: 0o644 },
    );
  } catch (error) {
    throw new CommandError(
      `cannot write ${files.model} and ${files.policy}: ${describeError(error)}`,
    );
  }
  await printResult(flags, files, [files.model, files.policy]);
  if (flags.json === true) return;
  const use = `--acl-model-file ${quoted(files.model)} --acl-policy-file ${quoted(files.policy)}`;
  printNote(`cairn agent ${use} uses these rules`);
}

/** The exit code is 0 if the rules allow the action, 1 if they deny it. */
export async function runAclTest(
  [subject, action, object = WHOLE_LOG]: readonly [string, string, string?],
  flags: AclFlags,
): Promise<void> {
  const { casbin, policy } = await openRules({
    aclModelFile: flags.aclModelFile ?? null,
    aclPolicyFile: flags.aclPolicyFile ?? null,
  });
  for (const warning of casbin.warnings) printNote(`cairn: ${warning}`);
  const { isAllowed, by, granted } = decide(casbin, subject, object, action);
  const rule = by === null ? null : { file: policy.file, line: by.line, text: by.text };
  const colour = isAllowed ? "green" : "red";
  const verdict = paint(colour, isAllowed ? "allowed" : "denied", process.stdout);
  await printResult(flags, { allowed: isAllowed, subject, action, object, rule }, [
    `${verdict}: ${subject} ${isAllowed ? "may" : "may not"} ${action} ${object}`,
    by === null
      ? `  no rule in ${policy.file} allows it`
      : `  ${policy.file}:${by.line}: ${by.text}`,
    ...(granted === action ? [] : [`  ${granted} includes ${action}`]),
  ]);
  if (!ACTIONS.some((known) => known === action)) {
    printNote(
      `cairn: the action "${action}" does not exist; the actions are ${ACTIONS.join(", ")}`,
    );
  }
  if (!isAllowed) throw new CommandError([], EXIT.failed);
}

/** The first action that allows the request, or else the decision for the action itself. */
function decide(
  casbin: CasbinAuthorizer,
  subject: string,
  object: string,
  action: string,
): Explained & { readonly granted: string } {
  for (const granted of sufficientFor(action)) {
    const explained = casbin.explain(subject, object, granted);
    if (explained.isAllowed) return { ...explained, granted };
  }
  return { ...casbin.explain(subject, object, action), granted: action };
}
