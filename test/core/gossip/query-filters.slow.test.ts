// Regular expressions of query filters: they match as in RE2, invalid and expensive ones are
// refused, and none is slow.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  EXPRESSION_COST_MAX,
  parseExpression,
} from "../../../src/core/gossip/messaging/query-filters.ts";
import { cases } from "../../effort.ts";

const isFound = (expression: string, text: string) =>
  parseExpression(expression)?.test(text) ?? null;

describe("an expression", () => {
  const examples: readonly (readonly [string, string, boolean])[] = [
    ["", "", true],
    ["", "anything", true],
    ["w.*", "web", true],
    ["w.*", "a web", true],
    ["^w.*$", "a web", false],
    ["^(web|cache)$", "cache", true],
    ["^(web|cache)$", "caches", false],
    ["a+b?c*", "xa", true],
    ["^a{2,3}$", "aa", true],
    ["^a{2,3}$", "aaaa", false],
    ["^a{2}$", "aa", true],
    ["^a{2,}$", "aaaaa", true],
    ["^a{,2}$", "a{,2}", true],
    ["^a{0}$", "", true],
    ["^[a-c]+$", "abcab", true],
    ["^[^a-c]+$", "xyz", true],
    ["^[^a-c]+$", "xaz", false],
    ["^[]a]+$", "]a", true],
    ["^[a-]+$", "a-", true],
    ["[\\d-]{3}", "1-2", true],
    ["^[[:alpha:]]+$", "Ab", true],
    ["^[[:^alpha:]]+$", "12", true],
    ["^\\d+\\.\\d+$", "0.94", true],
    ["^\\d+\\.\\d+$", "0x94", false],
    ["^\\W\\S\\D$", "-ab", true],
    ["\\bweb\\b", "a web b", true],
    ["\\bweb\\b", "awebb", false],
    ["\\Beb", "web", true],
    ["(?i)^WEB$", "wEb", true],
    ["(?i)^[x-z]$", "Y", true],
    ["(?i:W)eb", "web", true],
    ["(?i:W)EB", "web", false],
    ["(?m)^b$", "a\nb\nc", true],
    ["^b$", "a\nb\nc", false],
    ["a.b", "a\nb", false],
    ["(?s)a.b", "a\nb", true],
    ["(?U)a+", "a", true],
    ["(?P<name>a)b", "ab", true],
    ["(?<name>a)b", "ab", true],
    ["(?:a|b)*c", "ababc", true],
    ["a+?b*?c??", "a", true],
    ["\\Qa.b\\E.", "a.bc", true],
    ["\\Qa.b\\E.", "axbc", false],
    ["\\x41\\x{1F600}\\101", "A\u{1F600}A", true],
    ["\\Aa\\z", "a", true],
    ["^.$", "\u{1F600}", true],
    ["\\t\\n", "\t\n", true],
    ["(|a)*b", "aab", true],
    ["(a*)*$", "b", true],
    ["^\\p{Greek}\\pL$", "αb", true],
    ["^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$", "01234567-89ab-cdef-0123-456789abcdef", true],
  ];
  for (const [expression, text, wanted] of examples) {
    test(`${JSON.stringify(expression)} is ${wanted ? "" : "not "}in ${JSON.stringify(text)}`, () => {
      expect(isFound(expression, text)).toBe(wanted);
    });
  }

  test("that is invalid is refused", () => {
    const invalid = [
      "(",
      ")",
      "a)",
      "[",
      "[a",
      "*",
      "a**",
      "a{2}{3}",
      "a{1001}",
      "a{3,2}",
      "[z-a]",
    ];
    invalid.push("\\", "\\1", "\\C", "(?=a)", "(?<!a)", "(?P<>a)", "(?x)", "[[:nope:]]", "(?P=a)");
    invalid.push("\\x{110000}", "\\xg0", "(?i", "\\é");
    expect(invalid.filter((expression) => parseExpression(expression) !== null)).toEqual([]);
  });

  test("that would be expensive is refused before it is compiled", () => {
    const expensive = ["(((((((a{1000}){1000}){1000}){1000}){1000}){1000}){1000})"];
    expensive.push("a".repeat(2000), `a{${EXPRESSION_COST_MAX}}`, `(${"a".repeat(500)}){1000}`);
    expensive.push("(a{30}){30}", `(${"a".repeat(20)})\\Q\\E{30}`, "\\pL".repeat(100));
    expensive.push("(?i)[!-\\x{10ffff}]", "(?s)(?mi:[!-\u{10ffff}])");
    expect(expensive.filter((expression) => parseExpression(expression) !== null)).toEqual([]);
  });

  test("that would block JavaScript's own engine is matched quickly", () => {
    const text = `${"a".repeat(512)}!`;
    for (const bad of ["(a+)+$", "(a|aa)+$", "(a|a?)+b$", "(.*a){20}$", "(x+x+)+y|^(a+)+$"]) {
      expect([bad, isFound(bad, text)]).toEqual([bad, false]);
    }
  });

  /** Random expressions with the same meaning in JavaScript. */
  const expressions = fc.letrec<{ all: string; atom: string; part: string }>((tie) => ({
    atom: fc.oneof(
      fc.constantFrom("a", "b", ".", "[ab]", "[^a]", "\\d", "\\w", "\\b", "^", "$"),
      tie("all").map((inner) => `(?:${inner})`),
    ),
    part: fc.oneof(
      { weight: 3, arbitrary: tie("atom") },
      fc
        .tuple(fc.constantFrom("a", "b", "[ab1]", "(?:a|b1)"), fc.constantFrom("*", "+", "?"))
        .map((pair) => pair.join("")),
      fc.constantFrom("a{2}", "b{0,2}", "(?:ab){1,}"),
    ),
    all: fc.oneof(
      { maxDepth: 4 },
      tie("part"),
      fc.array(tie("part"), { maxLength: 3 }).map((parts) => parts.join("")),
      fc.tuple(tie("all"), tie("all")).map((both) => both.join("|")),
    ),
  }));

  test("matches where JavaScript's own expression matches", async () => {
    const text = fc.string({ unit: fc.constantFrom("a", "b", "1", "-"), maxLength: 8 });
    await fc.assert(
      fc.property(expressions.all, text, (expression, drawn) => {
        expect(isFound(expression, drawn)).toBe(new RegExp(expression, "u").test(drawn));
      }),
      { numRuns: cases(2000) },
    );
  });

  test("of any text never throws and never compiles to a large program", async () => {
    const parts = ["{9}", "{0,40}", "{99,}", "(?i)", "(?:", "\\Q", "\\E", "\\pL", "\\x{10ffff}"];
    const unit = fc.constantFrom(..."()[]{}*+?|\\^$.-,ab019iPQE:<>\n", ...parts);
    await fc.assert(
      fc.property(fc.array(unit, { maxLength: 30 }), (drawn) => {
        const parsed = parseExpression(drawn.join(""));
        expect([true, false, undefined]).toContain(parsed?.test("ab01-"));
        expect(parsed?.programSize() ?? 0).toBeLessThan(2 * EXPRESSION_COST_MAX);
      }),
      { numRuns: cases(3000) },
    );
  });
});
