// Regular expressions from clients and peers, at a bounded cost.

import { RE2JS } from "re2js";

/** A Unicode class is one instruction, but takes RE2JS as long to compile as so many others. */
const UNICODE_CLASS_COST = 20;

/**
 * Compiles an expression in RE2's syntax, which Serf and Kafka use. RE2JS matches in linear time,
 * unlike JavaScript's own expressions, where `(a+)+$` can block the process. Null when the
 * expression is invalid or too expensive.
 */
export function compileExpression(expression: string, costMax: number): RE2JS | null {
  if (expressionCost(expression) > costMax) return null;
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
