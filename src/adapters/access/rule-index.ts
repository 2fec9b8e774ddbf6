// Finds the rules that concern a request without reading the others. Casbin evaluates its matcher
// for every rule, which takes seconds for a request that names thousands of topics.

import type { Comparisons } from "./comparisons.ts";
import type { PolicyLine } from "./policy-lines.ts";

/** Whether the whole name fits the pattern, in which each `*` stands for any text, or none. */
export function starMatch(name: string, pattern: string): boolean {
  return fits(name, pattern.split("*"));
}

/** `parts` is the text around the stars. It never backtracks, unlike a regular expression. */
function fits(name: string, parts: readonly string[]): boolean {
  const head = parts[0] as string;
  if (parts.length === 1) return name === head;
  if (!name.startsWith(head)) return false;
  let position = head.length;
  for (let nth = 1; nth < parts.length - 1; nth++) {
    const part = parts[nth] as string;
    const found = name.indexOf(part, position);
    if (found < 0) return false;
    position = found + part.length;
  }
  const tail = parts.at(-1) as string;
  return name.length - tail.length >= position && name.endsWith(tail);
}

/** Rules by their subject or role. */
type Rules = Map<string, { readonly line: PolicyLine; readonly parts: readonly string[] }[]>;
/** By the length of a text, and then by the text. A name has one head and one tail of each length. */
type ByText<Value> = Map<number, Map<string, Value>>;

interface Objects {
  readonly exact: Map<string, Rules>;
  /** By the text before the first star, and then by the text after the last. */
  readonly patterns: ByText<ByText<Rules>>;
}

/** The key of all rules for a field that the model compares in a way of its own. */
const ANY = "";

export class RuleIndex {
  readonly #compares: Comparisons;
  readonly #byAction = new Map<string, Objects>();
  /** Each subject of the policy, with its own name and its direct roles. */
  readonly #roles = new Map<string, Set<string>>();
  /** Like `#roles`, but with the roles of roles, for the subjects that have made a request. */
  readonly #names = new Map<string, ReadonlySet<string>>();

  constructor(compares: Comparisons, lines: readonly PolicyLine[]) {
    this.#compares = compares;
    for (const line of lines) {
      const [member = "", role = ""] = line.fields;
      if (line.kind === "p") this.#add(line);
      else if (line.kind === "g" && compares.subject === "roles") this.#rolesOf(member).add(role);
    }
  }

  /** The rules that pass all known comparisons, in the order of the file. */
  find(subject: string, object: string, action: string): PolicyLine[] {
    const names = this.#namesOf(this.#compares.subject === null ? ANY : subject);
    const objects = this.#byAction.get(this.#compares.action === null ? ANY : action);
    const found: PolicyLine[] = [];
    if (names === undefined || objects === undefined) return found;
    const take = (rules: Rules | undefined): void => {
      if (rules === undefined) return;
      for (const name of (rules.size < names.size ? rules : names).keys()) {
        if (!names.has(name)) continue;
        for (const { line, parts } of rules.get(name) ?? [])
          if (fits(object, parts)) found.push(line);
      }
    };
    take(objects.exact.get(object));
    for (const [headLength, heads] of objects.patterns) {
      const byTail = heads.get(object.slice(0, headLength));
      if (byTail === undefined) continue;
      for (const [tailLength, tails] of byTail)
        take(tails.get(object.slice(object.length - tailLength)));
    }
    return found.sort((a, b) => a.line - b.line);
  }

  #add(line: PolicyLine): void {
    const [subject = "", object = "", action = ""] = line.fields;
    const compares = this.#compares;
    const { exact, patterns } = entryOf(
      this.#byAction,
      compares.action === null ? ANY : action,
      (): Objects => ({ exact: new Map(), patterns: new Map() }),
    );
    const parts = partsOf(object, compares.object);
    const rules: Rules =
      parts.length === 1
        ? entryOf(exact, object, () => new Map())
        : mapOf(mapOf(patterns, parts[0] as string), parts.at(-1) as string);
    const holder = compares.subject === null ? ANY : subject;
    entryOf(rules, holder, () => []).push({ line, parts });
    this.#rolesOf(holder);
  }

  #rolesOf(subject: string): Set<string> {
    return entryOf(this.#roles, subject, () => new Set([subject]));
  }

  #namesOf(subject: string): ReadonlySet<string> | undefined {
    if (!this.#roles.has(subject)) return undefined;
    return entryOf(this.#names, subject, () => {
      const names = new Set([subject]);
      for (const name of names) for (const role of this.#roles.get(name) ?? []) names.add(role);
      return names;
    });
  }
}

function partsOf(object: string, comparison: Comparisons["object"]): readonly string[] {
  if (comparison === null) return ["", ""];
  const parts = comparison === "equal" ? [object] : object.split("*");
  return comparison === "prefix" && parts.length > 1 ? [parts[0] as string, ""] : parts;
}

function mapOf<Key, Value>(byText: ByText<Map<Key, Value>>, text: string): Map<Key, Value> {
  const texts = entryOf(byText, text.length, () => new Map());
  return entryOf(texts, text, () => new Map());
}

function entryOf<Key, Value>(map: Map<Key, Value>, key: Key, create: () => NoInfer<Value>): Value {
  const known = map.get(key);
  if (known !== undefined) return known;
  const value = create();
  map.set(key, value);
  return value;
}
