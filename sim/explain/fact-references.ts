// Finds what the facts of a violation refer to: nodes, instants, records, entries, files and names.

import { isFrame } from "../observe/format.ts";
import type { Violation } from "../observe/observer.ts";

/** Whether the text of an event has something that the facts name. */
export type Mention = (what: string) => boolean;

const NAMES_MAX = 8;
/** Quoted text, a name with a number such as `topic-1`, an offset such as `0@4`, or a request's number. */
const NAME = /"([^"\n]+)"|\b([a-z][\w.]*-[\w.-]*\d\w*|\d+@\d+)|(#\d+)/g;
/** A fact of a fuzzer. Calls show their arguments as `link 7`. */
const NAMED_VALUE = /^`(\w+)` is "?([\w.:-]+)"?$/gm;

/** The nodes that a violation names. If it names none, all of them. */
export function nodesNamed(
  { node, facts }: Pick<Violation, "facts"> & { readonly node: string | null },
  all: readonly string[],
): string[] {
  const words = new Set([node, ...(joinFacts(facts).match(/\bn\d+\b/g) ?? [])]);
  const named = all.filter((name) => words.has(name));
  return named.length === 0 ? [...all] : named;
}

/** The instants that `describeInstant` has written into the facts, in their order there. */
export function findInstants(facts: readonly string[]): number[] {
  const found = joinFacts(facts).matchAll(/(\d+\.\d{6}) s/g);
  return [...new Set(found.map(([, seconds]) => Math.round(Number(seconds) * 1_000_000)))];
}

/** The ids of single records, as in "record 14". */
export function findRecords(facts: readonly string[]): number[] {
  return [...joinFacts(facts).matchAll(/\brecord (\d+)/g)].map(([, id]) => Number(id));
}

/** One test for each name in the facts. */
export function findNames(facts: readonly string[]): Mention[] {
  const text = joinFacts(facts);
  const names = new Set([
    ...text.matchAll(NAMED_VALUE).map(([, name, value]) => `${name} ${value}`),
    ...text.matchAll(NAME).map((found) => found.slice(1).join("")),
  ]);
  return [...names].slice(0, NAMES_MAX).map((name) => {
    const pattern = new RegExp(`(?<![\\w-])${RegExp.escape(name)}(?![\\w-])`);
    return (what) => pattern.test(what);
  });
}

/** Whether an event changes a file that the facts name, or carries or removes an entry that they name. */
export function findEntriesAndFiles(facts: readonly string[]): Mention {
  const text = joinFacts(facts);
  const files = text.match(/\d{20}\.\w+/g) ?? [];
  const found = text.matchAll(/(\d+)(?:@|\/t)\d|(?:[iI]ndex|entry|entries up to)`?(?: is)? (\d+)/g);
  const indexes = [...found].map(([, one, other]) => Number(one ?? other));
  return (what) => {
    if (files.some((file) => what.includes(file))) return true;
    const [, first, last = first] = /entr(?:y|ies) (\d+)(?:-(\d+))?/.exec(what) ?? [];
    const [, exact] = /(?:truncate from|match|^durable|, durable) (\d+)/.exec(what) ?? [];
    return indexes.some((index) => {
      return (index >= Number(first) && index <= Number(last)) || index === Number(exact);
    });
  };
}

function joinFacts(facts: readonly string[]): string {
  return facts.filter((fact) => !isFrame(fact)).join("\n");
}
