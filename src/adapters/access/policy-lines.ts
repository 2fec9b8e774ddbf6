// Reads the lines of a policy with Casbin's parser. A comment may also follow a rule.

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

/** Matches a quoted string, which it captures, or a comment. */
const QUOTED_OR_COMMENT = /("[^"]*")|(?:^|[\s,;])#.*/g;
const NO_COMMAS = "expected fields with commas between them, as in `p, ann, *, consume`";

export function readPolicyLines(policy: string): readonly PolicyLine[] {
  return policy.split(/\r\n|\r|\n/).flatMap((whole, at): PolicyLine[] => {
    const text = whole.trim();
    const line = at + 1;
    try {
      const [kind, ...fields] = parseCells(text);
      if (kind === undefined) return [];
      if (fields.length === 0) return [{ line, text, kind, fields, fault: NO_COMMAS }];
      const invisible = invisibleIn([kind, ...fields].join(""));
      const fault = invisible === null ? null : `has an invisible character (${invisible})`;
      return [{ line, text, kind, fields, fault }];
    } catch (error) {
      const fault = error instanceof Error ? error.message : String(error);
      return [{ line, text, kind: "", fields: [], fault }];
    }
  });
}

function parseCells(text: string): readonly string[] {
  const rule = text.replace(QUOTED_OR_COMMENT, "$1");
  const cells = new BracketAwareCsvParser().parse(rule)?.[0] ?? [];
  // Macs write é as two characters, and certificates have one.
  return cells.map((cell) => cell.trim().normalize());
}
