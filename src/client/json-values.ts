// Encodes the values of the codec "json". JSON.stringify writes {} for a Map and null for NaN, so a
// reader would get another value than was appended, and a table would take null for a deletion.

import { types } from "node:util";

/** A part of a value that JSON would lose. */
interface Loss {
  /** Such as ".items.3". */
  readonly path: string;
  readonly what: string;
}

/** Their content is in no property, or comes back as an object of another kind. */
const LOSSY_KINDS: readonly (readonly [what: string, is: (value: object) => boolean])[] = [
  ["a Map", (value) => types.isMap(value) || types.isWeakMap(value)],
  ["a Set", (value) => types.isSet(value) || types.isWeakSet(value)],
  ["bytes", (value) => ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)],
  ["an Error", Error.isError],
  ["a RegExp", types.isRegExp],
  ["a Promise", types.isPromise],
  ["an iterable that is no array", (value) => Symbol.iterator in value],
];

export function encodeJson(value: unknown): string {
  if (ArrayBuffer.isView(value))
    throw new Error("expected a value for JSON, got bytes: append them without a codec");
  // PERF: a replacer would make this several times slower. It also throws for a cycle.
  const text = JSON.stringify(value);
  const loss = findLoss(value);
  if (loss === null) return text;
  const remedy = "convert it, or use another codec";
  throw new Error(`value${loss.path} is ${loss.what}, which JSON cannot give back: ${remedy}`);
}

function findLoss(value: unknown): Loss | null {
  const what = describeLoss(value);
  if (what !== null) return { path: "", what };
  if (typeof value !== "object" || value === null || hasOwnJson(value)) return null;
  const isList = Array.isArray(value);
  for (const name of isList ? value.keys() : Object.keys(value)) {
    const part: unknown = value[name as never];
    // An absent property reads as undefined again, and a method is no data.
    if (!isList && (part === undefined || typeof part === "function")) continue;
    const loss = findLoss(part);
    if (loss !== null) return { path: `.${name}${loss.path}`, what: loss.what };
  }
  return null;
}

/** Null unless the value itself is lost, whatever its parts are. */
function describeLoss(value: unknown): string | null {
  if (typeof value === "number") return Number.isFinite(value) ? null : `${value}`;
  if (typeof value === "function" || typeof value === "symbol") return `a ${typeof value}`;
  if (value === undefined) return "undefined";
  if (typeof value !== "object" || value === null || Array.isArray(value)) return null;
  if (Object.getPrototypeOf(value) === Object.prototype) return null;
  if (types.isDate(value) && Number.isNaN(value.getTime())) return "an invalid Date";
  return hasOwnJson(value) ? null : (LOSSY_KINDS.find(([, is]) => is(value))?.[0] ?? null);
}

/** Such an object, as a Date, has chosen how it is stored. */
function hasOwnJson(value: object): boolean {
  return "toJSON" in value && typeof value.toJSON === "function";
}
