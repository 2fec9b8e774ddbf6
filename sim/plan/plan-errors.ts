// Says what is wrong with a plan file, in terms of the file.

import type { z } from "zod";

const TYPES: Readonly<Record<string, string>> = {
  string: "text in quotes",
  number: "a number",
  int: "a whole number",
  boolean: "true or false",
  array: "a list",
  object: "{ ... }",
};
const SHOWN_CHARS_MAX = 40;

/** Such as `mishaps.0.atMs: expected a number, got "soon"`. */
export function describeIssue(issue: z.core.$ZodIssue, draft: unknown): string {
  const place = issue.path.join(".") || "the plan";
  if (issue.code === "unrecognized_keys")
    return `${place}: has no field ${alternatives(issue.keys)}`;
  const expected = expectationOf(issue);
  if (expected === null) return `${place}: ${issue.message}`;
  const given = issue.path.reduce((value: unknown, key) => (value as never)?.[key], draft);
  const shown = typeof given === "bigint" ? `${given}n` : (JSON.stringify(given) ?? "nothing");
  return `${place}: expected ${expected}, got ${shown.slice(0, SHOWN_CHARS_MAX)}`;
}

/** Null for the plan's own rules, which bring their message. */
function expectationOf(issue: z.core.$ZodIssue): string | null {
  switch (issue.code) {
    case "invalid_type":
      return TYPES[issue.expected] ?? issue.expected;
    case "invalid_value":
      return alternatives(issue.values);
    case "invalid_format":
      return `text that matches ${issue.pattern}`;
    case "too_small":
      return `${issue.inclusive ? "at least" : "more than"} ${issue.minimum}${unitOf(issue.origin)}`;
    case "too_big":
      return `${issue.inclusive ? "at most" : "less than"} ${issue.maximum}${unitOf(issue.origin)}`;
    case "invalid_union": {
      if ("options" in issue && Array.isArray(issue.options)) return alternatives(issue.options);
      const own = issue.errors.flat().filter(({ path }) => path.length === 0);
      return (
        [...new Set(own.flatMap((each) => expectationOf(each) ?? []))].join(", or ") ||
        "a known kind"
      );
    }
    default:
      return null;
  }
}

function unitOf(origin: string): string {
  return { array: " items", string: " characters" }[origin] ?? "";
}

function alternatives(values: readonly unknown[]): string {
  return values.map((value) => JSON.stringify(value)).join(" or ");
}

/** `error` is that of JSON.parse, which does not always name a position. */
export function describeSyntax(text: string, error: Error): string {
  const [, position] = /position (\d+)/.exec(error.message) ?? [];
  const line = position && ` at line ${text.slice(0, Number(position)).split("\n").length}`;
  const rules =
    "use double quotes, close every bracket, and leave out comments and trailing commas";
  return `not JSON${line ?? ""}: ${rules}`;
}
