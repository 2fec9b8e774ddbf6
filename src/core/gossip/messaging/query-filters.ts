// Decides whether a query is for this member: all of its filters must match our name and tags.
// Filters come from any sender, so the cost of their regular expressions is bounded here.

import type { RE2JS } from "re2js";
import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import { compileExpression } from "../../base/expression.ts";
import type { NodeId } from "../../base/ids.ts";
import { decodeFilter } from "../codec/query-payloads.ts";
import type { QueryFilter } from "../messages.ts";
import type { Tags } from "../protocol.ts";

/** A query with more filters matches no member. */
export const FILTERS_MAX = 16;
/** Instructions that a regular expression may compile to, by estimate. */
export const EXPRESSION_COST_MAX = 512;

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

/** Null when the expression is invalid or too expensive. */
export function parseExpression(expression: string): RE2JS | null {
  return compileExpression(expression, EXPRESSION_COST_MAX);
}
