// Shows a value in full. The line of an event leaves out deep and empty fields, and an empty list may be
// the very mistake.

import { describeValue } from "./format.ts";

const WIDTH = 130;
const LINES_MAX = 25;
const ITEMS_MAX = 12;
const DEPTH_MAX = 9;

export function describeInFull(value: unknown): string[] {
  const lines = describeAll(value, 0).match(new RegExp(`\\S.{0,${WIDTH}}(?= |$)|\\S+`, "g")) ?? [];
  return lines.length > LINES_MAX ? [...lines.slice(0, LINES_MAX - 1), "…"] : lines;
}

function describeAll(value: unknown, depth: number): string {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array)
    return describeValue(value);
  if (depth > DEPTH_MAX) return "…";
  if (value instanceof Map || value instanceof Set) return describeAll([...value], depth);
  if (Array.isArray(value)) {
    const items = value.slice(0, ITEMS_MAX).map((item) => describeAll(item, depth + 1));
    const left = value.length - items.length;
    return `[${[...items, ...(left > 0 ? [`${left} more`] : [])].join(", ")}]`;
  }
  if ("bodyCrc" in value) return describeValue(value, -2);
  if (value.constructor !== Object && depth > 0) return describeValue(value, depth);
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined && typeof field !== "function")
    .map(([name, field]) => `${name} ${describeAll(field, depth + 1)}`);
  return `{${fields.join(", ")}}`;
}
