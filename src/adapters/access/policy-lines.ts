// Reads the lines of a policy as people and spreadsheets save them: with semicolons or tabs instead
// of commas, quotes, empty cells, comments behind a rule, and any line ends.

import { BracketAwareCsvParser } from "casbin";

import { invisibleIn } from "../../core/base/encoding/invisible.ts";

/** A line of the policy that is neither empty nor a comment. */
export interface PolicyLine {
  readonly line: number;
  /** The line without surrounding white space. */
  readonly text: string;
  /** The kind of rule: p, or g for roles. */
  readonly kind: string;
  readonly fields: readonly string[];
  /** Why the line cannot be read, or null. */
  readonly fault: string | null;
}

const SEPARATORS = ",;\t";

export function readPolicyLines(policy: string): readonly PolicyLine[] {
  return policy.split(/\r\n|\r|\n/).flatMap((whole, at): PolicyLine[] => {
    const text = whole.trim();
    const line = at + 1;
    try {
      const [kind, ...fields] = cellsOf(text);
      if (kind === undefined) return [];
      const invisible = invisibleIn([kind, ...fields].join(""));
      const fault = invisible === null ? null : `has an invisible character (${invisible})`;
      return [{ line, text, kind, fields, fault }];
    } catch (error) {
      const fault = error instanceof Error ? error.message : String(error);
      return [{ line, text, kind: "", fields: [], fault }];
    }
  });
}

/** The cells of a line without those of a comment and the empty ones around them. */
function cellsOf(text: string): readonly string[] {
  const parsed = new BracketAwareCsvParser().parse(withCommas(text))?.[0] ?? [];
  // Macs write é as two characters, and certificates have one.
  const cells = parsed.map((cell) => cell.trim().normalize());
  const comment = cells.findIndex((cell) => cell.startsWith("#"));
  const rule = comment < 0 ? cells : cells.slice(0, comment);
  const isFilled = (cell: string) => cell !== "";
  const kept = rule.slice(rule.findIndex(isFilled), rule.findLastIndex(isFilled) + 1);
  // A spreadsheet whose rules are in one column quotes each as a whole.
  const [only = ""] = kept;
  return kept.length === 1 && only !== text && /[,;\t]/.test(only) ? cellsOf(only) : kept;
}

/** Replaces the separators of this line by commas, and cuts off a comment. Leaves quoted text. */
function withCommas(text: string): string {
  let result = "";
  let separator: string | null = null;
  let isQuoted = false;
  for (const char of text) {
    if (char === '"') isQuoted = !isQuoted;
    const isSeparator = !isQuoted && SEPARATORS.includes(char);
    if (isSeparator) separator ??= char;
    if (char === "#" && !isQuoted && /^$|[\s,;]$/.test(result)) break;
    result += isSeparator && char === separator ? "," : char;
  }
  return result;
}
