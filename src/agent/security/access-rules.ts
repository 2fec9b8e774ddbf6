// Reads an agent's model and policy. It loads Casbin, so only an agent that has rules imports it.

import {
  type CasbinAuthorizer,
  DEFAULT_MODEL,
  DEFAULT_POLICY,
  type NamedText,
  openCasbinAuthorizer,
  PolicyError,
} from "../../adapters/access/casbin-authorizer.ts";
import { type PolicyLine, readPolicyLines } from "../../adapters/access/policy-lines.ts";
import { validateRule, warningOfRule } from "../../api/service/access.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";
import type { AgentConfig } from "../config/config.ts";

export type RuleFiles = Pick<AgentConfig, "aclModelFile" | "aclPolicyFile">;

export interface AccessRules {
  readonly model: NamedText;
  readonly policy: NamedText;
  readonly lines: readonly PolicyLine[];
  readonly casbin: CasbinAuthorizer;
}

/** Throws a CommandError that names the file, and the line if there is one. */
export async function readRules(config: RuleFiles): Promise<AccessRules> {
  const model = textOf("model", config.aclModelFile, DEFAULT_MODEL);
  const policy = textOf("policy", config.aclPolicyFile, DEFAULT_POLICY);
  try {
    return {
      model,
      policy,
      lines: readPolicyLines(policy.text),
      casbin: await openCasbinAuthorizer(model, policy, validateRule, warningOfRule),
    };
  } catch (error) {
    const lines = error instanceof PolicyError ? error.message.split("\n") : [describeError(error)];
    throw new CommandError(
      lines.map((line) => `acl: ${line}`),
      EXIT.usage,
    );
  }
}

/** The text of a file with its name, or the built-in text. */
function textOf(what: "model" | "policy", file: string | null, builtIn: string): NamedText {
  if (file === null) return { file: `built-in ${what}`, text: builtIn };
  return { file, text: readText(file, `acl-${what}-file`) };
}
