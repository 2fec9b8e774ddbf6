// Decides whether a query is for this member: all of its filters must match our name and tags.
// Filters come from any sender, so the cost of their regular expressions is bounded here.

import { RE2JS } from "re2js";
import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import type { NodeId } from "../../base/ids.ts";
import { decodeFilter } from "../codec/query-payloads.ts";
import type { QueryFilter } from "../messages.ts";
import type { Tags } from "../protocol.ts";

/** A query with more filters matches no member. */
export const FILTERS_MAX = 16;
/** Instructions that a regular expression may compile to, as expressionCost() estimates them. */
export const EXPRESSION_COST_MAX = 512;
/** A Unicode class is one instruction, but takes RE2JS as long to compile as so many others. */
const UNICODE_CLASS_COST = 20;

/** "unreadable": we cannot tell, so the query is not for us. */
export type Match = "matches" | "differs" | "unreadable";

export function matchFilters(filters: readonly FrozenBytes[], self: NodeId, tags: Tags): Match {
  if (filters.length > FILTERS_MAX) return "unreadable";
  for (const bytes of filters) {
    const filter = decodeFilter(bytes);
    const match = filter === null ? "unreadable" : matchOne(filter, self, tags);
    if (match !== "matches") return match;
  }
  return "matches";
}

function matchOne(filter: QueryFilter, self: NodeId, tags: Tags): Match {
  if (filter.kind === "nodes") return filter.nodes.includes(self) ? "matches" : "differs";
  const expression = parseExpression(filter.expression);
  if (expression === null) return "unreadable";
  return expression.test(tags.get(filter.tag) ?? "") ? "matches" : "differs";
}

/**
 * Compiles an expression in RE2's syntax, which Serf's agents use. RE2JS matches in linear time,
 * unlike JavaScript's own expressions, where `(a+)+$` can block the process. Null when the
 * expression is invalid or too expensive.
 */
export function parseExpression(expression: string): RE2JS | null {
  if (expressionCost(expression) > EXPRESSION_COST_MAX) return null;
  try {
    return RE2JS.compile(expression);
  } catch {
    return null;
  }
}

/**
 * Estimates the cost before compiling: `(aaa...){1000}` would take seconds. Each character counts
 * one. A repeated group multiplies the cost of the whole expression, which never underestimates.
 */
function expressionCost(expression: string): number {
  // RE2JS folds each character of a range: (?i)[!-\x{10ffff}] takes 15 ms.
  if (/\(\?\w*i/.test(expression) && /-(?:\\x\{|[^\0-\x7f])/.test(expression)) return Infinity;
  let cost = expression.length;
  cost += UNICODE_CLASS_COST * (expression.match(/\\p/gi)?.length ?? 0);
  let copies = 1;
  for (const [, last = "", least, most] of expression.matchAll(/(.?)\{(\d+),?(\d*)\}/gs)) {
    const count = Math.max(1, Number(least), Number(most));
    if (/[a-z0-9.\]]/.test(last)) cost += count;
    else copies *= count;
  }
  return cost * copies;
}
