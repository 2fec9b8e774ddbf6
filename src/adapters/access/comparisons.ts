// Recognises the usual comparisons in a Casbin model. They say which rules can concern a request,
// and which rules can never match.

import type { Model } from "casbin";

/** What a rule must pass to match. Null: the model compares that field in a way of its own. */
export interface Comparisons {
  readonly subject: "equal" | "roles" | null;
  /** `prefix` is Casbin's keyMatch, which ignores the text after the first star. */
  readonly object: "equal" | "prefix" | "stars" | null;
  readonly action: "equal" | null;
  /** The model says nothing else: one rule that passes these three allows the request. */
  readonly isComplete: boolean;
}

/** OLD DATA 0.2: the matcher term that its `acl init` wrote. Such model files are still in use. */
const STAR_OR_KEY_MATCH = '(p_obj=="*"||keyMatch(r_obj,p_obj))';

/** A definition of the model without white space outside of quotes. */
export function definitionIn(model: Model, key: "r" | "p" | "g" | "e" | "m"): string {
  return (model.model.get(key)?.get(key)?.value ?? "").replace(/("[^"]*"|'[^']*')|\s/g, "$1");
}

export function comparisonsOf(model: Model): Comparisons {
  const matcher = definitionIn(model, "m");
  const fields = definitionIn(model, "p");
  const isUsual = definitionIn(model, "r") === "sub,obj,act" && /^sub,obj,act(,|$)/.test(fields);
  const onlyAllows =
    fields === "sub,obj,act" && definitionIn(model, "e") === "some(where(p_eft==allow))";
  // For a superuser every rule matches, and any one of them is enough.
  const ofRules = onlyAllows ? matcher.replace(/(\|\|r_sub=="[^"]*")+$/, "") : matcher;
  const terms = isUsual ? termsOf(ofRules) : [];
  const pick = <Kind extends string | null>(kinds: Readonly<Record<string, Kind>>): Kind | null =>
    Object.entries(kinds).find(([term]) => terms.includes(term))?.[1] ?? null;
  const subject = pick({
    "r_sub==p_sub": "equal",
    "g(r_sub,p_sub)": definitionIn(model, "g") === "_,_" ? "roles" : null,
  });
  const object = pick({
    "r_obj==p_obj": "equal",
    "starMatch(r_obj,p_obj)": "stars",
    "keyMatch(r_obj,p_obj)": "prefix",
    [STAR_OR_KEY_MATCH]: "prefix",
  });
  const action = pick({ "r_act==p_act": "equal" });
  const isComplete =
    ![subject, object, action].includes(null) &&
    terms.length === 3 &&
    onlyAllows &&
    ofRules === matcher;
  // Replace keyMatch with starMatch, because keyMatch ignores the text after a star and so grants
  // too much. A model with deny rules keeps keyMatch, or it would deny less.
  return {
    subject,
    object: isComplete && object === "prefix" ? "stars" : object,
    action,
    isComplete,
  };
}

/** The terms of `A && B && C`. None if the matcher could be true although a term is false. */
function termsOf(matcher: string): readonly string[] {
  if (matcher.includes("\\")) return [];
  const terms = [""];
  let depth = 0;
  for (const [token] of matcher.matchAll(/"[^"]*"|'[^']*'|&&|./g)) {
    if ("([".includes(token)) depth++;
    if (")]".includes(token)) depth--;
    if (depth === 0 && "|?,;".includes(token)) return [];
    if (depth === 0 && token === "&&") terms.push("");
    else terms[terms.length - 1] += token;
  }
  return terms;
}
