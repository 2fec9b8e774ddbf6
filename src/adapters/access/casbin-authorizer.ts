// Access rules with Casbin. Decides synchronously from a model and a policy text, and denies by
// default. Both texts are checked when they are loaded, so that a typing
// error is reported with its line instead of silently denying access.

import { type Enforcer, type Model, newEnforcer, newModelFromString } from "casbin";
import { TOPICS } from "../../api/service/access.ts";
import { parseRetryTopic } from "../../core/base/dead-letters.ts";
import type { Authorizer } from "../../core/ports/authorizer.ts";
import { type Comparisons, comparisonsOf, definitionIn } from "./comparisons.ts";
import { DecisionCache } from "./decision-cache.ts";
import { type PolicyLine, readPolicyLines } from "./policy-lines.ts";
import { RuleIndex, starMatch } from "./rule-index.ts";

/** The contents of a file, with its name for errors. */
export interface NamedText {
  readonly file: string;
  readonly text: string;
}

/** A model or policy that cannot be used. The message names the file, the line and what to do. */
export class PolicyError extends Error {
  override readonly name = "PolicyError";
}

/** In the policy a `*` in an object matches any text, and a subject may have roles. */
export const DEFAULT_MODEL: string = `# How a request (subject, object, action) is compared with the policy.

[request_definition]
r = sub, obj, act

[policy_definition]
p = sub, obj, act

# A subject can have roles: "g, ann, role:writer" in the policy.
[role_definition]
g = _, _

# A request is allowed if one rule allows it, and denied by default.
[policy_effect]
e = some(where (p.eft == allow))

# starMatch is a function of Cairn: each * in the object of a rule matches any text.
[matchers]
m = g(r.sub, p.sub) && starMatch(r.obj, p.obj) && r.act == p.act
`;

/** By default root may do everything and no other subject anything. */
export const DEFAULT_POLICY = `# Access rules: p, SUBJECT, OBJECT, ACTION.
# SUBJECT: the common name of a client's certificate, a user's name, or a role from below.
# OBJECT:  topic/NAME, group/NAME, cursor/NAME or transaction/ID. A * matches any text; alone, everything.
# ACTION:  produce, consume, admin, grant or describe. Each includes describe.

p, root, *, produce
p, root, *, consume
p, root, *, admin
# For cairn access.
p, root, *, grant

# A service that reads one topic in a group. The first rule lets it find the members.
# p, billing, *, describe
# p, billing, topic/orders, consume
# p, billing, group/billing, consume

# Roles. Their names have a colon, which cairn certs allows in no certificate.
# p, role:reader, *, consume
# g, ann, role:reader
`;

const CACHE_BYTES = 16 * 1024 * 1024;

/** A decision, and the rule that allowed it, if there is one. */
export interface Explained {
  readonly isAllowed: boolean;
  readonly by: PolicyLine | null;
}

export class CasbinAuthorizer implements Authorizer {
  readonly #enforcer: Enforcer;
  readonly #lines: readonly PolicyLine[];
  readonly #roles: ReadonlySet<string | undefined>;
  readonly #subjects: ReadonlySet<string | undefined>;
  readonly #index: RuleIndex;
  readonly #firstRule: readonly PolicyLine[];
  /** Null if the index alone decides, which is as fast as a cache. */
  readonly #cache: DecisionCache | null;
  /** PERF: a stream asks the same for each message. */
  readonly #last = { subject: "", object: "", action: "", decision: false };
  /** What is valid in a policy, but probably a mistake. */
  readonly warnings: readonly string[];

  constructor(enforcer: Enforcer, lines: readonly PolicyLine[], warnings: readonly string[]) {
    this.#enforcer = enforcer;
    this.#lines = lines;
    const compares = comparisonsOf(enforcer.getModel());
    this.#index = new RuleIndex(compares, lines);
    this.#firstRule = lines.filter(({ kind }) => kind === "p").slice(0, 1);
    this.#cache = compares.isComplete ? null : new DecisionCache(CACHE_BYTES);
    this.#roles = new Set(lines.map(({ kind, fields }) => (kind === "g" ? fields[1] : undefined)));
    this.#subjects = new Set(lines.map(({ fields }) => fields[0]));
    this.warnings = warnings;
  }

  /** The number of rules in the policy. */
  get ruleCount(): number {
    return this.#lines.length;
  }

  /** Others may get the rights of root, who is still a user. */
  isRole(name: string): boolean {
    return name !== "root" && this.#roles.has(name);
  }

  hasRules(subject: string): boolean {
    return this.#subjects.has(subject.normalize());
  }

  /** Like `allows`, but names the rule and is not cached. */
  explain(subject: string, object: string, action: string): Explained {
    const request = [subject.normalize(), object.normalize(), action] as const;
    const found = this.#index.find(...request);
    if (this.#cache === null) return { isAllowed: found.length > 0, by: found[0] ?? null };
    const inherited = this.#explainSource(subject, object, action);
    if (inherited?.isAllowed === false && inherited.by !== null) return inherited;
    // Casbin sees only the rules that can match. It treats an empty policy specially.
    const rules = found.length > 0 ? found : this.#firstRule;
    const definition = definitionOf(this.#enforcer.getModel(), "p");
    if (definition !== undefined) definition.policy = rules.map(({ fields }) => fields as string[]);
    try {
      const [isAllowed, rule] = this.#enforcer.enforceExSync(...request);
      return { isAllowed, by: rules.find(({ fields }) => fields === rule) ?? null };
    } catch {
      // The matcher cannot evaluate some names, such as a bad pattern. They have no rights.
      return { isAllowed: false, by: null };
    }
  }

  /** A line that denies reading a topic also covers its retry topics, which hold copies of its records. */
  #explainSource(subject: string, object: string, action: string): Explained | null {
    if (action !== "consume" || !object.startsWith(TOPICS)) return null;
    const source = parseRetryTopic(object.slice(TOPICS.length))?.source;
    return source === undefined ? null : this.explain(subject, TOPICS + source, action);
  }

  allows(subject: string, object: string, action: string): boolean {
    const last = this.#last;
    if (subject !== last.subject || object !== last.object || action !== last.action) {
      last.decision = this.#cached(subject, object, action);
      last.subject = subject;
      last.object = object;
      last.action = action;
    }
    return last.decision;
  }

  #cached(subject: string, object: string, action: string): boolean {
    const decide = (): boolean => this.explain(subject, object, action).isAllowed;
    if (this.#cache === null) return decide();
    // The lengths come first, so that no two different questions have the same key.
    return this.#cache.get(
      `${subject.length}:${object.length}:${subject}${object}${action}`,
      decide,
    );
  }
}

/** Says what is wrong with the object and the action of a rule, or null. */
export type RuleCheck = (object: string | null, action: string) => string | null;

/**
 * Loads both texts and checks that they work together. Throws a PolicyError if they do not. With
 * `check`, rules that can never allow a request are errors, too. What `warn` finds is a warning.
 */
export async function openCasbinAuthorizer(
  model: NamedText,
  policy: NamedText,
  check: RuleCheck = () => null,
  warn: RuleCheck = () => null,
): Promise<CasbinAuthorizer> {
  const parsed = readModel(model);
  const lines = readPolicy(parsed, policy, check);
  try {
    const enforcer = await newEnforcer(parsed);
    await enforcer.addFunction("starMatch", starMatch);
    await enforcer.buildRoleLinks();
    // Casbin compiles the matcher at its first use, and evaluates all of it only for a subject in
    // the policy.
    const [subject = "", object = "", action = ""] =
      enforcer.getModel().getPolicy("p", "p")[0] ?? [];
    enforcer.enforceSync(subject, object, action);
    return new CasbinAuthorizer(enforcer, lines, warningsOf(parsed, policy.file, lines, warn));
  } catch (error) {
    throw new PolicyError(`${model.file}: its matcher cannot be used: ${messageOf(error)}`);
  }
}

const MODEL_SECTIONS: readonly (readonly [key: string, section: string])[] = [
  ["r", "request_definition"],
  ["p", "policy_definition"],
  ["e", "policy_effect"],
  ["m", "matchers"],
];

function readModel({ file, text }: NamedText): Model {
  let model: Model;
  try {
    model = newModelFromString(text.replace(/\r\n?/g, "\n"));
  } catch (error) {
    throw new PolicyError(`${file}: not a Casbin model: ${messageOf(error)}`);
  }
  for (const [key, section] of MODEL_SECTIONS) {
    if (model.model.get(key)?.get(key) === undefined) {
      throw new PolicyError(`${file}: section [${section}] must define ${key}`);
    }
  }
  const fields = model.model.get("r")?.get("r")?.tokens.length;
  if (fields !== 3) {
    throw new PolicyError(`${file}: [request_definition] must be r = sub, obj, act`);
  }
  return model;
}

/**
 * Puts the rules into the model. Casbin would silently accept misspelt, short and long lines, which
 * then deny access without an error.
 */
function readPolicy(model: Model, { file, text }: NamedText, check: RuleCheck): PolicyLine[] {
  const meaning = new Meaning(model, check);
  const faults: string[] = [];
  const lines: PolicyLine[] = [];
  for (const line of readPolicyLines(text)) {
    const fault = line.fault ?? validateLine(model, line) ?? meaning.validate(line);
    if (fault !== null) faults.push(`${file}:${line.line}: ${fault}: ${line.text}`);
    lines.push(line);
  }
  if (faults.length === 0) faults.push(...faultsOfRoleChains(file, lines));
  if (faults.length > FAULTS_MAX) {
    faults.splice(FAULTS_MAX, faults.length, `${file}: and ${faults.length - FAULTS_MAX} more`);
  }
  if (faults.length > 0) throw new PolicyError(faults.join("\n"));
  for (const { kind, fields } of lines) definitionOf(model, kind)?.policy.push([...fields]);
  return lines;
}

/** How many wrong lines are named. */
const FAULTS_MAX = 20;

function definitionOf(model: Model, kind: string) {
  const section = kind.charAt(0);
  return "pg".includes(section) ? model.model.get(section)?.get(kind) : undefined;
}

function validateLine(model: Model, { kind, fields }: PolicyLine): string | null {
  const definition = definitionOf(model, kind);
  if (definition !== undefined) return validateFields(kind, fields, definition);
  if (definitionOf(model, kind.toLowerCase()) !== undefined) {
    return `write ${kind.toLowerCase()} in small letters`;
  }
  if (/^[pg]\d?[\s;]/i.test(kind)) return "no commas between the fields";
  return "the model does not define this kind of line; in most models it begins with p";
}

/**
 * Knows which request fields a model compares the rules with. Accepts all rules of a model that it
 * does not understand.
 */
class Meaning {
  readonly #check: RuleCheck;
  /** Which fields of a rule the matcher compares with a request; -1 if it does more than that. */
  readonly #action: number;
  readonly #object: number;

  constructor(model: Model, check: RuleCheck) {
    this.#check = check;
    const matcher = model.model.get("m")?.get("m")?.value ?? "";
    const asked = model.model.get("r")?.get("r")?.tokens ?? [];
    const given = model.model.get("p")?.get("p")?.tokens ?? [];
    this.#action = given.findIndex((token) => {
      const isUsedOnce = matcher.split(new RegExp(`\\b${token}\\b`)).length === 2;
      return isUsedOnce && new RegExp(`\\b${asked[2]} *== *${token}\\b`).test(matcher);
    });
    this.#object = DEFAULT_OBJECTS.test(matcher) ? given.indexOf("p_obj") : -1;
  }

  validate({ kind, fields }: PolicyLine): string | null {
    const action = fields[this.#action];
    if (kind !== "p" || action === undefined) return null;
    return this.#check(fields[this.#object] ?? null, action);
  }
}

/**
 * Matches the default model's comparison of objects. OLD DATA 0.2: the second form is from that
 * version's model.
 */
const DEFAULT_OBJECTS =
  /starMatch\(r_obj, *p_obj\)|\(p_obj *== *"\*" *\|\| *keyMatch\(r_obj, *p_obj\)\)/;

/** Casbin follows a subject's roles, and their roles, this far. */
const ROLE_LEVELS = 10;

/** Names roles that Casbin would not find: their rights would be denied silently. */
function faultsOfRoleChains(file: string, lines: readonly PolicyLine[]): readonly string[] {
  const roles = new Map<string, { readonly role: string; readonly line: number }[]>();
  for (const { kind, fields, line } of lines) {
    const [member = "", role = ""] = fields;
    if (kind !== "g" || fields.length !== 2) continue;
    roles.set(member, [...(roles.get(member) ?? []), { role, line }]);
  }
  for (const subject of roles.keys()) {
    const found = new Set([subject]);
    let level = [subject];
    for (let depth = 1; level.length > 0; depth++) {
      const next = level.flatMap((member) => roles.get(member) ?? []);
      const fresh = next.filter(({ role }) => !found.has(role));
      const [first] = fresh;
      if (first !== undefined && depth > ROLE_LEVELS) {
        const far = `through more than ${ROLE_LEVELS} other roles`;
        return [
          `${file}:${first.line}: ${subject} has ${first.role} only ${far}: give it a nearer one`,
        ];
      }
      level = [...new Set(fresh.map(({ role }) => role))];
      for (const role of level) found.add(role);
    }
  }
  return [];
}

function warningsOf(
  model: Model,
  file: string,
  lines: readonly PolicyLine[],
  warn: RuleCheck,
): readonly string[] {
  const rules = lines.filter(({ kind }) => kind.startsWith("p"));
  if (rules.length === 0) return [`${file} has no rule: everybody is denied`];
  const holders = new Set(lines.map(({ fields }) => fields[0]));
  const compares = comparisonsOf(model);
  const prefixes = compares.isComplete && compares.object === "stars" ? [] : keyMatchFields(model);
  const warningOfLine = ({ kind, fields }: PolicyLine): string | null => {
    const [subject = "", second = "", action = ""] = fields;
    if (kind === "g" && !holders.has(second))
      return `no rule gives ${second} a right, so ${subject} gets none from it`;
    if (kind !== "p") return null;
    const cut = fields.find((field, nth) => prefixes.includes(nth) && /\*[^*]/.test(field));
    if (cut !== undefined) {
      const meaning = `${cut} means ${cut.slice(0, cut.indexOf("*") + 1)}`;
      return `${meaning}, because keyMatch ignores the text after a star; use starMatch in the model to match the whole pattern`;
    }
    if (compares.object === "equal" && second !== "*" && second.includes("*"))
      return `the model compares objects exactly, so ${second} is not a pattern`;
    return compares.object === null || compares.action === null ? null : warn(second, action);
  };
  return lines.flatMap((line) =>
    [warningOfSubject(line.fields[0] ?? "", compares), warningOfLine(line)].flatMap((why) =>
      why === null ? [] : `${file}:${line.line}: ${why}`,
    ),
  );
}

/** The fields of a rule that the matcher passes to Casbin's keyMatch as patterns. */
function keyMatchFields(model: Model): readonly number[] {
  const calls = definitionIn(model, "m").matchAll(/\bkeyMatch\([^,]*,p_(\w+)\)/g);
  return [...calls].map(([, field = ""]) => definitionIn(model, "p").split(",").indexOf(field));
}

function warningOfSubject(subject: string, compares: Comparisons): string | null {
  if (/^CN ?=/i.test(subject)) return `a subject is the common name alone, without CN=: ${subject}`;
  if (compares.subject === null) return null;
  if (subject.startsWith("User:"))
    return `a subject is the name alone, without User: in ${subject}`;
  // A certificate can have a common name such as *.example.com.
  if (subject.includes("*") && !subject.startsWith("*."))
    return `a subject is not a pattern, so ${subject} matches only that exact name; name each client, or use a role`;
  return null;
}

function validateFields(
  kind: string,
  fields: readonly string[],
  definition: { readonly tokens: readonly string[]; readonly value: string },
): string | null {
  const names = definition.tokens.map((token) => token.slice(kind.length + 1));
  const needed = names.length > 0 ? names.length : definition.value.split("_").length - 1;
  if (fields.length !== needed) {
    const which = names.length > 0 ? ` (${names.join(", ")})` : "";
    return `${fields.length} fields after ${kind}, but the model needs ${needed}${which}`;
  }
  const empty = fields.indexOf("");
  return empty < 0 ? null : `field ${empty + 1} after ${kind} is empty`;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
